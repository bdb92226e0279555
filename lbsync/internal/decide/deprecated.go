package decide

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/lbsync/internal/pool"
)

// whySuppressed is the reason of a removal by the deprecated flap block.
const whySuppressed = "comes and goes too often"

// suppression returns why the flap block keeps a server out, and until when.
func (s *service) suppression(i *tracked) (string, time.Time) {
	f := s.rules.Flap
	return fmt.Sprintf("it failed and came back too often (guard.flap: %g points, back below %g)", f.Suppress, f.Reuse),
		i.SuppressedUntil(f)
}

// drainTimeouts counts the servers that are removed with sessions, for a deprecated metric.
func (m moves) drainTimeouts(facts Facts) (n int) {
	for _, move := range m {
		drainEnds := move.State == pool.Draining && move.to == pool.Removing
		if drainEnds && !move.Ask.Dead() && facts.Servers[move.Server.Name].Sessions > 0 {
			n++
		}
	}
	return n
}

// Suppressed counts the suppressed servers of a service, for a deprecated metric.
func (d *Decider) Suppressed(service string) (n int) {
	s := d.service(service)
	for _, i := range s.instances {
		if i.State == pool.Suppressed {
			n++
		}
	}
	return n + s.damped
}
