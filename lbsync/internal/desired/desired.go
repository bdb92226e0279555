// Package desired computes the servers of a service from the members of the cluster. It is pure.
// Package guard decides later which servers may be removed.
//
// Names, addresses, ports and tags of members are validated (see screen.go), because they are
// written to configuration files and sockets of load balancers.
package desired

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Member statuses in the RPC protocol.
const (
	statusAlive   = "alive"
	statusLeaving = "leaving"
	statusLeft    = "left"
)

// Match is a condition on a tag: its value must be Exact, or match Pattern completely if that is
// set.
type Match struct {
	Key     string
	Exact   string
	Pattern *regexp.Regexp
}

// Spec selects the members of a service and their endpoints. Package config decodes the fields with
// tags from an endpoint block.
type Spec struct {
	// Name is the service's name in the configuration.
	Name string
	// Published is the service that a member must publish in its tags (see package
	// agent/service). If empty, only Tags select.
	Published string
	// Tags of the member must all match.
	Tags []Match
	// Filter selects the instances of the member.
	Filter Filter `hcl:"-"`

	// AddressTag is a tag with the address. Without it, the address of the member is used.
	AddressTag string `hcl:"address_tag"`
	// PortTag is a tag with the port. Without it, the published port is used, or else Port.
	PortTag string `hcl:"port_tag"`
	// Port is for members that publish none; 0 is no default.
	Port uint16 `hcl:"port" range:"1 65535"`
	// WeightTag is a tag with the weight, 0 to pool.MaxWeight; 0 drains. Without it, the published
	// weight is used.
	WeightTag string `hcl:"weight_tag"`
	// HighWeights is how weights above pool.MaxWeight are reduced; empty means WeightsScale.
	HighWeights string `hcl:"high_weights" oneof:"scale cap"`
	// DrainTags drain a member if any of these tags has the value.
	DrainTags map[string]string `hcl:"drain"`
	// AllowLoopback accepts loopback addresses, for tests on one host.
	AllowLoopback bool `hcl:"allow_loopback"`
}

// Values of Spec.HighWeights.
const (
	WeightsScale = "scale" // reduce all weights by the same factor
	WeightsCap   = "cap"   // reduce only those that are too high
)

// Filter selects instances by the tags and the meta of their registration.
type Filter struct {
	Tags []string          `hcl:"tags"` // all are required
	Meta map[string]string `hcl:"meta"`
}

// missing returns what an instance lacks, as text; empty if it is selected.
func (f Filter) missing(i service.Instance) string {
	for _, tag := range f.Tags {
		if !slices.Contains(i.Tags, tag) {
			return fmt.Sprintf("tag %q", tag)
		}
	}
	for key, want := range f.Meta {
		if got, ok := i.Meta[key]; !ok || got != want {
			return fmt.Sprintf("meta %s = %q", key, want)
		}
	}
	return ""
}

// Reason says why something happens to a member or server.
type Reason struct {
	Member string `json:"member"` // not validated if its data is invalid: quote it before printing
	Reason string `json:"reason"`
}

// Server is a server that a live member offers.
type Server struct {
	pool.Server
	Ask    instance.Ask
	Status service.Status // according to the health checks of its agent
	Output string         // of a check that does not pass; not validated: quote it before printing

	priority uint16
}

// Result is the result of Evaluate.
type Result struct {
	Servers []Server // sorted by name
	// Members is what the absence of a server means, by the name of its member.
	Members  map[string]instance.Ask
	Rejected []Reason // selected instances with invalid data, sorted
}

// Server finds a server by name.
func (r Result) Server(name string) (Server, bool) {
	i, ok := slices.BinarySearchFunc(r.Servers, name, func(s Server, name string) int { return strings.Compare(s.Name, name) })
	if !ok {
		return Server{}, false
	}
	return r.Servers[i], true
}

func byName(a, b api.Member) int { return strings.Compare(a.Name, b.Name) }

