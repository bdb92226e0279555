package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file expresses the result of service.Select in the terms of load balancers.

// selectTraffic lets service.Select decide which servers get traffic. From that, it sets the Ask of
// each server, which tells package decide that the server wants traffic, or why it does not.
// It is tested in lbsync/internal/reconcile/traffic_live_test.go.
func (r *Result) selectTraffic(spec Spec) {
	candidates := make([]service.Candidate, len(r.Servers))
	for i, s := range r.Servers {
		candidates[i] = s.decision.Candidate
	}

	for i, d := range service.Select(candidates) {
		s := &r.Servers[i]
		s.decision = d
		switch {
		case s.Selected() && d.Node.Status == api.StatusAlive:
			s.Ask = instance.Wants
		case s.Selected():
			// The member has failed, but the agent keeps it in the service. Report the failure:
			// package decide then holds the server, and an operator can allow its removal.
			s.Ask = instance.Failed
		case d.State == service.StateFlapping:
			s.Ask = instance.Flaps
			if spec.Ring {
				s.Ask = instance.Failed // in twemproxy, it then keeps its keys for failed_grace
			}
		default: // not selected, because it is critical, is in maintenance, or drains
			s.Ask = cmp.Or(unfit(d.Instance), instance.Drains)
		}
	}
}

// unfit returns Critical, Maintained or "". It ignores a drain and the status of the member,
// because guards may delay these, but never the result of a check.
func unfit(i service.Instance) instance.Ask {
	aliveNode := service.Node{Status: api.StatusAlive}
	statusOnly := service.Instance{Status: i.Status, Weight: 1}
	state, _ := service.Classify(aliveNode, statusOnly)
	switch state {
	case service.StateCritical:
		return instance.Critical
	case service.StateMaintenance:
		return instance.Maintained
	}
	return ""
}

// rejectDuplicates leaves one server that wants traffic for each address and port: the first of the
// best priority.
func (r *Result) rejectDuplicates() {
	slices.SortStableFunc(r.Servers, func(a, b Server) int { return cmp.Compare(a.priority(), b.priority()) })

	owners := map[netip.AddrPort]string{}
	kept := r.Servers[:0]
	for _, s := range r.Servers {
		if s.Ask == instance.Wants {
			at := netip.AddrPortFrom(s.Addr, s.Port)
			if other, taken := owners[at]; taken {
				why := fmt.Sprintf("member %s has the same address and port %s", other, at)
				r.Rejected = append(r.Rejected, Reason{s.Name, why})
				continue
			}
			owners[at] = s.Name
		}
		kept = append(kept, s)
	}
	r.Servers = kept
}

func (s Server) priority() uint16 { return s.decision.Instance.Priority }

// setLevels numbers the priorities in use.
func (r *Result) setLevels() {
	var levels []uint16
	for _, s := range r.Servers {
		if s.Selected() {
			levels = append(levels, s.priority())
		}
	}
	slices.Sort(levels)
	levels = slices.Compact(levels)

	for i := range r.Servers {
		if s := &r.Servers[i]; s.Selected() {
			s.Level = slices.Index(levels, s.priority())
			s.Backup = s.Level > 0
		}
	}
}

// setWeights fits the shares into the range of load balancers. The servers that share the traffic
// are reduced by the same factor: those of one priority, or all of a ring.
func (r *Result) setWeights(spec Spec) {
	group := Server.priority
	if spec.Ring {
		group = func(Server) uint16 { return 0 }
	}

	top := map[uint16]uint32{} // the highest share of each group
	for _, s := range r.Servers {
		if s.Selected() || spec.Ring {
			top[group(s)] = max(top[group(s)], s.share(spec))
		}
	}

	for i, s := range r.Servers {
		weight := s.share(spec) * pool.MaxWeight / max(top[group(s)], pool.MaxWeight)
		r.Servers[i].Weight = uint16(min(max(weight, 1), pool.MaxWeight))
	}
}

// share returns the weight of the server before it is scaled.
func (s Server) share(spec Spec) uint32 {
	i := s.decision.Instance
	switch {
	case spec.HighWeights == WeightsCap:
		return min(i.Share(), pool.MaxWeight)
	case spec.HighWeights == "" && spec.Ring: // existing rings were built from Weight, and their keys must not move
		return uint32(i.Weight)
	default:
		return i.Share()
	}
}
