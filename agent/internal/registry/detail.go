package registry

import (
	"slices"
	"strconv"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// maxOutputs is how many checks of one instance publish their output.
const maxOutputs = 4

// describe adds the instance's own checks, and the rest of its definition. last is the instance as
// it was published.
func describe(i *service.Instance, s definition.Service, checks []Check, last service.Instance, nodeMaintenance bool) {
	detail := service.Detail{
		SocketPath:        s.SocketPath,
		EnableTagOverride: s.EnableTagOverride,
		TaggedAddresses:   s.TaggedAddresses,
	}
	defaults := service.DefaultCheck(s.ID, s.Name)
	var own []Check
	for _, c := range checks {
		if c.ServiceID != s.ID {
			continue
		}
		one := service.Check{
			ID:    c.ID,
			Name:  check.Shorten(c.Name, maxOutput),
			Notes: check.Shorten(c.Notes, maxOutput),
			Type:  c.Type,
		}
		if one.ID == defaults.ID {
			one.ID = ""
		}
		if c.Name == defaults.Name {
			one.Name = ""
		}
		detail.PortChecked = detail.PortChecked || s.Port != 0 && c.TCPPort() == strconv.Itoa(int(s.Port))
		detail.Redirected = detail.Redirected || c.Redirected
		own = append(own, c)
		detail.Checks = append(detail.Checks, one)
	}
	if detail.Equal(last.Detail) {
		i.Detail = last.Detail
	} else if !detail.Equal(&service.Detail{}) {
		i.Detail = &detail
	}
	if results := resultsOf(*i, own, last); results != nil || nodeMaintenance {
		i.Results = &service.Results{Checks: results, NodeMaintenance: nodeMaintenance}
	}
}

// resultsOf returns the results to publish, or nil if the instance already tells them, as it does
// with one failing check. The others keep their first output, so that their runs cause no traffic.
func resultsOf(i service.Instance, checks []Check, last service.Instance) []service.Result {
	if i.Status == service.Passing {
		return nil
	}
	i.Output = check.Published(i.Output) // readers find the failing check by its name in this text
	var told []service.Result
	for _, result := range i.EachCheck {
		told = append(told, result)
	}
	before := map[string]service.Result{}
	for c, result := range last.EachCheck {
		before[c.ID] = result
	}
	results := slices.Clone(told)
	outputs := 0
	for n, c := range checks {
		status := c.Result.Status
		if status.Worse(i.Status) { // it has no result since the restart
			status = i.Status
		}
		if status == told[n].Status {
			continue
		}
		results[n] = (service.Result{Status: status})
		if status == service.Passing || outputs == maxOutputs {
			continue
		}
		outputs++
		if before[c.ID].Status == status && before[c.ID].Output != "" && before[c.ID].Output != noResult {
			results[n] = before[c.ID]
		} else {
			results[n].Output = check.Shorten(c.Output, maxOutput)
		}
	}
	if slices.Equal(results, told) {
		return nil
	}
	return results
}

// nodeRecord returns the checks, tagged addresses, maintenance and drain of the node, as an instance
// without an ID. It reports false if there are none. The caller holds mu.
func (r *Registry) nodeRecord(all []Check) (service.Instance, bool) {
	var checks []Check
	for _, c := range all {
		if c.ServiceID == "" {
			checks = append(checks, c)
		}
	}
	if len(checks)+len(r.cfg.TaggedAddresses) == 0 && !r.states[""].Maintenance && !r.states[""].Drain && !r.hold.Maintenance {
		return service.Instance{}, false
	}
	node := definition.Service{
		Name:            "node",
		TaggedAddresses: r.cfg.TaggedAddresses,
		Weights:         definition.Weights{Passing: 1, Warning: 1},
	}
	return r.instance(node, checks), true
}
