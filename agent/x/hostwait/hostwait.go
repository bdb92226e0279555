// Package hostwait waits until the hosts of a service allow a deploy. The Go client and the
// Terraform provider both wait, but each has its own connections to the agent.
package hostwait

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const pollInterval = 500 * time.Millisecond

// Config describes one wait.
type Config struct {
	Service string
	// MinHosts is how many hosts must take part. Hosts that are down or in maintenance do not count.
	MinHosts int
	// Undo needs only the status: neither MinHosts nor the agent's refusal of deploys applies.
	Undo bool
	// Timeout limits the wait. The status is read at least once.
	Timeout time.Duration

	// Status reads the status of the service. An error is retried, unless it has one of Permanent.
	Status    func(context.Context) (api.DeployStatus, error)
	Permanent []error
	// Waiting gets the cause of the wait whenever that changes.
	Waiting func(cause error)
}

// NotReadyError means that the status was read, but allows no deploy.
type NotReadyError string

func (e NotReadyError) Error() string { return string(e) }

// Until returns nil as soon as a deploy can start. After the timeout, or when ctx ends, it returns
// the last cause: an error of Config.Status, or a NotReadyError.
func Until(ctx context.Context, cfg Config) error {
	deadline := time.Now().Add(cfg.Timeout)
	reported := ""
	for {
		cause := cfg.check(ctx)
		if cause == nil || cfg.isPermanent(cause) || !time.Now().Before(deadline) {
			return cause
		}

		if cause.Error() != reported {
			reported = cause.Error()
			cfg.Waiting(cause)
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return cause
		}
	}
}

// check reads the status, and returns why no deploy can start.
func (cfg Config) check(ctx context.Context) error {
	status, err := cfg.Status(ctx)
	if err != nil || cfg.Undo {
		return err
	}
	if status.Refusal != "" {
		return NotReadyError(status.Refusal)
	}

	included := 0
	for _, h := range status.Hosts {
		if !h.State.LeftOut() {
			included++
		}
	}
	if included < cfg.MinHosts {
		return NotReadyError(fmt.Sprintf("only %d of %d hosts have the service %s",
			included, cfg.MinHosts, cfg.Service))
	}
	return nil
}

func (cfg Config) isPermanent(err error) bool {
	return slices.ContainsFunc(cfg.Permanent, func(p error) bool { return errors.Is(err, p) })
}
