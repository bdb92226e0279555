package gateway

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
)

// cluster identifies the cluster of a source; see api.SiteIdentity.
type cluster struct {
	sample []uint32
	store  string
}

// continues reports whether c is what has become of an earlier cluster. Agents that were rebuilt with
// their names and addresses know themselves, so a common member is not enough.
func (c cluster) continues(earlier cluster) bool {
	return c.store != "" && c.store == earlier.store || record.KnowsMost(c.sample, earlier.sample)
}

// Why a source may not replace the copy.
const (
	otherCluster = "this agent is of another cluster than the one that the copy is from; correct the address, or rename one site"
	rebuilt      = "this agent does not know the members of the last copy; correct the address, or let the agent join its site" + acceptHint
	loneAgent    = "this agent knows no other member of its site; give it seeds, or let it join" + acceptHint

	acceptHint = "; if the site was rebuilt, run 'gossip sites accept' on this gateway"
)

// refusal returns why a connected source may not replace the copy, or "". No wait ends a refusal: an
// empty cluster behind the address would turn "unreachable" into "has no instances".
func (l *link) refusal(s *source, site *sites.Site) string {
	last := cluster{site.Sample, site.Store}
	if l.writing || site.Snapshot == nil { // newer than that in the store, or not loaded yet
		last = cluster{l.report.sample, l.report.next.Store}
	}
	switch {
	case s == l.current && l.writing, l.accepted != nil && s.continues(*l.accepted):
		return ""
	case len(last.sample) == 0:
		if sharesNode(s.replica, site.Snapshot) {
			return ""
		}
	case s != l.current && len(s.sample) == 1 && len(last.sample) > 1 && (record.SameSite(s.sample, last.sample) || site.Writer == ""):
		return loneAgent
	case s.continues(last):
		return ""
	case site.Writer != "":
		return otherCluster
	}
	return rebuilt
}

// sharesNode compares a source with a copy whose origin the gateways have lost with their data. Any
// source may replace an empty copy.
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
		return fmt.Errorf("this agent is not a gateway to %s; run the command on one that 'gossip sites' names", name)
	case site.Writer != "":
		return fmt.Errorf("gateway %s still follows the cluster that the copy is from; first remove the addresses of that cluster from all gateways", site.Writer)
	}
	l.update(func() { err = l.accept() })
	return err
}

func (l *link) accept() error {
	refused := slices.DeleteFunc(slices.Clone(l.sources), func(s *source) bool {
		return s.replica == nil || s.refusal == ""
	})
	if len(refused) == 0 {
		return errors.New("this gateway has refused no agent that it is connected to; 'gossip sites' shows the problems of the link")
	}
	first := refused[0]
	for _, s := range refused {
		if !s.confidence.Synced {
			return fmt.Errorf("the agent at %s has not joined its cluster yet", s.addr)
		} else if !s.continues(first.cluster) {
			return fmt.Errorf("%s and %s lead to different clusters; join them, or remove one address", first.addr, s.addr)
		}
	}
	l.accepted = new(first.cluster)
	return nil
}
