// Package service has the instances of services that a member offers: those that its agent has
// registered, with the state of their health checks, and those that its tags publish. DNS, load
// balancers, Terraform and the command line all use Instances, which combines both, and do not read
// tags. [Classify] and [Select] are the one rule for which of these instances get traffic. The
// package is pure and imports only the standard library.
//
// Two forms of tags are understood, so that a stock Serf agent can publish a service, too:
//
//	svc:NAME=PORT[,w=WEIGHT][,p=PRIORITY][,drain]   any number of services
//	role=NAME with an optional port=PORT            one service, as Serf users write it
//
// If both name the same service, the svc: form wins. A registered service wins over both. Services
// with health checks are entries of the key-value store, not tags.
package service

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
)

// TagPrefix starts the key of a tag that publishes a service.
const TagPrefix = "svc:"

// DefaultWeight is the weight of an instance that names none: w=50 asks for half the usual share.
const DefaultWeight = 100

// Status is the state of an instance: the worst result of its checks and of those of its node.
type Status string

// The values of Status, from the best to the worst.
const (
	Passing     Status = "passing"
	Warning     Status = "warning"     // gets traffic like a passing one
	Critical    Status = "critical"    // gets no new requests
	Maintenance Status = "maintenance" // out of service; see MaintenanceCode
)

// Worse reports whether s is worse than other.
func (s Status) Worse(other Status) bool {
	order := []Status{Passing, Warning, Critical, Maintenance}
	return slices.Index(order, s) > slices.Index(order, other)
}

// Instance is one instance of a service on a member.
type Instance struct {
	ID       string            `json:"id"` // unique on the member
	Name     string            `json:"name"`
	Address  string            `json:"address,omitempty"` // IP address or host name; "" means the address of the member
	Port     uint16            `json:"port"`              // 0 if it has none
	Tags     []string          `json:"tags,omitempty"`
	Meta     map[string]string `json:"meta,omitempty"`
	Weight   uint16            `json:"weight"`             // see Share; 0 drains
	Priority uint16            `json:"priority,omitempty"` // instances of the lowest priority are used first
	Drain    bool              `json:"drain,omitempty"`    // finishes present requests and gets no new ones
	Status   Status            `json:"status"`
	Since    time.Time         `json:"since,omitzero"`   // of the status; zero if it is unknown, as for tags
	Output   string            `json:"output,omitempty"` // of the check that is not passing, shortened

	// Weights are those of the registration. They are nil if both are 1, and for tags.
	Weights *Weights `json:"weights,omitempty"`
	// Resolved has the IP addresses of a host name in Address, as the member last resolved it, sorted.
	Resolved []string `json:"resolved,omitempty"`
	// Flapping means that its checks fail and recover too often. Status is still their real result.
	Flapping bool `json:"flapping,omitempty"`
	// KeepCritical means that it is critical, but gets traffic if no other instance can serve: it passed
	// within its keep_critical, has recently TimedOut, or has only scripts that warn and a closed port.
	KeepCritical bool `json:"keep_critical,omitempty"`
	// TimedOut means that it is critical, and its checks have only timed out since they passed. It is
	// set only for checks with just a path or a port, and only if the service sets no keep_critical.
	TimedOut bool `json:"timed_out,omitempty"`
	// Unanswered means that it is critical without TimedOut, although no check has rejected it: their
	// last runs have timed out, or their ttl has expired. That does not change which instances get traffic.
	Unanswered bool `json:"unanswered,omitempty"`
	// Late means that it has KeepCritical, and still answers its HTTP checks, but after their
	// timeout. So it is busy, and does not hang. See [Select]. Its status stays critical: as a
	// warning, it would pass a deploy, lose its traffic with a warning weight of 0, and keep a
	// backup from taking over.
	Late bool `json:"late,omitempty"`
	// Busy means that it is not critical, but an HTTP check has lately needed much of its timeout. So it
	// has no room for the requests of late instances.
	Busy bool `json:"busy,omitempty"`
	// Updating means that only an update drains it, and that it could take requests before. Status is
	// still the real result of its checks.
	Updating bool `json:"updating,omitempty"`
	// ShuttingDown means that the shutdown of its host drains it, and no operator does. A cache
	// then stays on its ring, as with Updating, but min_healthy, gates and sites do not wait for
	// the instance.
	ShuttingDown bool `json:"shutting_down,omitempty"`
	// Volatile means that it was registered at run time with an agent that has no data folder. So it
	// also disappears when that agent restarts.
	Volatile bool `json:"volatile,omitempty"`
	// MaintenanceCode is set with the status Maintenance. Read it with [Instance.WhyMaintenance].
	MaintenanceCode MaintenanceCode `json:"maintenance_code,omitempty"`

	// Detail and Results are known only to agents: RPC and JSON leave them out. Both may be nil.
	Detail  *Detail  `json:"-"`
	Results *Results `json:"-"`
}

// Weights are the weights of a registration for each status. 1 equals DefaultWeight.
type Weights struct {
	Passing uint16 `json:"passing"`
	Warning uint16 `json:"warning"`
}

// Share returns the weight for a status in the unit of [Instance.Share].
func (w Weights) Share(status Status) uint32 {
	if status == Warning {
		return uint32(w.Warning) * DefaultWeight
	}
	return uint32(w.Passing) * DefaultWeight
}

