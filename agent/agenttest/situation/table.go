package situation

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// All returns the situations. The caller may modify them.
func All() []Situation {
	return slices.Concat(checks(), shares(), damping(), members(), addresses(), zones())
}

const (
	active = service.TrafficActive
	backup = service.TrafficBackup
	none   = service.TrafficNone
)

var (
	critical     = service.Instance{Status: service.Critical, Output: "not the primary"}
	starting     = service.Instance{Status: service.Critical, Output: "no result yet"}
	keepCritical = service.Instance{Status: service.Critical, KeepCritical: true}
	hanging      = service.Instance{Status: service.Critical, KeepCritical: true, TimedOut: true}
	late         = service.Instance{Status: service.Critical, KeepCritical: true, TimedOut: true, Late: true}
	busy         = service.Instance{Busy: true}
	replaced     = service.Instance{Status: service.Critical, TimedOut: true}
	flapping     = service.Instance{Flapping: true}

	failed = api.Member{Status: api.StatusFailed}
	held   = api.Member{Status: api.StatusFailed, Held: true}
)

// weighted returns an instance with its current weight, and the configured weights for the statuses
// passing and warning.
func weighted(status service.Status, weight, passing, warning uint16) service.Instance {
	return service.Instance{
		Status:  status,
		Weight:  weight,
		Weights: &service.Weights{Passing: passing, Warning: warning},
	}
}

// checks returns the situations in which health checks, drains and maintenance decide about
// traffic. In all tables, a row is one instance: node, member, tag and instance are the input, and
// state, traffic and share are the expected result.
func checks() []Situation {
	return []Situation{
		build("all pass",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, state: service.StateServing, traffic: active},
			row{node: 3, tag: "8080", state: service.StateServing, traffic: active},
		),
		build("role check with a primary",
			row{node: 1, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 2, state: service.StateServing, traffic: active},
			row{node: 3, instance: critical, state: service.StateCritical, traffic: none},
		),
		build("role check without a primary",
			row{node: 1, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 2, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 3, instance: critical, state: service.StateCritical, traffic: none},
		),
		build("scaling out",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, instance: starting, state: service.StateCritical, traffic: none},
			row{node: 3, instance: starting, state: service.StateCritical, traffic: none},
			row{node: 4, instance: starting, state: service.StateCritical, traffic: none},
		),
		build("warning",
			row{node: 1, state: service.StateServing, traffic: active},
			row{
				node:     2,
				instance: service.Instance{Status: service.Warning},
				state:    service.StateWarning,
				traffic:  active,
			},
		),
		build("unknown status",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, instance: service.Instance{Status: "degraded"}, state: service.StateCritical, traffic: none},
		),
		build("drain and maintenance",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, instance: service.Instance{Drain: true}, state: service.StateDraining, traffic: none},
			row{node: 3, tag: "8080,drain", state: service.StateDraining, traffic: none},
			row{
				node:     4,
				instance: service.Instance{Status: service.Maintenance},
				state:    service.StateMaintenance,
				traffic:  none,
			},
		),
		build("all time out",
			row{node: 1, instance: hanging, state: service.StateCritical, traffic: active},
			row{node: 2, instance: hanging, state: service.StateCritical, traffic: active},
			row{node: 3, instance: critical, state: service.StateCritical, traffic: none},
		),
		build("two of three time out",
			row{node: 1, instance: hanging, state: service.StateCritical, traffic: none},
			row{node: 2, instance: hanging, state: service.StateCritical, traffic: none},
			row{node: 3, state: service.StateServing, traffic: active},
		),
		build("most answer late",
			row{node: 1, instance: late, state: service.StateCritical, traffic: active},
			row{node: 2, instance: late, state: service.StateCritical, traffic: active},
			row{node: 3, instance: busy, state: service.StateServing, traffic: active},
			row{node: 4, instance: hanging, state: service.StateCritical, traffic: none},
		),
		build("most answer late beside an idle instance",
			row{node: 1, instance: late, state: service.StateCritical, traffic: none},
			row{node: 2, instance: late, state: service.StateCritical, traffic: none},
			row{node: 3, state: service.StateServing, traffic: active},
		),
		build("half answer late",
			row{node: 1, instance: late, state: service.StateCritical, traffic: active},
			row{node: 2, instance: busy, state: service.StateServing, traffic: active},
		),
		build("fewer than half answer late",
			row{node: 1, instance: late, state: service.StateCritical, traffic: none},
			row{node: 2, instance: busy, state: service.StateServing, traffic: active},
			row{node: 3, instance: busy, state: service.StateServing, traffic: active},
		),
		build("all answer late while a backup passes",
			row{node: 1, instance: late, state: service.StateCritical, traffic: none},
			row{node: 2, instance: late, state: service.StateCritical, traffic: none},
			row{node: 3, tag: "8080,p=1", state: service.StateServing, traffic: active},
		),
		build("all answer late beside a warning weight of 0",
			row{node: 1, instance: late, state: service.StateCritical, traffic: active},
			row{node: 2, instance: late, state: service.StateCritical, traffic: active},
			row{node: 3, instance: weighted(service.Warning, 0, 1, 0), state: service.StateDraining, traffic: none},
		),
		build("the successor of a hanging primary drains",
			row{node: 1, instance: replaced, state: service.StateCritical, traffic: none},
			row{node: 2, instance: service.Instance{Drain: true}, state: service.StateDraining, traffic: none},
		),
		build("keep_critical while none passes",
			row{node: 1, instance: keepCritical, state: service.StateCritical, traffic: active},
			row{node: 2, instance: keepCritical, state: service.StateCritical, traffic: active},
			row{node: 3, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 4, member: failed, instance: keepCritical, state: service.StateDown, traffic: none},
		),
		build("keep_critical while one passes",
			row{node: 1, instance: keepCritical, state: service.StateCritical, traffic: none},
			row{node: 2, instance: keepCritical, state: service.StateCritical, traffic: none},
			row{node: 3, state: service.StateServing, traffic: active},
		),
		build("keep_critical while a backup passes",
			row{node: 1, instance: keepCritical, state: service.StateCritical, traffic: none},
			row{node: 2, tag: "8080,p=1", state: service.StateServing, traffic: active},
		),
	}
}

