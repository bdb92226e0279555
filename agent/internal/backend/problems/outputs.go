package problems

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// Members publish why a check fails, but not its page or the output of its script. A report asks them
// for the rest, within these limits, so that it stays quick while a large cluster is in trouble.
const (
	maxAskedPerService = 10 // members
	outputsTime        = 2 * time.Second
)

// FailsCheck reports whether a check may have given an instance its status.
func FailsCheck(i service.Instance) bool {
	return i.Status == service.Warning || i.Status == service.Critical
}

// AddOutputs gives the failing instances of a service, or with "" of all, the full output of their
// checks. fetch returns the instances of a member with that output. It is called for the first live
// members by name. The instances of other members keep their published output.
func AddOutputs(members []api.Member, name string, fetch func(api.Member) []service.Instance) {
	var live []*api.Member
	for i, m := range members {
		if m.Status == api.StatusAlive && !m.External {
			live = append(live, &members[i])
		}
	}
	slices.SortFunc(live, func(a, b *api.Member) int { return strings.Compare(a.Name, b.Name) })

	began := time.Now()
	asked := map[string]int{} // by service
	for _, m := range live {
		needed := false
		for _, i := range m.Registered {
			selected := name == "" || strings.EqualFold(i.Name, name)
			if selected && FailsCheck(i) && asked[i.Name] < maxAskedPerService {
				asked[i.Name]++
				needed = true
			}
		}
		if needed && time.Since(began) < outputsTime {
			m.Registered = CopyOutputs(m.Registered, fetch(*m))
		}
	}
}

// CopyOutputs returns a copy of instances with the outputs of fetched. An instance whose status has
// changed in the meantime keeps its output.
func CopyOutputs(instances, fetched []service.Instance) []service.Instance {
	instances = slices.Clone(instances)
	for n, i := range instances {
		for _, f := range fetched {
			if f.ID == i.ID && f.Status == i.Status {
				instances[n].Output = f.Output
			}
		}
	}
	return instances
}
