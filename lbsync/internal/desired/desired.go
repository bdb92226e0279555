// Package desired computes the servers of a service from the members of the cluster. It is pure.
// Package agent/service decides which get traffic, and package guard later which servers may be removed.
//
// Names, addresses, ports and tags of members are validated (see screen.go), because they are
// written to configuration files and sockets of load balancers.
package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Match is a condition on a tag: its value must be Exact, or match Pattern completely if that is
// set.
type Match struct {
	Key     string
	Exact   string
	Pattern *regexp.Regexp
}

func (m Match) matches(tags map[string]string) bool {
	value, ok := tags[m.Key]
	if m.Pattern != nil {
		return ok && m.Pattern.MatchString(value)
	}
	return ok && value == m.Exact
}

func matchesAll(required []Match, tags map[string]string) bool {
	return !slices.ContainsFunc(required, func(m Match) bool { return !m.matches(tags) })
}

// Spec selects the members of a service and their endpoints. Package config decodes the fields with
// tags from an endpoint block.
type Spec struct {
	// Name is the service's name in the configuration.
	Name string
	// Published is the service that a member must publish in its tags (see package
	// agent/service). If empty, only Tags select.
	Published string
	// ExactCase means that the case of Published counts, because the configuration can have another
	// service that differs only in case.
	ExactCase bool
	// Tags of the member must all match.
	Tags []Match
	// Filter selects the instances of the member.
	Filter Filter `hcl:"-"`
	// Failover also selects the nodes of other sites that the agent lists.
	Failover bool
	// With Domains, only instances that claim Route within them are selected: none if it is empty.
	Domains []string
	Route   string
	cache   TagCache // may be nil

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

	// Ring means that a pool of twemproxy uses the service: each change of its servers moves keys.
	Ring bool
	// NoBackups means that an upstream of nginx uses the service with a method that allows no backups.
	NoBackups bool
	// IgnoreDrains keeps instances in use that their host drains, unless the host shuts down.
	IgnoreDrains bool
	// Drained are the servers and members that an operator drains.
	Drained map[string]bool
	// Fenced are the servers of former primaries. They are critical, whatever their members last reported.
	Fenced []string
}

// Selects reports whether Published means the instances with this name.
func (spec Spec) Selects(name string) bool {
	if spec.ExactCase {
		return name == spec.Published
	}
	return spec.Published != "" && service.Query{Name: spec.Published}.Selects(name)
}

// Selection identifies the settings that decide which instances become servers.
func (spec Spec) Selection() string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q %q %q %q %q %d %t", spec.Published, spec.Filter.Tags, spec.Filter.Meta,
		spec.AddressTag, spec.PortTag, spec.Port, spec.AllowLoopback)
	for _, m := range spec.Tags {
		_, _ = fmt.Fprintf(h, " %q %q %v", m.Key, m.Exact, m.Pattern)
	}
	return hex.EncodeToString(h.Sum(nil))[:12]
}