// shares returns the situations in which priorities (p= in a tag) and weights (w=) divide the
// traffic.
func shares() []Situation {
	return []Situation{
		build("backups wait",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, tag: "8080,p=1", state: service.StateServing, traffic: backup},
			row{node: 3, tag: "8080,p=2", state: service.StateServing, traffic: backup},
		),
		build("the best backup takes over",
			row{node: 1, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 2, tag: "8080,p=1", state: service.StateServing, traffic: active},
			row{node: 3, tag: "8080,p=2", state: service.StateServing, traffic: backup},
		),
		build("weight 0",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, tag: "8080,w=0", state: service.StateDraining, traffic: none},
			row{node: 3, instance: weighted(service.Warning, 0, 1, 0), state: service.StateDraining, traffic: none},
		),
		build("large weights",
			row{
				node:     1,
				instance: weighted(service.Passing, 65535, 9000, 1),
				state:    service.StateServing,
				traffic:  active,
				share:    9,
			},
			row{
				node:     2,
				instance: weighted(service.Passing, 65535, 1000, 1),
				state:    service.StateServing,
				traffic:  active,
			},
		),
		build("warning weight",
			row{
				node:     1,
				instance: weighted(service.Passing, 400, 4, 1),
				state:    service.StateServing,
				traffic:  active,
				share:    4,
			},
			row{node: 2, instance: weighted(service.Warning, 100, 4, 1), state: service.StateWarning, traffic: active},
		),
		build("weights of tags",
			row{node: 1, tag: "8080,w=150", state: service.StateServing, traffic: active, share: 3},
			row{node: 2, tag: "8080,w=50", state: service.StateServing, traffic: active},
			row{node: 3, state: service.StateServing, traffic: active, share: 2},
		),
	}
}

