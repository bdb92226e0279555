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
	inherited := i.Results != nil && i.Results.NodeMaintenance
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

	// A client can derive the status of the instance from the published checks (it is explained) if
	// the status is passing, if the node's own checks are at least as bad, or if a check has it.
	status := i.checkStatus()
	shownByNode := i.node.own != nil && !i.Status.Worse(i.node.own.Status)
	hasStatus := func(c checkShape) bool { return c.Status == status }
	explained := status == service.Passing || shownByNode || slices.ContainsFunc(list, hasStatus)

	// No published check shows that an instance is on standby or is draining. Nor does one show that
	// it is down on a held member, which is unreachable although its serfHealth passes. In these
	// cases reason is not empty, and becomes the output of the check "Out of traffic".
	reason := i.standby
	downOnHeldMember := i.state == service.StateDown && i.node.member.Held
	if i.state == service.StateDraining || downOnHeldMember {
		reason = i.reason
	}
	outOfTraffic := service.Result{Status: service.Critical, Output: reason}

	if i.lacksChecks() {
		// Fabio and others ignore an instance without a check, so add one. It also shows a status
		// that nothing else explains, because agents of earlier versions publish no checks.
		c := blank
		defaults := service.DefaultCheck(i.ID, i.Name)
		c.CheckID = defaults.ID
		c.Name = defaults.Name
		c.Status = service.Passing
		if !explained {
			c.Status = status
			c.Output = i.Output
		}
		list = append(list, c)
	} else if !explained && reason == "" {
		// The cause of the status is a check of the node that has not arrived here yet.
		outOfTraffic = service.Result{Status: status, Output: cmp.Or(i.Output, string(i.Status))}
	}

	if outOfTraffic.Output != "" {
		c := blank
		c.CheckID = trafficID + i.ID
		c.Name = "Out of traffic"
		c.Status = outOfTraffic.Status
		c.Output = outOfTraffic.Output
		list = append(list, c)
	}
	return list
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
