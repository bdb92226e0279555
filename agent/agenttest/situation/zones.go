package situation

import "github.com/gossip/gossip/agent/service"

// needs returns the instance with a value for service.MetaPreferZone.
func needs(minimum string, i service.Instance) service.Instance {
	i.Meta = map[string]string{service.MetaPreferZone: minimum}
	return i
}

// zones returns the situations in which a service prefers the zone of its callers. They are on n1.
func zones() []Situation {
	const serving = service.StateServing
	one := needs("1", service.Instance{})
	two := needs("2", service.Instance{})
	tagged := needs("1", service.Instance{Tags: []string{"v2"}})
	standby := needs("1", service.Instance{Priority: 1})

	return []Situation{
		build("the own zone suffices",
			row{node: 1, zone: "a", instance: two, state: serving, traffic: active},
			row{node: 2, zone: "a", instance: two, state: serving, traffic: active},
			row{node: 3, zone: "b", instance: two, state: serving, traffic: active, otherZone: true},
			row{node: 4, state: serving, traffic: active, otherZone: true},
		),
		build("zones without the key",
			row{node: 1, zone: "a", state: serving, traffic: active},
			row{node: 2, zone: "b", state: serving, traffic: active},
		),
		build("the own zone has too few instances",
			row{node: 1, zone: "a", instance: two, state: serving, traffic: active},
			row{node: 2, zone: "a", instance: needs("2", service.Instance{Drain: true}), state: service.StateDraining, traffic: none},
			row{node: 3, zone: "a", instance: two, member: failed, state: service.StateDown, traffic: none},
			row{node: 4, zone: "b", instance: two, state: serving, traffic: active},
			row{node: 5, zone: "b", instance: two, state: serving, traffic: active},
		),
		build("the only instance of the own zone is critical",
			row{node: 1, zone: "a", instance: needs("1", critical), state: service.StateCritical, traffic: none},
			row{node: 2, zone: "b", instance: one, state: serving, traffic: active},
			row{node: 3, zone: "c", instance: one, state: serving, traffic: active},
		),
		build("a backup in the own zone waits",
			row{node: 1, zone: "a", instance: standby, state: serving, traffic: backup},
			row{node: 2, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("the own zone, other zones and a backup",
			row{node: 1, zone: "a", instance: one, state: serving, traffic: active},
			row{node: 2, zone: "a", instance: standby, state: serving, traffic: backup},
			row{node: 3, zone: "b", instance: one, state: serving, traffic: active, otherZone: true},
		),
		build("other zones come before a backup in the own zone",
			row{node: 1, zone: "a", instance: needs("1", critical), state: service.StateCritical, traffic: none},
			row{node: 2, zone: "a", instance: standby, state: serving, traffic: backup},
			row{node: 3, zone: "b", instance: one, state: serving, traffic: active},
			row{node: 4, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("a flapping instance is no capacity of its zone",
			row{node: 1, zone: "a", instance: needs("1", flapping), state: service.StateFlapping, traffic: active},
			row{node: 2, zone: "b", instance: needs("1", flapping), state: service.StateFlapping, traffic: active},
		),
		build("a flapping instance serves beside enough steady ones of its zone",
			row{node: 1, zone: "a", instance: one, state: serving, traffic: active},
			row{node: 2, zone: "a", instance: needs("1", flapping), state: service.StateFlapping, traffic: active},
			row{node: 3, zone: "b", instance: needs("1", flapping), state: service.StateFlapping, traffic: active, otherZone: true},
		),
		build("failing open uses all zones",
			row{node: 1, zone: "a", instance: needs("1", hanging), state: service.StateCritical, traffic: active},
			row{node: 2, zone: "b", instance: needs("1", hanging), state: service.StateCritical, traffic: active},
		),
		build("an instance of the own zone lacks the key",
			row{node: 1, zone: "a", instance: one, state: serving, traffic: active},
			row{node: 2, zone: "a", state: serving, traffic: active},
			row{node: 3, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("an invalid minimum from an old agent",
			row{node: 1, zone: "a", instance: needs("yes", service.Instance{}), state: serving, traffic: active},
			row{node: 2, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("the highest minimum counts",
			row{node: 1, zone: "a", instance: one, state: serving, traffic: active},
			row{node: 2, zone: "a", instance: needs("3", service.Instance{}), state: serving, traffic: active},
			row{node: 3, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("a host without a zone",
			row{node: 1, instance: one, state: serving, traffic: active},
			row{node: 2, zone: "b", instance: one, state: serving, traffic: active},
		),
		build("a tag selects before the zone",
			row{node: 1, zone: "a", instance: one}, // lacks the tag, so it is not in the result
			row{node: 2, zone: "b", instance: tagged, state: serving, traffic: active},
		).askedByTag("v2"),
		build("the own zone suffices for a tag",
			row{node: 1, zone: "a"}, // lacks the tag and the key
			row{node: 2, zone: "a", instance: tagged, state: serving, traffic: active},
			row{node: 3, zone: "b", instance: tagged, state: serving, traffic: active, otherZone: true},
		).askedByTag("v2"),
	}
}
