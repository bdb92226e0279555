package containers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

const (
	// drainTime is for clients of DNS and HTTP, as in 'gossip service update'.
	drainTime = time.Second
	// maxDrains is how many instances drain at once. A connection allows 256 streams.
	maxDrains = 128
)

// Withdraw drains all instances of containers, and deregisters them when they get no traffic. Stop the
// watcher first. An instance whose drain fails stays in traffic, unless force is set. Withdraw returns
// the IDs that it has deregistered, also with an error.
func Withdraw(ctx context.Context, agent *client.Client, force bool) (deregistered []string, err error) {
	if _, err := agent.ContainersReport(ctx, api.ContainersReportRequest{Off: true}); err != nil {
		return nil, err
	}
	services, err := agent.Services(ctx)
	if err != nil {
		return nil, err
	}
	ids := slices.Sorted(maps.Keys(hostOf(services, time.Time{}).Registered))

	var firstErr error
	for group := range slices.Chunk(ids, maxDrains) {
		errs := make([]error, len(group))
		var draining sync.WaitGroup
		for n, id := range group {
			req := api.ServiceUpdateRequest{Service: id, Action: api.UpdateDrain, Drain: drainTime, Force: force}
			draining.Go(func() { errs[n] = agent.ServiceUpdate(ctx, req, nil, nil) })
		}
		draining.Wait()

		for n, id := range group {
			err := errs[n]
			if err == nil || force {
				err = agent.ServiceDeregister(ctx, id)
			}
			if err == nil {
				deregistered = append(deregistered, id)
			} else {
				firstErr = cmp.Or(firstErr, fmt.Errorf("%s: %w", id, err))
			}
		}
	}
	if firstErr != nil {
		return deregistered, fmt.Errorf("%d of %d instances remain; %w", len(ids)-len(deregistered), len(ids), firstErr)
	}
	return deregistered, nil
}
