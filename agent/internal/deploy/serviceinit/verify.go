package serviceinit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/life"
	svc "github.com/gossip/gossip/agent/service"
)

// notePause is the time between two messages about a check that does not pass yet.
const notePause = 10 * time.Second

// observe runs the check of a worker without the agent. With settle, it goes on until the worker has run
// for as long as a deploy requires.
func observe(ctx context.Context, name string, settle bool) (failure error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", protocol.SocketPath(name))
	if err == nil {
		err = protocol.Watch(ctx, conn, func(r protocol.Report) bool {
			if status, output := r.Check(); status != svc.Passing {
				failure = errors.New(output)
			}
			return failure == nil && settle && r.Settling
		})
	}
	if err != nil {
		return fmt.Errorf("it is not known whether %s runs: %w", name, err)
	}
	return failure
}

// ObserveWorker runs the check of a worker once.
func (s *serviceRun) ObserveWorker(ctx context.Context) error {
	const settle = false
	return observe(ctx, s.Name, settle)
}

// verify waits until an installed release passes its check. At the timeout, it returns the last
// failure of that check.
func (s *serviceRun) verify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, api.DefaultRolloutTimeout)
	defer cancel()

	// Ask the installer whether a worker or a systemd unit runs.
	hasUnits := len(s.plan.spec.Units) > 0
	if hasUnits {
		s.Note("watching " + strings.Join(s.plan.spec.Units, ", "))
	}
	if hasUnits || s.service.Plan.IsWorker() {
		// The install has watched only containers for early crashes, so a unit must run for a while.
		settle := hasUnits
		if err := observe(ctx, s.Name, settle); err != nil {
			return err
		}
	}
	if s.service.Plan.IsWorker() {
		return nil // a worker has no other check
	}
	return s.awaitPassing(ctx)
}

// awaitPassing repeats the check of the service until it passes. If ctx ends first, it returns the
// last failure.
func (s *serviceRun) awaitPassing(ctx context.Context) error {
	noted := time.Now()
	err := s.service.Probe(ctx)
	for err != nil {
		if life.Sleep(ctx, 4*setup.AskPause) != nil {
			break
		}
		if time.Since(noted) >= notePause {
			noted = time.Now()
			s.Note("waiting for the check: " + err.Error())
		}

		// A probe that the timeout has interrupted must not hide the real failure.
		nextErr := s.service.Probe(ctx)
		if nextErr == nil || setup.InTime(ctx) {
			err = nextErr
		}
	}
	return err
}