// Evaluate computes the servers of a service. The order of the members does not matter.
func Evaluate(spec Spec, members []api.Member) Result {
	if !slices.IsSortedFunc(members, byName) {
		members = slices.Clone(members)
		slices.SortFunc(members, byName)
	}
	res := Result{Members: make(map[string]instance.Ask, len(members))}
	rivals := spellings(members)
	names, addresses := map[string]bool{}, map[netip.AddrPort]string{}
	for _, m := range members {
		switch m.Status {
		case statusLeaving, statusLeft:
			res.Members[m.Name] = instance.Left
			continue
		case statusAlive:
			res.Members[m.Name] = instance.Withdrew
		default:
			res.Members[m.Name] = instance.Failed
			continue
		}
		offered, err := offers(spec, m)
		if err != nil {
			res.Rejected = append(res.Rejected, Reason{m.Name, err.Error()})
		}
		for _, i := range offered {
			name := serverName(m, i)
			s, err := endpoint(spec, m, i)
			at := netip.AddrPortFrom(s.Addr, s.Port)
			switch other, taken := addresses[at]; {
			case err != nil:
			case names[name], name != m.Name && known(members, name):
				err = fmt.Errorf("another member or instance has the name %s; change the id of the instance", name)
			case taken:
				err = fmt.Errorf("member %s has the same address and port %s", other, at)
			}
			if err != nil {
				res.Rejected = append(res.Rejected, Reason{name, err.Error()})
				continue
			}
			if s.Addr == address(m) {
				s.DNSLabel, _ = zone.NodeLabel(m.Name, rivals[strings.ToLower(m.Name)])
			}
			names[name], addresses[at] = true, name
			res.Servers = append(res.Servers, s)
		}
	}
	slices.SortFunc(res.Servers, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	res.ignoreMassFailure()
	res.setLevels()
	res.limitWeights()
	return res
}

// ignoreMassFailure lets critical servers keep their traffic if they are more than half of all. The
// cause is then rather the check, or something that all of them use. The load balancer's own checks
// decide.
func (r *Result) ignoreMassFailure() {
	critical := 0
	for _, s := range r.Servers {
		if s.Ask == instance.Critical {
			critical++
		}
	}
	for i := range r.Servers {
		if r.Servers[i].Ask == instance.Critical && 2*critical > len(r.Servers) {
			r.Servers[i].Ask = instance.Wants
		}
	}
}

// setLevels numbers the priorities in use.
func (r *Result) setLevels() {
	var levels []uint16
	for _, s := range r.Servers {
		if s.Ask == instance.Wants {
			levels = append(levels, s.priority)
		}
	}
	slices.Sort(levels)
	levels = slices.Compact(levels)
	for i := range r.Servers {
		if s := &r.Servers[i]; s.Ask == instance.Wants {
			s.Level = slices.Index(levels, s.priority)
			s.Backup = s.Level > 0
		}
	}
}

// limitWeights reduces all weights by the same factor if one is too high for load balancers.
func (r *Result) limitWeights() {
	top := uint32(pool.MaxWeight)
	for _, s := range r.Servers {
		top = max(top, uint32(s.Weight))
	}
	for i := range r.Servers {
		s := &r.Servers[i]
		s.Weight = uint16(max(1, uint32(s.Weight)*pool.MaxWeight/top)) //nolint:gosec // at most MaxWeight
	}
}

// known reports whether there is a member with this name. The members are sorted.
func known(members []api.Member, name string) bool {
	_, ok := slices.BinarySearchFunc(members, api.Member{Name: name}, byName)
	return ok
}

// spellings returns the names that differ only in upper and lower case, by the name in lower
// case. Members that left are not in DNS.
func spellings(members []api.Member) map[string][]string {
	var out map[string][]string
	for _, capitals := range []bool{true, false} { // fast if no name has capitals, as usual
		for _, m := range members {
			lower := strings.ToLower(m.Name)
			if m.Status == statusLeft || (lower != m.Name) != capitals || !capitals && out[lower] == nil {
				continue
			}
			if out == nil {
				out = map[string][]string{}
			}
			out[lower] = append(out[lower], m.Name)
		}
	}
	return out
}

// Node returns the member with the name, or the zero value if there is none or its name is
// invalid.
func Node(members []api.Member, name string) pool.Node {
	for _, m := range members {
		if m.Name != name || checkName(name) != nil {
			continue
		}
		return pool.Node{Name: name, Addr: address(m), Tags: safeTags(m.Tags)}
	}
	return pool.Node{}
}

// offers returns the instances of the service on a member. The error means that the member offers it
// with invalid tags.
func offers(spec Spec, m api.Member) ([]service.Instance, error) {
	if differing(spec.Tags, m.Tags) != "" {
		return nil, nil
	}
	instances, err := published(spec, m)
	if len(instances) == 0 && spec.Published == "" { // the tags of the member are enough
		instances = []service.Instance{{Weight: service.DefaultWeight, Status: service.Passing}}
	}
	return slices.DeleteFunc(instances, func(i service.Instance) bool { return spec.Filter.missing(i) != "" }), err
}

// published returns the instances that the member publishes under the name of the service.
func published(spec Spec, m api.Member) ([]service.Instance, error) {
	name := cmp.Or(spec.Published, spec.Name)
	instances, err := m.Instances()
	instances = slices.DeleteFunc(instances, func(i service.Instance) bool { return i.Name != name })
	_, tagged := m.Tags[service.TagPrefix+name]
	if err == nil || len(instances) > 0 || spec.Published == "" || !tagged && m.Tags["role"] != name {
		return instances, nil
	}
	return nil, errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
}

// differing returns how the tags of a member differ from those that are required, as a clause.
func differing(required []Match, tags map[string]string) string {
	for _, match := range required {
		switch value, ok := tags[match.Key]; {
		case !ok:
			return fmt.Sprintf("select requires tag %s, which the member does not have", match.Key)
		case match.Pattern != nil && !match.Pattern.MatchString(value):
			return fmt.Sprintf("select requires tag %s to match %s, but it is %q", match.Key, match.Pattern, value)
		case match.Pattern == nil && value != match.Exact:
			return fmt.Sprintf("select requires tag %s=%s, but it is %q", match.Key, match.Exact, value)
		}
	}
	return ""
}

// serverName returns the name of an instance in load balancers.
func serverName(m api.Member, i service.Instance) string {
	if i.ID == i.Name {
		return m.Name
	}
	return m.Name + "-" + i.ID
}

// address returns the address of a member; invalid if it has none.
func address(m api.Member) netip.Addr {
	addr, _ := netip.AddrFromSlice(m.Addr)
	return addr.Unmap()
}

// endpoint returns the server of an instance.
func endpoint(spec Spec, m api.Member, i service.Instance) (Server, error) {
	s := Server{Status: i.Status, Output: i.Output, priority: i.Priority, Server: pool.Server{
		Name: serverName(m, i), Member: m.Name, Addr: address(m), Port: i.Port, Weight: i.Weight,
	}}
	if err := checkName(s.Name); err != nil {
		return s, err
	}

	if text, tagged := m.Tags[spec.AddressTag]; tagged && spec.AddressTag != "" {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return s, fmt.Errorf("tag %s=%q is not an IP address", spec.AddressTag, text)
		}
		s.Addr = addr.Unmap()
	} else if own, err := netip.ParseAddr(i.Address); err == nil {
		s.Addr = own.Unmap()
	} else if !s.Addr.IsValid() {
		return s, fmt.Errorf("its address has %d bytes", len(m.Addr))
	}
	if err := checkAddr(s.Addr, spec.AllowLoopback); err != nil {
		return s, err
	}

	if text, tagged := m.Tags[spec.PortTag]; tagged && spec.PortTag != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return s, fmt.Errorf("tag %s=%q is not a port from 1 to 65535", spec.PortTag, text)
		}
		s.Port = uint16(port)
	}
	if s.Port = cmp.Or(s.Port, spec.Port); s.Port == 0 {
		return s, fmt.Errorf("it publishes no port for %s, and endpoint.port is not set", spec.Name)
	}

	if text, tagged := m.Tags[spec.WeightTag]; tagged && spec.WeightTag != "" {
		weight, err := strconv.ParseUint(text, 10, 16)
		if err != nil || weight > pool.MaxWeight {
			return s, fmt.Errorf("tag %s=%q is not a weight from 0 to %d", spec.WeightTag, text, pool.MaxWeight)
		}
		s.Weight = uint16(weight)
	}
	drain := i.Drain || s.Weight == 0
	for key, value := range spec.DrainTags {
		if got, ok := m.Tags[key]; ok && got == value {
			drain = true
		}
	}
	switch {
	case i.Status == service.Maintenance:
		s.Ask = instance.Maintained
	case drain:
		s.Ask = instance.Drains
	case i.Status == service.Critical:
		s.Ask = instance.Critical
	default:
		s.Ask = instance.Wants
	}
	if s.Weight = max(s.Weight, 1); spec.HighWeights == WeightsCap {
		s.Weight = min(s.Weight, pool.MaxWeight)
	}
	s.Tags, s.Meta = safeTags(m.Tags), safeTags(i.Meta)
	s.ServiceTags = slices.DeleteFunc(slices.Clone(i.Tags), func(tag string) bool { return !safeText(tag) })
	return s, nil
}

