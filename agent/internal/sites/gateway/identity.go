package gateway

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// cluster identifies the cluster of a source; see api.SiteIdentity.
type cluster struct {
	sample []uint32 // hashes of some of its members
	store  string   // the ID of its key-value store
}

// continues reports whether c is the same cluster as an earlier one: it has the same store, or
// knows most of its members. Agents that were rebuilt with their names and addresses know
// themselves, so one common member is not enough.
func (c cluster) continues(earlier cluster) bool {
	sameStore := c.store != "" && c.store == earlier.store
	return sameStore || record.KnowsMost(c.sample, earlier.sample)
}

// Why a source may not replace the copy.
var (
	otherCluster = "this agent is of another cluster than the one that the copy is from; " +
		"correct the address, or rename one site"
	rebuilt = "this agent does not know the members of the last copy; " +
		"correct the address, or let the agent join its site" + acceptHint
	loneAgent = "this agent knows no other member of its site; give it seeds, or let it join" + acceptHint

	acceptHint = "; if the site was rebuilt, run '" +
		suggest.Command("gossip sites accept") + "' on this gateway"
)

// refusal returns why a connected source may not replace the copy, or "". The source must be of the
// cluster that the copy is from. A refusal never expires: an empty cluster behind the address would
// turn "unreachable" into "has no instances".
func (l *link) refusal(s *source, site *sites.Site) string {
	if s == l.current && l.writing { // the copy is from this very source
		return ""
	}
	if l.accepted != nil && s.continues(*l.accepted) { // an operator has accepted its cluster
		return ""
	}

	// Find the cluster that the copy is from. While this gateway writes, its own report is newer
	// than the store. That report also serves until the site is loaded.
	origin := cluster{site.Sample, site.Store}
	if l.writing || site.Snapshot == nil {
		origin = cluster{l.report.sample, l.report.next.Store}
	}

	// If no link knows that cluster, compare the source with the copy itself.
	if len(origin.sample) == 0 {
		if sharesNode(s.replica, site.Snapshot) {
			return ""
		}
		return rebuilt
	}

	// A new source that knows only itself must not replace the copy of a larger cluster. It is refused
	// as a lone agent if it was a member of that cluster, or if no gateway follows that cluster.
	// Otherwise it is judged like any other source.
	originFollowed := site.Writer != ""
	alone := s != l.current && len(s.sample) == 1 && len(origin.sample) > 1
	wasMember := alone && record.SameSite(s.sample, origin.sample)
	if alone && (wasMember || !originFollowed) {
		return loneAgent
	}

	switch {
	case s.continues(origin):
		return ""
	case originFollowed: // both clusters exist
		return otherCluster
	default:
		return rebuilt
	}
}

// sharesNode reports whether a source has a node of the copy, or the copy is empty. It is for
// gateways that have lost their data, and so do not know which cluster the copy is from.
func sharesNode(r *replica, copied *view.Snapshot) bool {
	return copied == nil || len(copied.Nodes()) == 0 ||
		slices.ContainsFunc(copied.Nodes(), func(m *view.Member) bool { return r.nodes[m.Name] != nil })
}

// Accept lets the cluster that a link has refused replace the copy. The other gateways follow that copy.
func (g *Gateway) Accept(name string) (err error) {
	g.mu.Lock()
	l := g.links[name]
	g.mu.Unlock()

	site := g.cfg.Directory.Load().Site(name)
	switch {
	case site == nil:
		return fmt.Errorf("there is no site %.64q", name)
	case l == nil:
		return fmt.Errorf("this agent is not a gateway to %s; run the command on one that '%s' names",
			name, suggest.Command("gossip sites"))
	case site.Writer != "":
		return fmt.Errorf("gateway %s still follows the cluster that the copy is from; "+
			"first remove the addresses of that cluster from all gateways", site.Writer)
	}

	l.update(func() { err = l.accept() })
	return err
}

// accept carries out 'gossip sites accept': it allows the cluster of the connected sources that were
// refused to replace the copy. All of them must be of one cluster. The caller holds mu.
func (l *link) accept() error {
	var refused []*source
	for _, s := range l.sources {
		connected := s.replica != nil
		if connected && s.refusal != "" {
			refused = append(refused, s)
		}
	}
	if len(refused) == 0 {
		return errors.New("this gateway has refused no agent that it is connected to; " +
			"'" + suggest.Command("gossip sites") + "' shows the problems of the link")
	}

	first := refused[0]
	for _, s := range refused {
		if !s.confidence.Synced {
			return fmt.Errorf("the agent at %s has not joined its cluster yet", s.addr)
		}
		if !s.continues(first.cluster) {
			return fmt.Errorf("%s and %s lead to different clusters; join them, or remove one address", first.addr, s.addr)
		}
	}
	l.accepted = new(first.cluster)
	return nil
}
