package reconcile

import (
	"context"
	"reflect"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// announce answers the questions of the agent until ctx ends. It replaces the connection only if a new
// table changes the announcement, because updates must wait while there is none.
func (l *Loop) announce(ctx context.Context) {
	var announced *api.BalancerRequest
	disconnect := func() {}
	defer func() { disconnect() }()

	for {
		l.mu.Lock()
		request := l.announcement()
		// Without the table, the announcement would lack the routed services, and updates would skip their
		// drains. So the agent keeps the one of the last run.
		complete := !l.cfg.Table.Lost
		l.mu.Unlock()

		if complete && !reflect.DeepEqual(announced, &request) {
			disconnect()
			disconnect = l.serveUpdates(ctx, request)
			announced = &request
		}

		select {
		case <-l.tableChanged:
		case <-ctx.Done():
			return
		}
	}
}

// serveUpdates sends an announcement, and answers the agent until disconnect is called.
func (l *Loop) serveUpdates(ctx context.Context, request api.BalancerRequest) (disconnect func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { source.ServeUpdates(ctx, l.agent, request, l.Answer, l.setRefusal, l.log) })
	return func() {
		cancel()
		running.Wait()
	}
}
