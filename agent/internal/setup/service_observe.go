package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/protocol"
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

// verify returns when an installed release passes its check.
func (s *serviceRun) verify(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, api.DefaultRolloutTimeout)
	defer cancel()
	// An install waits for early crashes of containers, but not for those of a unit.
	if unit := s.plan.spec.Unit; unit != "" || s.result.Worker {
		if unit != "" {
			s.Note("watching " + unit)
		}
		if err := observe(ctx, s.Name, unit != ""); err != nil || s.result.Worker {
			return err
		}
	}
	noted := time.Now()
	for err = s.agent.probe(ctx, s.plan.own); err != nil && pause(ctx, 4*askPause); {
		if time.Since(noted) >= notePause {
			noted = time.Now()
			s.Note("waiting for the check: " + err.Error())
		}
		if next := s.agent.probe(ctx, s.plan.own); next == nil || inTime(ctx) {
			err = next
		}
	}
	return err
}