// damping returns the situations with flapping instances or members. These get traffic only if too
// few others are steady.
func damping() []Situation {
	return []Situation{
		build("half are steady",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, state: service.StateServing, traffic: active},
			row{node: 3, instance: flapping, state: service.StateFlapping, traffic: none},
			row{node: 4, member: api.Member{Damped: true}, state: service.StateFlapping, traffic: none},
		),
		build("too few are steady",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, instance: flapping, state: service.StateFlapping, traffic: active},
			row{node: 3, member: api.Member{Damped: true}, state: service.StateFlapping, traffic: active},
		),
		build("all flap",
			row{node: 1, instance: flapping, state: service.StateFlapping, traffic: active},
			row{node: 2, instance: flapping, state: service.StateFlapping, traffic: active},
			row{node: 3, instance: critical, state: service.StateCritical, traffic: none},
		),
		build("damping applies within a priority",
			row{node: 1, instance: flapping, state: service.StateFlapping, traffic: active},
			row{node: 2, tag: "8080,p=1", state: service.StateServing, traffic: backup},
			row{
				node:    3,
				member:  api.Member{Damped: true},
				tag:     "8080,p=1",
				state:   service.StateFlapping,
				traffic: none,
			},
		),
		build("a tag selects before damping",
			row{node: 1}, // lacks the tag, so it is not in the result
			row{
				node:     2,
				instance: service.Instance{Tags: []string{"v2"}, Flapping: true},
				state:    service.StateFlapping,
				traffic:  active,
			},
			row{
				node:     3,
				instance: service.Instance{Tags: []string{"v2"}, Status: service.Critical},
				state:    service.StateCritical,
				traffic:  none,
			},
		).askedByTag("v2"),
	}
}

// members returns the situations with members that have failed or left. An isolated agent holds
// failed members for some time, in which their instances still get traffic.
func members() []Situation {
	return []Situation{
		build("members fail and leave",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, state: service.StateServing, traffic: active},
			row{node: 3, member: failed, state: service.StateDown, traffic: none},
			row{node: 4, member: api.Member{Status: api.StatusLeaving}, state: service.StateDown, traffic: none},
			row{node: 5, member: api.Member{Status: api.StatusLeft}, state: service.StateDown, traffic: none},
		),
		build("minority partition",
			row{node: 1, instance: critical, state: service.StateCritical, traffic: none},
			row{node: 2, tag: "8080,p=1", state: service.StateServing, traffic: backup},
			row{node: 3, member: held, state: service.StateHeld, traffic: active},
			row{node: 4, member: held, state: service.StateHeld, traffic: active},
			row{node: 5, member: held, instance: critical, state: service.StateCritical, traffic: none},
		).isolated(),
		build("minority partition after the hold",
			row{node: 1, state: service.StateServing, traffic: active},
			row{node: 2, state: service.StateServing, traffic: active},
			row{node: 3, member: failed, state: service.StateDown, traffic: none},
			row{node: 4, member: failed, state: service.StateDown, traffic: none},
			row{node: 5, member: failed, state: service.StateDown, traffic: none},
		).isolated(),
	}
}

// addresses returns the situations in which instances share an address, or have a host name.
func addresses() []Situation {
	return []Situation{
		build("two instances on a member",
			row{
				node:     1,
				instance: service.Instance{ID: "a", Status: service.Critical},
				state:    service.StateCritical,
				traffic:  none,
			},
			row{node: 1, instance: service.Instance{ID: "b", Port: 8081}, state: service.StateServing, traffic: active},
		),
		build("one address, critical and passing",
			row{
				node:     1,
				instance: service.Instance{Address: "10.0.1.1", Status: service.Critical},
				state:    service.StateCritical,
				traffic:  none,
			},
			row{node: 2, instance: service.Instance{Address: "10.0.1.1"}, state: service.StateServing, traffic: active},
		),
		build("host name",
			row{node: 1, state: service.StateServing, traffic: active},
			row{
				node:     2,
				instance: service.Instance{Address: "web.invalid", Resolved: []string{"10.0.1.2"}},
				state:    service.StateServing,
				traffic:  active,
			},
		),
	}
}
