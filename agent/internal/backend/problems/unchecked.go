package problems

import (
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// addUnchecked warns if a tag adds an instance to a service that other hosts define. Such an instance gets
// traffic even without a server. That is not so for a role whose agent tests the ports of the other hosts.
func (l *List) addUnchecked(members []api.Member, instances map[string][]service.Decision) {
	// Find what each member has registered, and the services that any member defines.
	registered := make(map[string][]service.Instance, len(members))
	defined := map[string]bool{}    // in lower case, as in DNS
	fixedPort := map[string]bool{}  // the same, if a member has one
	runsGossip := map[string]bool{} // by member
	for _, m := range members {
		if m.Status == api.StatusLeft {
			continue
		}
		registered[m.Name] = append(registered[m.Name], m.Registered...)
		runsGossip[m.Name] = m.DelegateMax >= view.GossipVersion
		for _, i := range m.Registered {
			if !isStoppedTag(i, m.Tags) {
				lower := strings.ToLower(i.Name)
				defined[lower] = true
				fixedPort[lower] = fixedPort[lower] || (i.HasFixedPort() && !m.External)
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(instances)) {
		// An instance that its host has not registered comes from a tag.
		var hosts []string
		for _, d := range instances[name] {
			hasName := func(i service.Instance) bool { return i.Name == d.Instance.Name }
			tested := d.Instance.Port == 0 && runsGossip[d.Node.Name] && fixedPort[strings.ToLower(name)]
			if d.Traffic != service.TrafficNone && !tested && !slices.ContainsFunc(registered[d.Node.Name], hasName) {
				hosts = append(hosts, d.Node.Name)
			}
		}
		if len(hosts) == 0 || !defined[strings.ToLower(name)] {
			continue
		}

		remedy := "define the service there too, or remove the tag role=" + name + " or svc:" + name
		l.Add("service "+name+" has unchecked instances", name,
			NewFinding(api.LevelWarn, codes.UncheckedInstances, checkServices, remedy,
				"%s gets traffic on %s because of a tag, without a health check", name, phrase.Some(hosts)))
	}
}

// isStoppedTag reports whether a registered instance may stand for a tag. Agents list the services
// of tags as registered while their node is out of traffic.
func isStoppedTag(i service.Instance, tags map[string]string) bool {
	if i.Available() {
		return false
	}
	fromTags, _ := service.FromTags(tags) // the DNS server logs tags that cannot be read
	return slices.ContainsFunc(fromTags, func(t service.Instance) bool {
		return t.Name == i.Name && t.Port == i.Port
	})
}