// Share returns the relative share of traffic among instances of equal priority. It equals Weight,
// unless it is too large for that field.
func (i Instance) Share() uint32 {
	if i.Weight == math.MaxUint16 && i.Weights != nil {
		return max(i.Weights.Share(i.Status), math.MaxUint16)
	}
	return uint32(i.Weight)
}

// Available reports whether the checks pass, without a drain or maintenance. Whether the instance
// gets traffic also depends on its weight, its member and other instances: use [Select].
func (i Instance) Available() bool { return !i.Drain && (i.Status == Passing || i.Status == Warning) }

// Equal reports whether all fields are equal.
func (i Instance) Equal(o Instance) bool {
	sameWeights := i.Weights == o.Weights || (i.Weights != nil && o.Weights != nil && *i.Weights == *o.Weights)
	return i.ID == o.ID &&
		i.Name == o.Name &&
		i.Address == o.Address &&
		i.Port == o.Port &&
		i.Weight == o.Weight &&
		i.Priority == o.Priority &&
		i.Drain == o.Drain &&
		i.Status == o.Status &&
		i.Since.Equal(o.Since) &&
		i.Output == o.Output &&
		i.Flapping == o.Flapping &&
		i.KeepCritical == o.KeepCritical &&
		i.Updating == o.Updating &&
		i.ShuttingDown == o.ShuttingDown &&
		slices.Equal(i.Resolved, o.Resolved) &&
		i.MaintenanceCode == o.MaintenanceCode &&
		i.TimedOut == o.TimedOut &&
		i.Unanswered == o.Unanswered &&
		i.Late == o.Late &&
		i.Busy == o.Busy &&
		i.Volatile == o.Volatile &&
		sameWeights &&
		slices.Equal(i.Tags, o.Tags) &&
		maps.Equal(i.Meta, o.Meta) &&
		i.Detail.Equal(o.Detail) &&
		i.Results.Equal(o.Results)
}

// Instances returns the instances that a member offers, sorted by service and ID: those that its agent
// has registered, and those of its tags whose service is not registered. Errors are those of FromTags.
func Instances(tags map[string]string, registered []Instance) ([]Instance, error) {
	fromTags, err := FromTags(tags)
	if len(registered) == 0 {
		return fromTags, err
	}
	all := slices.Clone(registered)
	for _, s := range fromTags {
		if !slices.ContainsFunc(registered, func(r Instance) bool { return r.Overrides(s) }) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b Instance) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return all, err
}

// FromTags returns the services that the tags publish, sorted by name. A tag that cannot be read publishes
// nothing; the joined error names each such tag, and the services beside it are still returned.
func FromTags(tags map[string]string) ([]Instance, error) {
	var services []Instance
	var errs []error
	for key, value := range tags {
		name, ok := strings.CutPrefix(key, TagPrefix)
		if !ok {
			continue
		}
		s, err := parse(name, value)
		if err != nil {
			errs = append(errs, fmt.Errorf("tag %q=%q: %w", key, value, err))
			continue
		}
		services = append(services, s)
	}

	// The tag role publishes one more service, unless a svc: tag has the same name.
	role := tags["role"]
	if role != "" && !slices.ContainsFunc(services, func(s Instance) bool { return s.Name == role }) {
		s := Instance{ID: role, Name: role, Weight: DefaultWeight, Status: Passing}
		var err error
		if text, ok := tags["port"]; ok {
			if s.Port, err = parsePort(text); err != nil {
				errs = append(errs, fmt.Errorf("tag \"port\"=%q: %w", text, err))
			}
		}
		if err == nil {
			services = append(services, s)
		}
	}

	sort.Slice(services, func(i, j int) bool { return services[i].Name < services[j].Name })
	sort.Slice(errs, func(i, j int) bool { return errs[i].Error() < errs[j].Error() })
	return services, errors.Join(errs...)
}

// parse reads the tag svc:NAME, whose value is PORT[,w=WEIGHT][,p=PRIORITY][,drain].
func parse(name, value string) (Instance, error) {
	if name == "" {
		return Instance{}, errors.New("the service has no name; write svc:NAME=PORT")
	}
	parts := strings.Split(value, ",")
	port, err := parsePort(parts[0])
	if err != nil {
		return Instance{}, err
	}

	s := Instance{ID: name, Name: name, Port: port, Weight: DefaultWeight, Status: Passing}
	for _, part := range parts[1:] {
		key, text, _ := strings.Cut(part, "=")
		switch key {
		case "w":
			s.Weight, err = parse16("weight", text)
		case "p":
			s.Priority, err = parse16("priority", text)
		case "drain":
			if part != "drain" {
				err = fmt.Errorf("%q: drain takes no value", part)
			}
			s.Drain = true
		default:
			err = fmt.Errorf("unknown setting %q; known are w=, p= and drain", part)
		}
		if err != nil {
			return Instance{}, err
		}
	}
	return s, nil
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("port %q is not a number from 1 to 65535", text)
	}
	return uint16(port), nil
}

func parse16(what, text string) (uint16, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("%s %q is not a number from 0 to 65535", what, text)
	}
	return uint16(n), nil
}
