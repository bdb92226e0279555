package definition

import (
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// Named returns the IDs of the instances that an operator means by a text: the instance with that ID, or
// else all instances of the service with that name.
func Named(text string, instances []service.Instance) (ids []string) {
	if slices.ContainsFunc(instances, func(i service.Instance) bool { return i.ID == text }) {
		return []string{text}
	}
	for _, i := range instances {
		if i.Name == text {
			ids = append(ids, i.ID)
		}
	}
	return ids
}