// Part returns the selection for the agents, and whether it can leave out instances of the service.
func (spec Spec) Part(published string) (part api.BalancerPart, partial bool) {
	part = api.BalancerPart{
		Service:        published,
		Tags:           spec.Filter.Tags,
		Meta:           spec.Filter.Meta,
		MemberTags:     map[string]string{},
		MemberPatterns: map[string]string{},
	}
	for _, m := range spec.Tags {
		if m.Pattern != nil {
			part.MemberPatterns[m.Key] = m.Pattern.String()
		} else {
			part.MemberTags[m.Key] = m.Exact
		}
	}
	return part, len(part.Tags)+len(part.Meta)+len(spec.Tags) > 0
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

func (f Filter) selector() service.Selector { return service.Selector{Tags: f.Tags, Meta: f.Meta} }

// Reason says why something happens to a member or server.
type Reason struct {
	Member string `json:"member"` // not validated if its data is invalid: quote it before printing
	Reason string `json:"reason"`
}

// Server is a server of a member that is alive, or that the agent holds.
type Server struct {
	pool.Server
	Ask instance.Ask

	decision service.Decision
}

// Selected reports whether the server should be in load balancers, with traffic or as a backup.
func (s Server) Selected() bool { return s.decision.Traffic != service.TrafficNone }

// Held reports whether the server is selected only because the agent holds its failed member.
func (s Server) Held() bool { return s.Selected() && s.Ask == instance.Failed }

// Volatile reports whether the agent of the server forgets it in a restart.
func (s Server) Volatile() bool { return s.decision.Instance.Volatile }

// Starting reports whether the server is in maintenance because its agent has not caught up since its start.
func (s Server) Starting() bool {
	i := s.decision.Instance
	return i.WhyMaintenance() == service.AwaitsHandlers && !i.Drain
}

// Result is the result of Evaluate.
type Result struct {
	Servers []Server // sorted by name
	// Members has an entry for each member, by name. It says why a server of that member would be
	// missing from Servers: the member has withdrawn it, has left, or has failed. The results of
	// one Index share this map.
	Members  map[string]instance.Ask
	Alive    int      // members, without external nodes
	Rejected []Reason // selected instances with invalid data, sorted
	// Unfit has the instances that are critical or in maintenance, by the name of their server. It
	// includes rejected ones, and those of members that are down.
	Unfit map[string]instance.Ask
	// Replaced are the servers of failed members whose address another member has taken.
	Replaced []string

	// For PreferZone: whether a local instance has a zone minimum, and those of failed members that do.
	hasZoneMinimum bool
	down           []service.Decision
}

// Server finds a server by name.
func (r Result) Server(name string) (Server, bool) {
	// A server is large, so compare in place.
	i, ok := sort.Find(len(r.Servers), func(i int) int { return strings.Compare(name, r.Servers[i].Name) })
	if !ok {
		return Server{}, false
	}
	return r.Servers[i], true
}

// MemberAlive reports whether the agent lists the member as alive.
func (r Result) MemberAlive(name string) bool { return r.Members[name] == instance.Withdrew }

func byName(a, b api.Member) int { return strings.Compare(a.Name, b.Name) }

// Evaluate computes the servers of a service. It makes a server of each valid instance that is not
// down, and then decides which of them get traffic, at which level and with which weight. The order
// of the members does not matter.
func Evaluate(spec Spec, members []api.Member) Result {
	x := NewIndex(members)
	return x.evaluate(spec, x.offerers.all)
}

// evaluate computes the servers from some members of the index, which are sorted by name.
func (x *Index) evaluate(spec Spec, candidates []*api.Member) Result {
	res := Result{Members: x.absence, Alive: x.alive, Unfit: map[string]instance.Ask{}}
	usedNames := map[string]bool{}
	spec = spec.WithCache(x.tags)
	for _, candidate := range candidates {
		m := *candidate

		// A member that is down yields no server. It is skipped, unless markUnfit could find
		// something: a taken address, or a failed check, which only registered instances can have.
		replaced := x.addressTaken(spec, m)
		down := m.Status != api.StatusAlive && !m.Held
		mayBeUnfit := replaced || len(m.Registered) > 0
		if down && !mayBeUnfit {
			continue
		}

		offered, err := offers(spec, m)
		if err != nil && m.Status == api.StatusAlive {
			res.Rejected = append(res.Rejected, Reason{m.Name, err.Error()})
		}
		for _, i := range offered {
			name := serverName(m, i)
			if slices.Contains(spec.Fenced, name) { // a former primary counts as critical
				i.Status = service.Critical
				i.KeepCritical = false
			}
			lostAddress := replaced && i.Address == "" // it has no address besides that of its member
			res.markUnfit(name, i, lostAddress)
			if lostAddress {
				continue
			}
			node := m.Node()
			state, _ := service.Classify(node, i)
			if m.Site == "" {
				res.noteZoneMinimum(node, i, state)
			}
			if state == service.StateDown {
				// No agent watches the port, and the load balancer's check would pass for another service.
				if i.HasDynamicPort() && m.Status != api.StatusLeaving {
					res.Unfit[name] = instance.Critical
				}
				continue
			}

			s, err := endpoint(spec, m, i)
			if err == nil {
				err = x.checkUnique(name, m.Name, usedNames)
			}
			if err != nil {
				res.Rejected = append(res.Rejected, Reason{name, err.Error()})
				continue
			}

			// The DNS name of a local member leads to the server only if both have the same
			// address.
			if s.Addr == address(m) && m.Site == "" {
				s.DNSLabel, _ = zone.NodeLabel(m.Name, x.variants[strings.ToLower(m.Name)])
			}
			usedNames[name] = true
			res.Servers = append(res.Servers, s)
		}
	}

	res.selectTraffic(spec)
	res.dropLaterSites()
	res.rejectDuplicates()
	res.setLevels()
	res.setWeights(spec)

	slices.SortFunc(res.Servers, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	slices.SortStableFunc(res.Rejected, func(a, b Reason) int { return strings.Compare(a.Member, b.Member) })
	return res
}

// markUnfit records if no guard may keep the server of an instance: it is critical, it is in
// maintenance, or it has lost its address to another member, which would get its requests.
func (r *Result) markUnfit(name string, i service.Instance, lostAddress bool) {
	if lostAddress {
		r.Unfit[name] = instance.Critical
		r.Replaced = append(r.Replaced, name)
	} else if ask := unfit(i); ask != "" {
		r.Unfit[name] = ask
	}
}

// checkUnique refuses the name of a server if an earlier server has it, or a member other than its
// owner.
func (x *Index) checkUnique(name, owner string, usedNames map[string]bool) error {
	_, isMember := x.absence[name]
	nameOfOtherMember := name != owner && isMember
	if usedNames[name] || nameOfOtherMember {
		return fmt.Errorf("another member or instance has the name %s; change the id of the instance", name)
	}
	return nil
}

// addressTaken reports whether a member has failed, and a live one without the service has its gossip
// address. No guard may keep such a server: another program can have its port.
func (x *Index) addressTaken(spec Spec, m api.Member) bool {
	if m.Status != api.StatusFailed || m.External {
		return false
	}
	owner := x.ownerOf(m)
	if owner == nil {
		return false
	}
	offered, _ := offers(spec, *owner) // Evaluate reports the error
	return len(offered) == 0
}

// absenceReason returns what it means if a member has no server.
func absenceReason(m api.Member) instance.Ask {
	switch m.Status {
	case api.StatusAlive:
		return instance.Withdrew
	case api.StatusLeaving, api.StatusLeft:
		return instance.Left
	}
	return instance.Failed
}

// caseVariants returns the names that differ only in upper and lower case, by the name in lower
// case. Members that left are not in DNS.
func caseVariants(members []api.Member) map[string][]string {
	// Collect the names with capitals first. Usually there are none, and nothing is allocated.
	var out map[string][]string
	for _, m := range members {
		lower := strings.ToLower(m.Name)
		if m.Status == api.StatusLeft || lower == m.Name {
			continue
		}
		if out == nil {
			out = map[string][]string{}
		}
		out[lower] = append(out[lower], m.Name)
	}

	// Add the names in lower case that collide with one of them.
	for _, m := range members {
		lower := strings.ToLower(m.Name)
		if m.Status != api.StatusLeft && lower == m.Name && out[lower] != nil {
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
	unusedSite := m.Site != "" && !spec.Failover
	if unusedSite || !matchesAll(spec.Tags, m.Tags) {
		return nil, nil
	}

	instances, err := published(spec, m)
	if len(instances) == 0 && spec.Published == "" && !m.External { // the tags of the member are enough
		instances = []service.Instance{{Weight: service.DefaultWeight, Status: service.Passing}}
	}
	return slices.DeleteFunc(instances, func(i service.Instance) bool {
		return !spec.Filter.selector().Matches(m.Node(), i) || spec.lacksRoute(i)
	}), err
}

// lacksRoute reports whether the service is for a route that an instance does not claim.
func (spec Spec) lacksRoute(i service.Instance) bool {
	return len(spec.Domains) > 0 && !spec.claimedBy(i.Tags)
}

// published returns the instances that the member publishes under the name of the service.
// It returns an error only if the member tries to publish the service in its tags, but these are
// invalid.
func published(spec Spec, m api.Member) ([]service.Instance, error) {
	name := cmp.Or(spec.Published, spec.Name)
	// A member can have many services, so the instances of the others must not be copied and sorted.
	var registered []service.Instance
	for i := range m.Registered {
		if strings.EqualFold(m.Registered[i].Name, name) {
			registered = append(registered, m.Registered[i])
		}
	}
	instances, err := service.Instances(m.Tags, registered)

	// Keep the instances with this name. The tag role=Web matches web even where the case counts, but
	// it yields to an instance of this member that has the exact name.
	exact := slices.ContainsFunc(instances, func(i service.Instance) bool { return i.Name == name })
	role := m.Tags["role"]
	matching := instances[:0]
	for _, i := range instances {
		selected := spec.Selects(i.Name)
		if i.Name == role && !slices.ContainsFunc(registered, i.Equal) {
			selected = !exact && strings.EqualFold(role, name)
		}
		if selected || i.Name == name {
			matching = append(matching, i)
		}
	}
	separateServerNames(matching, name)

	// Invalid tags do not matter if an instance was found, or if members are selected only by tags.
	if err == nil || len(matching) > 0 || spec.Published == "" {
		return matching, nil
	}

	// The invalid tags may belong to another service.
	_, tagged := m.Tags[service.TagPrefix+name]
	if !tagged && !strings.EqualFold(role, name) {
		return matching, nil
	}
	return nil, errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
}

// separateServerNames handles a member that has a service in several spellings, each with its name as its
// ID. All their servers would be named after the member. Under one name, the other spellings count as IDs.
func separateServerNames(instances []service.Instance, name string) {
	withoutOwnID := 0
	for _, i := range instances {
		if i.ID == i.Name {
			withoutOwnID++
		}
	}
	if withoutOwnID > 1 {
		for n := range instances {
			instances[n].Name = name
		}
	}
}

// tagMismatch returns how the tags of a member differ from those that are required, as a clause.
func tagMismatch(required []Match, tags map[string]string) string {
	for _, match := range required {
		value, ok := tags[match.Key]
		switch {
		case match.matches(tags):
			// Try the next one.
		case !ok:
			return fmt.Sprintf("select requires tag %s, which the member does not have", match.Key)
		case match.Pattern != nil:
			return fmt.Sprintf("select requires tag %s to match %s, but it is %q", match.Key, match.Pattern, value)
		default:
			return fmt.Sprintf("select requires tag %s=%s, but it is %q", match.Key, match.Exact, value)
		}
	}
	return ""
}

// serverName returns the name of an instance in load balancers: NODE, then -ID if the instance has
// its own ID, then .SITE in another site. Characters of the ID that names must not have become "_".
// If that happens, or if the name is too long, a hash of the original name is added before the
// site.
func serverName(m api.Member, i service.Instance) string {
	if i.ID == i.Name && m.Site == "" {
		return m.Name
	}

	id := ""
	if i.ID != i.Name {
		id = "-" + i.ID
	}
	name := nodeName(m) + id
	site := siteSuffix(m)
	safe := nodeName(m) + strings.Map(func(r rune) rune {
		if r < utf8.RuneSelf && nameByte(byte(r)) { //nolint:gosec // ASCII
			return r
		}
		return '_'
	}, id)

	if len(name)+len(site) <= maxNameLen && safe == name {
		return name + site
	}
	sum := sha256.Sum256([]byte(name))
	suffix := "-" + hex.EncodeToString(sum[:6]) + site
	room := max(maxNameLen-len(suffix), 0)
	return safe[:min(len(safe), room)] + suffix
}

// address returns the address of a member; invalid if it has none.
func address(m api.Member) netip.Addr {
	addr, _ := netip.AddrFromSlice(m.Addr)
	return addr.Unmap()
}

// ServerNames returns the names of the servers for the instances of a member that have these IDs.
// It leaves out instances that the service does not select.
func ServerNames(spec Spec, m api.Member, ids []string) (names []string) {
	offered, _ := offers(spec, m)
	for _, i := range offered {
		if slices.Contains(ids, i.ID) {
			names = append(names, serverName(m, i))
		}
	}
	return names
}

// InstanceIDs returns the IDs of the instances of a member that the service selects, by server name.
func InstanceIDs(spec Spec, m api.Member) map[string]string {
	offered, _ := offers(spec, m)
	ids := map[string]string{}
	for _, i := range offered {
		ids[serverName(m, i)] = i.ID
	}
	return ids
}
