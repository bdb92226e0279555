package install

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
)

// expected describes the replaced services after their start. port is that of the check.
func expected(list compose.Services, release string, port uint16, now compose.Containers, wasHealthy map[string]bool) (result []observe.Service) {
	runs := slices.ContainsFunc(now.Of(list.Replaced().Names()...), compose.Container.Runs)
	oneShot := func(s compose.Service) bool {
		own := now.Of(s.Name)
		return list.Await(s.Name, compose.WhenCompleted) || runs && len(own) > 0 && len(where(own, compose.Container.Finished)) == len(own)
	}
	lasting := where(list.Released(), func(s compose.Service) bool { return s.Replicas > 0 && !oneShot(s) }).Names()
	for _, s := range list.Replaced() {
		passed, tested := wasHealthy[s.Name]
		e := observe.Service{Name: s.Name, Replicas: s.Replicas, OneShot: oneShot(s), WasUnhealthy: tested && !passed, Untested: !tested}
		if s.Released() {
			checked := port != 0 && (s.Publishes(port) || len(lasting) == 1)
			e.Image, e.Worker = s.ImageOf(release), slices.Contains(lasting, s.Name) && !checked
		}
		e.MayEnd = s.Ends && e.Worker
		result = append(result, e)
	}
	return result
}
