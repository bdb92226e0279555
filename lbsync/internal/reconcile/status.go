package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/reload"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// Status is the complete status of gossip-lbsync.
type Status struct {
	Agent     AgentStatus           `json:"agent"`
	Services  []ServiceStatus       `json:"services"`
	Targets   []TargetStatus        `json:"targets"`
	Routes    []RouteStatus         `json:"routes,omitempty"`
	Overrides decide.OverrideList   `json:"overrides"`
	Problems  []api.BalancerProblem `json:"problems"`
}

// AgentStatus is the status of the connection to the agent.
type AgentStatus struct {
	Address   string         `json:"address"`
	Connected bool           `json:"connected"`
	Since     time.Time      `json:"since,omitzero"`
	Error     string         `json:"error,omitempty"`
	Members   map[string]int `json:"members"` // by status
	Distrust  string         `json:"distrust,omitempty"`
	Isolated  string         `json:"isolated,omitempty"` // the agent's evidence
	Refusal   string         `json:"refusal,omitempty"`  // why drains do not wait for this load balancer
}

// ServiceStatus is the status of a service.
type ServiceStatus struct {
	Name     string           `json:"name"`
	Waiting  string           `json:"waiting,omitempty"` // why there are no servers yet
	Servers  []InstanceStatus `json:"servers"`
	Held     []desired.Reason `json:"held"`
	HeldSet  string           `json:"held_set,omitempty"`
	Due      time.Time        `json:"due,omitzero"` // when pending changes are applied
	Refused  []desired.Reason `json:"refused"`
	Failover *decide.Failover `json:"failover,omitempty"`
}

// InstanceStatus is the status of a server.
type InstanceStatus struct {
	Name    string     `json:"name"`
	State   pool.State `json:"state"`
	Since   time.Time  `json:"since"`
	Address string     `json:"address"`
	Weight  uint16     `json:"weight"`
	Backup  bool       `json:"backup,omitempty"`
	Site    string     `json:"site,omitempty"`
	// Bypassed means that some target sends it no new clients, because its member and its port do not answer.
	Bypassed bool `json:"bypassed,omitempty"`
}

// TargetStatus is the status of a target.
type TargetStatus struct {
	Target      string      `json:"target"`
	State       TargetState `json:"state"`
	Since       time.Time   `json:"since"`
	Hash        string      `json:"hash,omitempty"`
	Error       string      `json:"error,omitempty"`
	Waits       string      `json:"waits,omitempty"`
	Remains     []string    `json:"remains,omitempty"`
	Down        []string    `json:"down,omitempty"`      // servers that fail their health checks
	Unchecked   bool        `json:"unchecked,omitempty"` // the balancer does not report whether servers answer
	Instance    string      `json:"instance,omitempty"`
	Version     string      `json:"version,omitempty"`
	OldWorkers  int         `json:"old_workers,omitempty"`
	LastSuccess time.Time   `json:"last_success,omitzero"`
	LastReload  time.Time   `json:"last_reload,omitzero"`
}

func (s *TargetStatus) enter(state TargetState) {
	if s.State != state {
		s.State = state
		s.Since = time.Now()
	}
}

// recordPass updates the status with the result of a pass.
func (s *TargetStatus) recordPass(res apply.Result, err error) {
	s.Waits = res.Waits
	s.Remains = res.Remains

	// While the next reload is postponed, a rejected target keeps its state and its error, which is
	// the reason for the wait.
	staysRejected := s.State == Rejected && res.Waits != ""
	if !staysRejected {
		s.Error = ""
	}

	if res.Hash != "" {
		s.Hash = res.Hash
	}
	if res.Seen {
		s.Instance = res.Actual.Instance
		s.Version = res.Actual.Version
		s.OldWorkers = res.Actual.OldWorkers
	}
	if res.Reloaded {
		s.LastReload = time.Now()
	}

	switch {
	case err != nil:
		s.Error = err.Error()
		s.enter(stateOf(err))
	case res.Waits != "":
		if !staysRejected {
			s.enter(Due)
		}
	default:
		s.LastSuccess = time.Now()
		if s.State != Outage { // updateOutage ends an outage
			s.enter(InSync)
		}
	}
}

