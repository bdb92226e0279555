package haproxy

import (
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
)

// This file decides which backends a partial read leaves out. HAProxy's totals cost one row for each
// backend, and its servers two or three rows each.

// ReadPart implements adapter.PartialReader.
func (a *Adapter) ReadPart(ctx context.Context, part adapter.Part) (adapter.Actual, error) {
	a.main.read()
	readsAll := part.Others && !part.SkipIdle
	if !part.Unhealthy || readsAll || a.socket == nil {
		return a.read(ctx, a.selectPart(part, nil))
	}

	totals, err := a.readTotals(ctx)
	if err != nil {
		return adapter.Actual{}, err
	}
	part.Services = slices.Concat(part.Services, a.unhealthyServices(totals))
	if !part.Others {
		return a.read(ctx, a.selectPart(part, nil))
	}

	process := a.learned.instance
	idle := a.idleServices(totals)
	actual, err := a.read(ctx, a.selectPart(part, idle))
	if err == nil && actual.Instance == process {
		a.learned.totals = totals
		actual.Idle = idle
	}
	return actual, err
}

// selectPart returns the backends for ReadPart. It selects all backends of a service or none.
// Part.Others does not select the services in idle.
func (a *Adapter) selectPart(part adapter.Part, idle map[string]bool) selection {
	services := map[string]bool{}
	for _, name := range part.Services {
		services[name] = true
	}
	for _, be := range a.cfg.HAProxy.Backends {
		if changesAtRuntime(be) && !a.isInSync(be) {
			services[be.Service] = true
		}
	}

	selected := selection{}
	for _, be := range a.cfg.HAProxy.Backends {
		switch {
		case services[be.Service]:
			selected[be.Name] = withConnections
		case !part.Others || idle[be.Service]:
			// It is not read.
		case be.Servers == config.ServersSlots: // a slot with connections must not be reused
			selected[be.Name] = withConnections
		default:
			selected[be.Name] = withoutConnections
		}
	}
	return selected
}

func (a *Adapter) readTotals(ctx context.Context) (map[string]cli.BackendStat, error) {
	replies, err := a.socket.Query(ctx, cli.ShowBackends())
	if err != nil {
		return nil, wrapNotRunning(err)
	}
	totals, err := cli.ParseBackends(replies[0])
	if err != nil {
		return nil, fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, err)
	}
	return totals, nil
}

// unhealthyServices returns the services with a server that was down at the last read, or with another
// number of usable servers than then.
func (a *Adapter) unhealthyServices(totals map[string]cli.BackendStat) (services []string) {
	for _, be := range a.cfg.HAProxy.Backends {
		enabled := 0
		anyDown := false
		servers := a.described[be.Name]
		for i := range servers {
			s := &servers[i]
			anyDown = anyDown || s.Health == adapter.Down
			if !s.Out && !s.Draining {
				enabled++
			}
		}
		if anyDown || totals[be.Name].Usable != enabled {
			services = append(services, be.Service)
		}
	}
	return services
}

// idleServices returns the services whose backends have had no open request since the last read with
// Part.Others. So no counter of their servers has changed.
func (a *Adapter) idleServices(totals map[string]cli.BackendStat) map[string]bool {
	idle := map[string]bool{}
	for _, be := range a.cfg.HAProxy.Backends {
		idle[be.Service] = true
	}
	for _, be := range a.cfg.HAProxy.Backends {
		before, known := a.learned.totals[be.Name]
		if !known || before.Open > 0 || totals[be.Name] != before || be.Servers == config.ServersSlots {
			idle[be.Service] = false
		}
	}
	return idle
}
