package decide

import (
	"slices"

	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// withdrawal is the evidence that a server is missing on purpose, although its member has not left.
// Guards protect against failures and a wrong list of members. If they kept such a server, the next
// program on its port would get the requests. Without any evidence, a withdrawal counts as a failure.
type withdrawal struct {
	deregistered bool // its instance does not exist any more
	replaced     bool // another server wants the traffic
	mayBeEmpty   bool // allow_empty is set
}

func (w withdrawal) announced() bool { return w.deregistered || w.replaced || w.mayBeEmpty }

// announced reports whether a wrong view of the members cannot be the cause of the removal.
func (i *tracked) announced() bool { return i.Ask.Announced() || i.withdrawal.announced() }

// updateWithdrawals sets the withdrawal of each server. Call it after updateAsks.
func (s *service) updateWithdrawals(view View, want desired.Result) {
	trusted := view.Distrust == ""
	anyWanted := slices.ContainsFunc(want.Servers, func(srv desired.Server) bool { return srv.Ask == instance.Wants })
	// With a misspelled name of the service, each instance would seem to be deregistered.
	provenSelection := s.provenSelection == s.selection || len(want.Servers) > 0

	for name, i := range s.instances {
		i.withdrawal = withdrawal{}
		if srv, listed := want.Server(name); listed {
			s.unsaved = s.unsaved || srv.Volatile() != i.Volatile
			i.Volatile = srv.Volatile()
			i.listedIn = view.Connection
		}

		// An agent that has restarted without its data learns of a member before it has its instances.
		i.wasUnknown = i.Ask == instance.Vanished || (i.wasUnknown && i.Ask == instance.Withdrew)
		if i.wasUnknown || (i.Ask != instance.Withdrew && i.Ask != instance.Left) {
			continue
		}
		if !trusted && !s.missingDespiteDistrust(view, i) {
			continue
		}

		// The node of an external service is listed as left once its last instance is deregistered.
		// A volatile instance disappears in the same way if its agent has only restarted.
		i.withdrawal.deregistered = provenSelection && !i.Volatile && view.index.Deregistered(s.cfg.Spec, i.Server)
		if trusted && i.Ask == instance.Withdrew {
			i.withdrawal.replaced = anyWanted
			i.withdrawal.mayBeEmpty = s.cfg.Guard.AllowEmpty
		}
	}
}

// missingDespiteDistrust reports whether an incomplete list cannot explain why a new connection lacks
// an instance: that connection has listed it before, or lists another instance on its port.
func (s *service) missingDespiteDistrust(view View, i *tracked) bool {
	if view.Connection.IsZero() {
		return false
	}
	return i.listedIn.Equal(view.Connection) || view.index.Reassigned(s.cfg.Spec, i.Server)
}
