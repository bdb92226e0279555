package setup

import (
	"context"
	"fmt"
	"sync"

	checks "github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// warnOfFailingPaths requests the paths of -smoke from an instance that serves. A deploy only warns
// of a path that has failed before, so a mistyped one would never protect the service.
func (s *ServiceRun) warnOfFailingPaths(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, definition.BriefSmokeTime)
	defer cancel()

	pages := make([]checks.Page, len(s.Smoke))
	var requesting sync.WaitGroup
	for i, path := range s.Smoke {
		requesting.Go(func() { pages[i] = checks.RequestPage(ctx, s.Plan.Own.SmokeCheck(path, s.Agent.Address), nil) })
	}
	requesting.Wait()

	for i, page := range pages {
		if !page.Passes {
			s.Note(fmt.Sprintf("Warning: the smoke test of %s gets %s now, so it cannot stop the next deploy.",
				s.Smoke[i], page))
		}
	}
}
