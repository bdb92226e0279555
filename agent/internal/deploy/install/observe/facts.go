// Package observe compares what Docker or systemd runs with the last install of a service. It only
// reads. A Source collects Facts, and a Comparison judges them without I/O.
package observe

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
)

// refresh is how often a Source reads all states without a sign of a change.
const refresh = 30 * time.Second

// ErrSilent stands for each failure to ask a Docker that is not stopped.
var ErrSilent = errors.New("the Docker daemon does not answer")

// Source reads the Facts of one install. It is not safe for concurrent use.
type Source interface {
	// Read is cheap while nothing changes. Its error is a clause without the output of a program.
	Read(ctx context.Context) (Facts, error)
	Close()
}

// Run runs a program, and returns its standard output.
type Run = docker.Run

// Open returns the Source of this host for an install.
func Open(e Expected, run Run) Source {
	if e.Unit != "" {
		return openUnits(e.Units(), run)
	}
	return &dockerSource{expected: e, client: docker.NewClient(docker.NewDaemon(run).Dial)}
}

// Facts are what Docker or systemd says.
type Facts struct {
	Instances []Instance
	Removed   map[string]time.Time // when each part last lost a container, if that is known
	Booted    time.Time            // only with a unit
}

// Instance is a container or a unit.
type Instance struct {
	Part   string // the Compose service, or the unit
	Image  string
	State  string // in the words of Docker or systemd
	Phase  Phase
	Health string // "starting", "healthy", "unhealthy", or "" without a HEALTHCHECK
	// ImageID identifies the build of Image.
	ImageID string
	// Failed means that the last run has ended with an error. The next start resets it.
	Failed bool
	Policy Policy
	// Restarts counts those by the Policy, also after an exit with 0.
	Restarts int
	// Temporary means that it has the name that Compose uses during a recreation.
	Temporary bool

	Created, Started, Finished time.Time
	// Events are the latest that are known, the oldest first.
	Events []Event
}

// Phase is the meaning of Instance.State.
type Phase int

// The values of Phase.
const (
	Halted     Phase = iota // paused, or never started
	Exited                  // no restart follows
	Restarting              // it waits for an automatic restart
	Changing                // systemd is starting or stopping it
	Running
)

// Policy says when Docker restarts a container.
type Policy int

// The values of Policy.
const (
	Always Policy = iota
	OnFailure
	Never
)

// Event is a change of an Instance.
type Event struct {
	Kind EventKind
	At   time.Time
}

// EventKind is the kind of an Event.
type EventKind int

// The values of EventKind.
const (
	Start       EventKind = iota
	StopRequest           // by an operator, or at a shutdown
	CleanExit
	FailedExit
	Healthy
	Unhealthy
)

func (i Instance) down() bool { return i.Phase == Halted || i.Phase == Exited }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
