package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// Reload reloads HAProxy over its master socket, or as generic.Adapter does. Without a master
// socket, a new worker at the Runtime API proves the reload. The new worker starts with the states
// that the servers had in the old one.
func (a *Adapter) Reload(ctx context.Context, cause adapter.Cause) error {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Reload.Timeout)
	defer cancel()
	before := a.snapshot(ctx)
	if before.instance != "" && before.instance == a.loaded {
		if why := a.unread(ctx, before.servers); why != "" {
			return fmt.Errorf("%w: %s", reload.ErrNotRead, why)
		}
	}
	a.main.read()
	if err := a.checkBinds(); err != nil {
		return err
	}
	if before.instance != "" {
		every := func(config.Backend) bool { return true }
		if err := a.saveState(stateOf(a.wanted(adapter.Pools{}, a.main.defaults, every), before.servers)); err != nil {
			return err
		}
	}
	err := a.saveGlobalState(ctx)
	if err != nil {
		return errors.Join(err, a.saveState([]byte(noState)))
	}
	if a.cfg.Reload.Master != "" {
		err = Reload(ctx, a.cfg.Reload.Master)
	} else {
		err = a.Adapter.Reload(ctx, cause)
	}
	if err == nil && before.instance != "" {
		err = a.awaitWorker(ctx, before)
	}
	return errors.Join(err, a.saveState([]byte(noState)), a.writeGlobalState(noState)) // they would be outdated at the next start
}

// binds returns the addresses in the configuration.
func (a *Adapter) binds() []netip.AddrPort {
	return slices.Concat(a.main.binds, conf.Binds(a.rendered.sections))
}

// checkBinds returns an error if another program listens on a new address. A reload would then fail,
// after HAProxy has paused all its listeners and refused clients for seconds.
func (a *Adapter) checkBinds() error {
	for _, at := range a.binds() {
		if len(a.bound) > 0 && !slices.Contains(a.bound, at) && errors.Is(bind(at), syscall.EADDRINUSE) {
			return fmt.Errorf("haproxy was not reloaded, because that would fail: its configuration binds %s, where another program listens", at)
		}
	}
	return nil
}

// snapshot is the state of a worker before a reload; zero if it is unknown.
type snapshot struct {
	instance string
	servers  plan.Actual
}

func (a *Adapter) snapshot(ctx context.Context) snapshot {
	if a.socket == nil {
		return snapshot{}
	}
	info, servers, err := a.servers(ctx)
	if err != nil {
		return snapshot{}
	}
	return snapshot{info.Instance, servers}
}

// awaitWorker waits until a new worker answers at the Runtime API, and marks servers as down that were
// down before.
func (a *Adapter) awaitWorker(ctx context.Context, before snapshot) error {
	for {
		info, servers, err := a.readServers(ctx)
		if err == nil && info.Instance != before.instance {
			a.replaced = before.instance
			a.loaded = info.Instance
			a.markDown(ctx, before.servers, servers)
			return nil
		}
		if reload.Pause(ctx) != nil {
			return fmt.Errorf("haproxy has no new worker at %s: %w", a.cfg.HAProxy.Runtime.Socket, errors.Join(ctx.Err(), err))
		}
	}
}

// markDown marks servers as down that were down in the old worker. The server-state-file does the same,
// but the new worker has not read it if the file comes from a template, or has another path in a
// container. Errors are ignored, because the health checks correct the states.
func (a *Adapter) markDown(ctx context.Context, before, after plan.Actual) {
	var commands []cli.Command
	for _, be := range a.cfg.HAProxy.Backends {
		if !be.Probation {
			continue
		}
		for name, s := range after[be.Name] {
			if s.Watched() && s.Up() && !s.InMaint() && !s.HealthKnown() && startsDown(before[be.Name], name, s.Addr) {
				commands = append(commands, cli.On("set server", cli.Ref{Backend: be.Name, Server: name}, "health", "down"))
			}
		}
	}
	const some = 50 // per line
	for len(commands) > 0 {
		n := min(some, len(commands))
		_ = a.socket.Change(ctx, commands[:n]...)
		commands = commands[n:]
	}
}

// ReloadInstalled is Reload for a program that has not rendered the file.
func (a *Adapter) ReloadInstalled(ctx context.Context, cause adapter.Cause) error {
	text, err := os.ReadFile(a.cfg.Files[0].Dest)
	if err != nil {
		return err
	}
	a.rendered = a.parse(text)
	return a.Reload(ctx, cause)
}
