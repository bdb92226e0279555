package definition

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// WorkerMeta is the key of Service.Meta that marks a worker.
const WorkerMeta = "gossip-worker"

// IsWorker reports whether the observation of a service is a check. With a port it never is, because
// observations must not move traffic.
func (s Service) IsWorker() bool { return s.Port == 0 && s.Meta[WorkerMeta] == "true" }

// WithWorkerCheck adds that check to a worker.
func (s Service) WithWorkerCheck() Service {
	if s.IsWorker() {
		s.Checks = append(slices.Clip(s.Checks), Check{
			ID:            WorkerMeta + ":" + s.ID,
			Name:          "worker",
			ServiceID:     s.ID,
			Status:        service.Critical,
			OutputMaxSize: MaxOutput,
			Type:          TypeWorker,
			Worker:        s.Name,
			Interval:      2 * time.Second,
			Timeout:       defaultLongTimeout,
		})
	}
	return s
}