// stateOf returns the state of a target whose pass has failed with err.
func stateOf(err error) TargetState {
	var failure *apply.Error
	switch {
	case errors.Is(err, reload.ErrNotRunning):
		return Down
	case !errors.As(err, &failure):
		return Degraded
	}

	switch failure.Stage {
	case apply.StageRender:
		return BadTmpl
	case apply.StageCheck, apply.StageReload:
		return Rejected
	case apply.StageWrite, apply.StageState:
		return IOErr
	default:
		return Degraded
	}
}

// Status returns the current status. It may be called from any goroutine.
func (l *Loop) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()

	view := l.view
	distrust, _ := source.Trust(view, l.failures, l.agent.Settle, time.Now())
	out := Status{
		Overrides: l.overrides.Live(time.Now()),
		Services:  []ServiceStatus{},
		Targets:   []TargetStatus{},
		Agent: AgentStatus{
			Address:   l.agent.Address,
			Connected: view.Connected,
			Since:     view.Since,
			Members:   map[string]int{},
			Distrust:  distrust,
			Refusal:   l.refusalText(),
		},
	}
	out.Problems = l.problems()
	out.Agent.Isolated = source.Isolation(view)
	if view.Err != nil && !view.Connected {
		out.Agent.Error = view.Err.Error()
	}
	for _, m := range view.Members {
		if !m.External {
			out.Agent.Members[m.Status]++
		}
	}

	for _, s := range l.cfg.Services {
		if !s.IsRoutes() {
			out.Services = append(out.Services, l.serviceStatus(s.Name))
		}
	}
	out.Routes = l.routeStatus()

	saveErr := l.saver.fault()
	for _, w := range l.workers {
		t := w.snapshot()
		switch {
		case t.State != InSync:
			// Only that state can be contradicted by what has happened since the last pass.
		case saveErr != nil:
			t.State = IOErr
			t.Since = time.Time{}
			t.Error = saveErr.Error()
		case l.shared.isBehind(w):
			t.State = Updating
			t.Since = time.Time{}
		case out.Agent.Isolated != "":
			t.State = Isolated
			t.Since = time.Time{}
		}
		out.Targets = append(out.Targets, t)
	}
	return out
}

// serviceStatus returns the servers of a service, and the result of its last decision. The caller
// holds mu.
func (l *Loop) serviceStatus(name string) ServiceStatus {
	out := ServiceStatus{Name: name, Servers: []InstanceStatus{}, Held: []desired.Reason{}, Refused: []desired.Reason{}}
	st := l.decider.Status(name)
	bypassed := l.shared.facts(l.cfg)[name].Bypassed
	for _, i := range l.decider.Kept(name).Instances {
		if i.State != instance.Out {
			out.Servers = append(out.Servers, InstanceStatus{
				Name:    i.Server.Name,
				State:   i.State,
				Since:   i.Since,
				Address: i.Server.HostPort(),
				Weight:  i.Server.Weight,
				Backup:  i.Server.Backup,
				Site:    i.Server.Site,

				Bypassed: slices.Contains(bypassed, i.Server.Name),
			})
		}
	}

	out.Waiting = st.Waiting
	out.HeldSet = st.HeldSet
	out.Due = st.Due
	out.Failover = st.Failover
	for _, h := range st.Held {
		out.Held = append(out.Held, desired.Reason{Member: h.Name, Reason: h.Reason})
	}
	out.Refused = append(out.Refused, st.Refused...)
	return out
}

// Why explains the state of a member in a service.
func (l *Loop) Why(service, member string) (decide.Why, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w, ok := l.decider.Why(service, member)
	if ok {
		w = l.correctByOwner(w)
	} else if w, ok = l.whyRouted(service, member); !ok {
		return w, fmt.Errorf("unknown service %q", service)
	}

	for _, t := range l.workers {
		s := t.snapshot()
		mayDiffer := s.State != InSync && s.State != Outage && s.State != Waiting
		if mayDiffer && slices.Contains(t.Config().Services, service) {
			w.Rule += fmt.Sprintf("; this may not apply to target %s (%s)", s.Target, s.State)
		}
	}
	return w, nil
}

// Ready returns which target has not been in sync since the start, and why. It is empty if all
// have been.
func (l *Loop) Ready() string {
	for _, w := range l.workers {
		if s := w.snapshot(); s.LastSuccess.IsZero() {
			return s.Target + ": " + string(s.State) + " " + cmp.Or(s.Error, s.Waits)
		}
	}
	return ""
}

// Alive reports whether the loop ran within the last three resync intervals.
func (l *Loop) Alive() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.lastStep) < 3*l.agent.Resync
}
