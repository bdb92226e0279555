package backend

import (
	"sync"

	"github.com/gossip/gossip/agent/gate"
)

// maxBaselines limits the services for which an agent keeps a baseline.
const maxBaselines = 1024

// baselines has the last baseline of each service on this agent, until a change has passed. A job that
// is repeated would otherwise take the damage of its first run for an excuse.
type baselines struct {
	mu        sync.Mutex
	byService map[string]keptBaseline
}

type keptBaseline struct {
	*gate.Baseline
	accepted bool
}

func (s *baselines) note(name string, now []gate.Instance, ignore []string) *gate.Baseline {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := gate.Note(now, nil)
	noted := gate.Note(now, ignore)
	earlier, ok := s.byService[name]
	if ok && !earlier.accepted {
		all.Limit(earlier.Baseline)
		noted.Limit(earlier.Baseline)
	}
	if s.byService == nil || !ok && len(s.byService) >= maxBaselines {
		s.byService = map[string]keptBaseline{}
	}
	s.byService[name] = keptBaseline{Baseline: all}
	return noted
}

func (s *baselines) accept(name string, accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept, ok := s.byService[name]; ok {
		s.byService[name] = keptBaseline{kept.Baseline, accepted}
	}
}
