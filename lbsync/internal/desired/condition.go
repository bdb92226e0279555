package desired

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// This file has what an instance reports of itself, whether or not it is selected.

// Alive reports whether the member is alive, so that the results of its checks are current.
func (s Server) Alive() bool { return s.decision.Node.Status == api.StatusAlive }

// Healthy reports whether the server is known to pass its checks, without a drain or maintenance.
func (s Server) Healthy() bool {
	return s.Alive() && s.decision.Instance.Available() && s.decision.Instance.Weight > 0
}

// FailsCheck reports whether a check is critical, also during a drain or with keep_critical.
func (s Server) FailsCheck() bool { return s.decision.Instance.Status == service.Critical }

// Declines reports whether a check rejects the server, as the check for the primary role rejects a
// replica. A check that times out (overload) or fails during a drain (an update) does not count.
func (s Server) Declines() bool {
	i := s.decision.Instance
	return s.FailsCheck() && !i.Drain && !i.TimedOut
}

// Rejects reports whether a live agent says that the server must not be used. No timeout says
// so, and a server that is kept as a last resort does not count.
func (s Server) Rejects() bool {
	i := s.decision.Instance
	return s.Alive() && s.Declines() && !i.Unanswered && !i.KeepCritical
}

// EndsSessions reports whether the server has a drain of any kind, or an operator's maintenance. The
// weight 0, and the maintenance of an agent that starts, only stop new connections.
func (s Server) EndsSessions() bool {
	i := s.decision.Instance
	return i.Drain || i.WhyMaintenance() == service.ByOperator
}

// DrainsBriefly reports whether only an update or a shutdown drains the server.
func (s Server) DrainsBriefly() bool {
	i := s.decision.Instance
	return (i.Updating || i.ShuttingDown) && i.WhyMaintenance() != service.ByOperator
}

// Interrupted reports whether the server is out of service, and expected to return. Only the weight 0
// gives up its place on a ring.
func (s Server) Interrupted() bool {
	return !s.Alive() || (!s.Healthy() && s.decision.Instance.Weight > 0)
}

// TakenOut reports whether an operator drains the server, or has put it into maintenance.
func (s Server) TakenOut() bool {
	i := s.decision.Instance
	drained := i.Drain && !i.Updating && !i.ShuttingDown
	return s.Alive() && (drained || i.WhyMaintenance() == service.ByOperator)
}

// AwaitsShutdown reports whether the server still works, and its host has drained it to shut down.
func (s Server) AwaitsShutdown() bool {
	return s.Alive() && s.decision.Instance.ShuttingDown && !s.FailsCheck()
}
