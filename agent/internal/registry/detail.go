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

// describe sets the Detail and Results of an instance: its own checks, without those of the node,
// and the rest of its definition. last is the instance as it was published. nodeMaintenance means
// that the instance is in a maintenance that was not ordered for the instance itself.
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
		published := service.Check{
			ID:    c.ID,
			Name:  check.Shorten(c.Name, maxOutput),
			Notes: check.Shorten(c.Notes, maxOutput),
			Type:  c.Type,
		}
		// Readers fill in the default ID and name, so these are left out.
		if published.ID == defaults.ID {
			published.ID = ""
		}
		if c.Name == defaults.Name {
			published.Name = ""
		}

		if s.Port != 0 && c.TCPPort() == strconv.Itoa(int(s.Port)) {
			detail.PortChecked = true
		}
		if c.Redirected {
			detail.Redirected = true
		}
		if c.Overdue {
			detail.Unwatched = true
		}
		own = append(own, c)
		detail.Checks = append(detail.Checks, published)
	}

	// An unchanged detail is shared with the last instance, and an empty one stays nil.
	if detail.Equal(last.Detail) {
		i.Detail = last.Detail
	} else if !detail.Equal(&service.Detail{}) {
		i.Detail = &detail
	}

	if results := resultsOf(*i, own, last); results != nil || nodeMaintenance {
		i.Results = &service.Results{Checks: results, NodeMaintenance: nodeMaintenance}
	}
}

// resultsOf returns the results to publish for the checks of instance i, one for each check.
//
// Other agents derive such results from the status and output of the instance. If they would get
// each status right, as they do when one check fails, resultsOf returns nil. Otherwise it corrects
// their results. last is the instance as it was last published.
func resultsOf(i service.Instance, checks []Check, last service.Instance) []service.Result {
	if i.Status == service.Passing {
		return nil
	}

	// Begin with the results that other agents would derive.
	i.Output = check.Published(i.Output) // readers find the failing check by its name in this text
	var derived []service.Result
	for _, result := range i.EachCheck {
		derived = append(derived, result)
	}
	lastPublished := map[string]service.Result{}
	for c, result := range last.EachCheck {
		lastPublished[c.ID] = result
	}

	// Replace each derived result whose status is wrong. At most maxOutputs of them get an output.
	results := slices.Clone(derived)
	outputs := 0
	for n, c := range checks {
		status := c.Result.Status
		if status.Worse(i.Status) {
			// The check has not run since the agent restarted, so the instance has kept its status.
			status = i.Status
		}
		if status == derived[n].Status {
			continue
		}
		results[n] = service.Result{Status: status}
		if status != service.Passing && outputs < maxOutputs {
			results[n] = resultWithOutput(status, c, lastPublished[c.ID])
			outputs++
		}
	}

	if slices.Equal(results, derived) {
		return nil
	}
	return results
}

// resultWithOutput returns the result to publish for a check that does not pass. While the status
// stays the same, it keeps the published output, so that each run of the check causes no traffic.
func resultWithOutput(status service.Status, c Check, published service.Result) service.Result {
	hasOutput := published.Output != "" && published.Output != noResult
	if published.Status == status && hasOutput {
		// The output may be from an earlier run of the agent, which has published all of it.
		return service.Result{Status: status, Output: check.Public(c.Type, published.Output)}
	}
	return service.Result{Status: status, Output: check.Summary(check.Public(c.Type, c.Output), maxOutput)}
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

	withheld := r.states[""].withholds() || r.hold.Maintenance
	if len(checks) == 0 && len(r.cfg.TaggedAddresses) == 0 && !withheld {
		return service.Instance{}, false
	}
	node := definition.Service{
		Name:            "node",
		TaggedAddresses: r.cfg.TaggedAddresses,
		Weights:         definition.Weights{Passing: 1, Warning: 1},
	}
	return r.instance(node, checks), true
}