// Explain returns why a member or server gets requests or not, as a clause.
func Explain(spec Spec, members []api.Member, name string) string {
	res := Evaluate(spec, members)
	for _, r := range res.Rejected {
		if r.Member == name {
			return "its data is invalid: " + r.Reason
		}
	}
	if s, ok := res.Server(name); ok {
		return s.explain()
	}
	i := slices.IndexFunc(members, func(m api.Member) bool { return m.Name == name })
	if i < 0 {
		return "the agent knows no member of this name"
	}
	m := members[i]
	if m.Status != statusAlive {
		return "the member is " + m.Status
	}
	if why := differing(spec.Tags, m.Tags); why != "" {
		return why
	}
	if instances, _ := published(spec, m); len(instances) > 0 {
		return "the service block requires " + spec.Filter.missing(instances[0]) + ", which its instance does not have"
	}
	return fmt.Sprintf("it has no service %s: define it on its agent, or set the tags role=%[1]s and port=N, or svc:%[1]s=N", cmp.Or(spec.Published, spec.Name))
}

// explain returns why the server gets requests or not, as a clause.
func (s Server) explain() string {
	output := ""
	if s.Output != "" {
		output = fmt.Sprintf(": %q", s.Output)
	}
	switch {
	case s.Ask == instance.Maintained:
		return "it is in maintenance" + output
	case s.Ask == instance.Drains:
		return "it drains, by an order or a tag on its host, or its weight is 0"
	case s.Ask == instance.Critical:
		return "its health check is critical" + output
	case s.Status == service.Critical:
		return "its health check is critical, but so are those of most servers, and the health checks of the load balancer decide" + output
	case s.Status == service.Warning:
		return "it is alive, and its health check reports a warning" + output
	default:
		return "the member is alive and offers the service"
	}
}
