package dnsbridge

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
)

// nameserverTag announces that a member serves the zone: dns=PORT.
const nameserverTag = "dns"

// Convert returns the member for the zone, or nil if it has no names. The error lists tags that
// should publish a service but are not valid. The status decides:
//
//	alive          its own name, its services and tags
//	leaving        only its own name: existing clients may reconnect, new ones use other members
//	failed         no records, but its names still exist, as it may return
//	left           nothing
//
// A failed member is held (mark.Held) while its instances may still work. It then counts as alive,
// and its records are marked as stale.
func Convert(m *view.Member, mark view.Mark) (*zone.Member, error) {
	if m.Status != view.StatusAlive && m.Status != view.StatusLeaving && m.Status != view.StatusFailed {
		return nil, nil
	}

	// A member publishes services by tags or by registration. m.Instances returns both kinds, but
	// makes a sorted copy. The zone needs no order, so avoid that copy if the tags publish nothing.
	services, err := service.FromTags(m.Tags)
	if len(services) == 0 {
		services = m.Registered
	} else {
		services, err = m.Instances()
	}

	held := m.Status == view.StatusFailed && mark.Held
	out := &zone.Member{
		Name:       m.Name,
		HostName:   m.HostName(),
		Tags:       m.Tags,
		Nameserver: isPort(m.Tags[nameserverTag]),
		Live:       m.Status == view.StatusAlive || held,
		Down:       m.Status == view.StatusFailed && !held,
		Stale:      held,
	}
	if m.Addr.IsValid() {
		out.Addrs = []netip.Addr{m.Addr.Unmap()}
	}

	node := m.Node(mark)
	out.Services = slices.Grow(out.Services, len(services))
	for _, s := range services {
		out.Services = append(out.Services, convertInstance(node, s))
	}
	return out, err
}

// convertInstance returns an instance for the zone. An instance that is out of traffic without being
// critical is marked as draining.
func convertInstance(n service.Node, i service.Instance) zone.Service {
	state, _ := service.Classify(n, i)
	s := zone.Service{
		Name:         i.Name,
		Address:      i.Address,
		Port:         i.Port,
		Share:        i.Share(),
		Priority:     i.Priority,
		NearMinimum:  i.ZoneMinimum(),
		Tags:         i.Tags,
		Critical:     state == service.StateCritical,
		KeepCritical: i.KeepCritical,
		Late:         i.Late,
		Busy:         i.Busy,
		Flapping:     state == service.StateFlapping,
		Drain:        !state.Usable() && state != service.StateCritical,
	}
	for _, text := range i.Resolved {
		if addr, err := netip.ParseAddr(text); err == nil {
			s.Resolved = append(s.Resolved, addr)
		}
	}
	return s
}

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0
}

// follower turns snapshots into changes of the zone. It is pure except for its log, and not safe for
// concurrent use.
type follower struct {
	log      hclog.Logger
	last     view.Snapshot
	ownZone  string              // the availability zone of this host in last
	badTags  map[string]string   // the last logged error about the tags of each member
	problems map[string]struct{} // the texts of the problems that are already logged
}

// stale reports whether all answers are marked as stale. Those of an isolated agent can lack instances.
func stale(c view.Confidence) bool {
	agentIsolated := c.Isolated && c.Measured && c.Site == ""
	return c.Stale || agentIsolated
}

// ownZone returns the availability zone of this host. It is "" for the snapshot of another site, which
// has no local member.
func ownZone(snap *view.Snapshot) string {
	if m, ok := snap.Member(snap.Local); ok {
		return m.Tags[service.TagZone]
	}
	return ""
}

// touched returns the names of the nodes that differ since the last call.
func (f *follower) touched(snap *view.Snapshot) []string {
	touched := snap.Marks.Changed(f.last.Marks)
	for was, is := range view.Changes(f.last.Nodes(), snap.Nodes()) {
		touched = append(touched, cmp.Or(is, was).Name)
	}
	own := ownZone(snap)
	if stale(snap.Confidence) != stale(f.last.Confidence) || own != f.ownZone {
		for _, m := range snap.Nodes() {
			touched = append(touched, m.Name)
		}
	}
	f.last = *snap
	f.ownZone = own
	slices.Sort(touched)
	return slices.Compact(touched)
}

// update applies some nodes of a snapshot to a zone.
func (f *follower) update(z *zone.Zone, snap *view.Snapshot, names []string) *zone.Zone {
	for part := range slices.Chunk(names, updateSize) {
		z = z.Update(f.changes(snap, part))
	}
	return z
}

// changes returns the changes of the zone for some nodes.
func (f *follower) changes(snap *view.Snapshot, names []string) []zone.Change {
	changes := make([]zone.Change, 0, len(names))
	for _, name := range names {
		changes = append(changes, zone.Change{Name: name, Member: f.zoneMember(snap, name)})
	}
	return changes
}

// zoneMember returns the member for the zone, or nil if it has no names. It logs invalid tags.
func (f *follower) zoneMember(snap *view.Snapshot, name string) *zone.Member {
	m, ok := snap.Node(name)
	if !ok {
		delete(f.badTags, name)
		return nil
	}

	converted, err := Convert(m, snap.Marks.Of(name))
	if converted != nil {
		converted.Stale = converted.Stale || stale(snap.Confidence)
		converted.Near = service.Node{Tags: m.Tags}.InZone(f.ownZone)
	}
	if err == nil {
		delete(f.badTags, m.Name)
		return converted
	}

	// Log each mistake once, not at each change of the member.
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	if f.badTags[m.Name] != text {
		if f.badTags == nil {
			f.badTags = make(map[string]string)
		}
		f.badTags[m.Name] = text
		f.log.Warn("tags of a member publish no service", "member", m.Name, "error", text)
	}
	return converted
}

// report logs new problems, each once.
func (f *follower) report(problems []zone.Problem) {
	current := make(map[string]struct{}, len(problems))
	for _, p := range problems {
		current[p.Text] = struct{}{}
		if _, known := f.problems[p.Text]; !known {
			f.log.Warn("a name cannot be published unchanged", "member", p.Member, "problem", p.Text)
		}
	}
	f.problems = current
}
