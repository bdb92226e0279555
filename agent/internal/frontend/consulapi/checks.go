package consulapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/service"
)

// IDs of the checks that stand for maintenance. Clients know them.
const (
	maintenanceID     = "_service_maintenance:" // and the ID of the service
	nodeMaintenanceID = "_node_maintenance"
)

// blankCheck returns the fields that all checks of an instance share. An instance without an ID
// stands for the node itself.
func blankCheck(node string, i *service.Instance) checkShape {
	c := checkShape{Node: node, ServiceID: i.ID, ServiceTags: notNil(i.Tags)}
	if i.ID != "" {
		c.ServiceName = i.Name
	}
	return c
}

// appendMaintenance adds the check that stands for the maintenance of an instance, based on the blank
// check c. An instance that only shares the maintenance of its node gets none.
func appendMaintenance(list []checkShape, c checkShape, i *service.Instance) []checkShape {
	// The record of a node has this mark, too, while the node waits for its entry handlers.
	inherited := i.ID != "" && i.Results != nil && i.Results.NodeMaintenance
	if i.Status != service.Maintenance || inherited {
		return list
	}

	what := "service"
	c.CheckID = maintenanceID + i.ID
	c.Name = "Service Maintenance Mode"
	if i.ID == "" {
		what = "node"
		c.CheckID = nodeMaintenanceID
		c.Name = "Node Maintenance Mode"
	}
	c.Status = service.Critical
	c.Type = "maintenance"
	c.Notes = cmp.Or(i.Output,
		"Maintenance mode is enabled for this "+what+", but no reason was provided. This is a default message.")
	return append(list, c)
}

// publishedChecks returns the checks that the node has published for an instance, or for itself.
func (h *host) publishedChecks(blank checkShape, i *service.Instance) []checkShape {
	list := appendMaintenance(nil, blank, i)
	for check, result := range i.EachCheck {
		c := blank
		c.CheckID = check.ID
		c.Name = check.Name
		c.Notes = check.Notes
		c.Type = check.Type
		c.Status = result.Status
		c.Output = result.Output
		if h.external != nil {
			c.Definition = definitionShape(h.external.Definitions[check.ID])
		}
		list = append(list, c)
	}
	return list
}

// ownChecks returns the checks of the node that belong to no service, sorted by ID.
func (h *host) ownChecks() []checkShape {
	list := []checkShape{}
	if h.external == nil {
		list = append(list, h.check)
	}
	if h.own == nil {
		return list
	}

	blank := blankCheck(h.shape.Node, h.own)
	blank.CreateIndex = h.check.CreateIndex
	blank.ModifyIndex = h.check.ModifyIndex
	list = append(list, h.publishedChecks(blank, h.own)...)
	slices.SortFunc(list, func(a, b checkShape) int { return strings.Compare(a.CheckID, b.CheckID) })
	return list
}

// nodeChecks returns the checks of the node that count for the instance. The status of the instance
// decides, so worse checks are omitted, except for serfHealth. A check can be worse if it has arrived
// before the new status of the instance, or if the instance comes from a tag.
func (i *instance) nodeChecks() []checkShape {
	return slices.DeleteFunc(i.node.ownChecks(), func(c checkShape) bool {
		return c.CheckID != i.node.check.CheckID && c.Status.Worse(i.checkStatus())
	})
}

// checkStatus returns the status of the instance as that of a check.
func (i *instance) checkStatus() service.Status {
	if i.Status == service.Passing || i.Status == service.Warning {
		return i.Status
	}
	return service.Critical
}

func (i *instance) lacksChecks() bool { return i.Detail == nil || len(i.Detail.Checks) == 0 }

// checks returns the checks of the instance, without those of its node. Consul's clients derive
// health only from checks, so it adds up to two that the node has not published: a default check
// if the instance has none, and "Out of traffic" if no check shows why it must not get traffic.
func (i *instance) checks() []checkShape {
	blank := blankCheck(i.node.shape.Node, &i.Instance)
	blank.CreateIndex = i.createIndex
	blank.ModifyIndex = i.index
	list := i.node.publishedChecks(blank, &i.Instance)
	add := func(id, name string, status service.Status, output string) {
		c := blank
		c.CheckID = id
		c.Name = name
		c.Status = status
		c.Output = output
		list = append(list, c)
	}
	statusShown := i.statusShownBy(list)

	// Fabio and others ignore an instance without a check, so add one. If no other check shows the
	// status of the instance, this one does.
	if i.lacksChecks() {
		defaults := service.DefaultCheck(i.ID, i.Name)
		if statusShown {
			add(defaults.ID, defaults.Name, service.Passing, "")
		} else {
			add(defaults.ID, defaults.Name, i.checkStatus(), i.Output)
			statusShown = true
		}
	}

	if reason := i.noTrafficReason(); reason != "" {
		add(trafficID+i.ID, outOfTraffic, service.Critical, reason)
	} else if !statusShown {
		// The cause of the status is a check of the node that has not arrived here yet.
		if output := cmp.Or(i.Output, string(i.Status)); output != "" {
			add(trafficID+i.ID, outOfTraffic, i.checkStatus(), output)
		}
	}
	return list
}

// statusShownBy reports whether a client can derive the status of the instance from the given checks
// and those of its node.
func (i *instance) statusShownBy(checks []checkShape) bool {
	status := i.checkStatus()
	if status == service.Passing {
		return true
	}
	nodeIsAsBad := i.node.own != nil && !i.Status.Worse(i.node.own.Status)
	return nodeIsAsBad || slices.ContainsFunc(checks, func(c checkShape) bool { return c.Status == status })
}

// noTrafficReason returns why the instance must get no traffic, for the three causes that no published
// check shows: it is draining, it is on standby, or it is down on a held member, which is unreachable
// although its serfHealth passes. Otherwise it returns "".
func (i *instance) noTrafficReason() string {
	downOnHeldMember := i.state == service.StateDown && i.node.member.Held
	if i.state == service.StateDraining || downOnHeldMember {
		return i.reason
	}
	return i.standby
}

// localMaintenance returns the checks that stand for the maintenance of this node and of its services.
func (q *query) localMaintenance(services ...backend.LocalService) (list []checkShape) {
	snap := q.view.Load()
	if m, ok := snap.Member(snap.Local); ok && m.Own != nil {
		list = appendMaintenance(list, blankCheck(snap.Local, m.Own), m.Own)
	}
	for _, s := range services {
		list = appendMaintenance(list, blankCheck(snap.Local, &s.Instance), &s.Instance)
	}
	return list
}
