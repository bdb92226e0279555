package observe

import (
	"cmp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// killTime is how long Compose and Docker may need besides the grace periods.
const killTime = 15 * time.Second

// Underway has the Compose services for which an install that has not ended may wait.
type Underway struct {
	Project string    `json:"project"`
	Began   time.Time `json:"began"`
	// Migrations are the one-shots that run before the old containers stop.
	Migrations []string `json:"migrations,omitempty"`
	// Leaving have old containers that the install ends. Those of a removed or renamed service, and
	// of the dependencies of a migration, end before the migration.
	Leaving []string `json:"leaving,omitempty"`
	// Dependencies must pass their HEALTHCHECK before other services start.
	Dependencies []string `json:"dependencies,omitempty"`
	// Graceful have old containers with a stop_grace_period. Grace is the sum of these periods,
	// because Compose may stop one after the other.
	Graceful []string      `json:"graceful,omitempty"`
	Grace    time.Duration `json:"grace,omitempty"`
}

// Expected returns what a Source must read. Without Services, the install waits for nothing.
func (u Underway) Expected() Expected {
	e := Expected{Project: u.Project}
	for _, name := range slices.Concat(u.Migrations, u.Leaving, u.Dependencies, u.Graceful) {
		e.Services = append(e.Services, Service{Name: name})
	}
	return e
}

// Progress follows one Underway through successive Facts. It reads no clock.
type Progress struct {
	Underway
	stopping time.Time // since when nothing else has kept the old containers from stopping
}

// Wait returns what a running install waits for, or zero: a migration, a dependency that is not healthy
// yet, or else an old container that is stopping. p.stopping is when the wait for old containers began.
// The first two reasons clear it, so that their time does not count towards the grace period.
func (p *Progress) Wait(f Facts, now time.Time) protocol.Wait {
	var old string // a service whose old container still runs, and has a grace period
	for _, i := range f.Instances {
		switch {
		case i.down():
			// The install does not wait for a stopped container.
		case slices.Contains(p.Migrations, i.Part):
			p.stopping = time.Time{}
			if i.Restarts > 0 || i.Phase == Restarting { // a migration that keeps failing is no reason to wait
				return protocol.Wait{}
			}
			return protocol.Wait{Code: protocol.WaitMigration, Text: p.migrationText(i.Part, f)}
		case i.Created.Before(p.Began): // a container from before the install
			if slices.Contains(p.Graceful, i.Part) {
				old = i.Part
			}
		case slices.Contains(p.Dependencies, i.Part) && i.Health != "healthy":
			p.stopping = time.Time{}
			return protocol.Wait{
				Code: protocol.WaitStart,
				Text: "the container of " + i.Part + " has not passed its HEALTHCHECK",
			}
		}
	}

	// Only old containers can remain. They explain the wait until Docker should have killed them.
	p.stopping = cmp.Or(p.stopping, now)
	if old == "" || now.Sub(p.stopping) > p.Grace+killTime {
		return protocol.Wait{}
	}
	return protocol.Wait{
		Code: protocol.WaitGrace,
		Text: "the old container of " + old + " has its stop_grace_period to finish",
	}
}

// migrationText says that a migration runs, and names the services that no longer run beside it.
func (u Underway) migrationText(migration string, f Facts) string {
	stopped := slices.DeleteFunc(slices.Clone(u.Leaving), func(name string) bool {
		return slices.ContainsFunc(f.Instances, func(i Instance) bool {
			return i.Part == name && !i.down() && i.Created.Before(u.Began)
		})
	})

	text := "the one-shot " + migration + " still runs"
	switch len(stopped) {
	case 0:
		return text
	case 1:
		return "the old container of " + stopped[0] + " is stopped, and " + text
	}
	return "the old containers of " + phrase.Some(stopped) + " are stopped, and " + text
}
