package definition

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// ProcessMeta is the key of Service.Meta with the identity of the process that owns the port of the
// instance. The watcher of containers sets it. An empty value means that the process has ended.
const ProcessMeta = "gossip-process"

// HasProcess reports whether the instance is tied to a process.
func (s Service) HasProcess() bool {
	_, tied := s.Meta[ProcessMeta]
	return tied
}

// containerPrefix begins the ID of each instance of a container.
const containerPrefix = "docker:"

// ContainerID returns the ID of the instance for a port inside a container.
func ContainerID(container, port string) string { return containerPrefix + container + ":" + port }

// SplitContainerID is the reverse of ContainerID. found is false for the ID of another instance.
func SplitContainerID(id string) (container, port string, found bool) {
	rest, found := strings.CutPrefix(id, containerPrefix)
	container, port, _ = strings.Cut(rest, ":")
	return container, port, found
}

// ContainerCheckID returns the ID of the ttl check that has the state of a service's container.
//
// When its TTL of a minute ends, the agent only warns.
func ContainerCheckID(serviceID string) string { return "container:" + serviceID }

// WithProcessCheck ties the checks of a service to its process, and adds one that passes only while
// that runs. The result is never saved. It follows from the meta at each start, so no damaged or older
// file can have the instance without the check.
func (s Service) WithProcessCheck() Service {
	if !s.HasProcess() {
		return s
	}

	added := Check{
		ID:            ProcessMeta + ":" + s.ID,
		Name:          "process",
		ServiceID:     s.ID,
		Status:        service.Critical,
		OutputMaxSize: MaxOutput,
		Type:          TypeProcess,
		Interval:      time.Second, // only between attempts while the agent lacks descriptors
	}
	s.Checks = slices.DeleteFunc(slices.Clone(s.Checks), func(c Check) bool { return c.ID == added.ID })
	s.Checks = append(s.Checks, added)
	for i := range s.Checks {
		c := &s.Checks[i]
		c.Process = s.Meta[ProcessMeta]
		c.OutlastsTTL = c.Type == TypeTTL && c.ID == ContainerCheckID(s.ID)
	}
	return s
}
