package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

// This file closes the sessions to fenced addresses in old workers. These refuse "shutdown sessions
// server", so each session is closed by its ID, through the master.

const (
	sessionsPerLine = 100
	// silentPause is the time between two questions to a worker that fails, each of which can delay a pass.
	silentPause = 10 * queryTimeout
)

// oldServer is a server in an old worker. Its address identifies it, because slots are reused.
type oldServer struct {
	pid int
	plan.Endpoint
}

// oldSessions is what is known about the sessions of an oldServer.
type oldSessions struct {
	oldServer
	count       int
	err         error
	pausedUntil time.Time // no command is sent before this time
}

// needsRecount reports whether to ask the worker again: if it had sessions, or if the pause after
// an error has ended.
func (o oldSessions) needsRecount() bool {
	if o.err != nil {
		return time.Now().After(o.pausedUntil)
	}
	return o.count > 0
}

// fenced returns the addresses at which a backend must have no sessions.
func fenced(be config.Backend, pools adapter.Pools) []netip.AddrPort {
	if be.Mode == config.ModeHTTP {
		return nil
	}
	return pools.Services[be.Service].Fenced
}

// fencedEndpoints returns the fenced addresses of all backends, as of the last Render.
func (a *Adapter) fencedEndpoints() (list []plan.Endpoint) {
	for _, be := range a.cfg.HAProxy.Backends {
		for _, addr := range fenced(be, a.pools) {
			list = append(list, plan.Endpoint{Backend: be.Name, Addr: addr})
		}
	}
	return list
}

// readOldSessions updates a.old: the number of sessions that each old worker in pids has with each
// fenced address. An old worker gets no new clients, so a count of 0 is kept without asking again.
func (a *Adapter) readOldSessions(ctx context.Context, pids []int) {
	var next []oldSessions
	for _, endpoint := range a.fencedEndpoints() {
		for _, pid := range pids {
			o := oldSessions{oldServer: oldServer{pid, endpoint}}
			at := a.oldIndex(o.oldServer)
			if at >= 0 {
				o = a.old[at]
			}
			if at < 0 || o.needsRecount() {
				ids, err := a.sessionsOf(ctx, o.oldServer)
				o.count = len(ids)
				o.err = err
				if err != nil {
					o.pausedUntil = time.Now().Add(silentPause)
				}
			}
			next = append(next, o)
		}
	}
	a.old = next
}

// closedAddresses returns adapter.Actual.Closed, as of the last read.
func (a *Adapter) closedAddresses() map[string][]netip.AddrPort {
	if a.masterErr != nil {
		return nil
	}
	closed := map[string][]netip.AddrPort{}
	for service, set := range a.pools.Services {
		for _, addr := range set.Fenced {
			if !a.mayHaveSessions(service, addr) {
				closed[service] = append(closed[service], addr)
			}
		}
	}
	return closed
}

// mayHaveSessions reports whether a worker may still have sessions to a fenced address of a service.
func (a *Adapter) mayHaveSessions(service string, addr netip.AddrPort) bool {
	for _, be := range a.cfg.HAProxy.Backends {
		if be.Service != service || len(fenced(be, a.pools)) == 0 {
			continue
		}
		inCurrent := slices.ContainsFunc(a.described[be.Name], func(s adapter.ActualServer) bool {
			return netip.AddrPortFrom(s.Addr, s.Port) == addr && s.InFlight > 0
		})
		inOld := slices.ContainsFunc(a.old, func(o oldSessions) bool {
			return o.Backend == be.Name && o.Addr == addr && (o.count > 0 || o.err != nil)
		})
		if inCurrent || inOld {
			return true
		}
	}
	return false
}

func (a *Adapter) oldIndex(s oldServer) int {
	return slices.IndexFunc(a.old, func(o oldSessions) bool { return o.oldServer == s })
}

// sessionsOf returns the IDs of the sessions that an old worker has with a server. Sessions name
// their server, so it first looks up the names that the address has in that worker.
func (a *Adapter) sessionsOf(ctx context.Context, s oldServer) (ids []string, err error) {
	master := cli.NewMaster(a.cfg.Reload.Master, queryTimeout)
	reply, err := master.Do(ctx, cli.ShowState(s.Backend).InWorker(s.pid))
	if err != nil {
		return nil, err
	}
	servers, err := cli.ParseServersState(reply)
	if refused, ok := errors.AsType[*cli.RefusedError](err); ok && refused.Kind == cli.NoSuchBackend {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, srv := range servers {
		if srv.Addr == s.Addr {
			names = append(names, srv.Name)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}

	if reply, err = master.Do(ctx, cli.ShowSessions().InWorker(s.pid)); err != nil {
		return nil, err
	}
	sessions, err := cli.ParseSessions(reply)
	for _, name := range names {
		ids = append(ids, sessions[cli.Ref{Backend: s.Backend, Server: name}]...)
	}
	return ids, err
}

// planOldSessions adds commands that close the sessions that readOldSessions has found. While any
// remain, or cannot be counted, the plan reports that, and asks for another pass soon.
func (a *Adapter) planOldSessions(p *adapter.Plan, now time.Time) {
	endpoints := a.fencedEndpoints()
	if a.masterErr != nil && len(endpoints) > 0 {
		p.Remains = append(p.Remains, "old workers may have sessions that must be closed: "+a.masterErr.Error())
		p.Again = retryInterval
		return
	}

	for _, o := range a.old {
		allClosed := o.count == 0 && o.err == nil
		stillFenced := slices.Contains(endpoints, o.Endpoint)
		if allClosed || !stillFenced {
			continue
		}

		what := fmt.Sprintf("sessions of backend %s to %s in old worker %d", o.Backend, o.Addr, o.pid)
		if o.err != nil {
			what += ": " + o.err.Error()
		} else if now.After(o.pausedUntil) {
			p.Commands = append(p.Commands, adapter.Command{
				Verb:   string(plan.Kill),
				Pool:   o.Backend,
				Server: o.Addr.String(),
				Text:   "close the " + what,
				Detail: o.oldServer,
			})
		}
		p.Remains = append(p.Remains, what)
		p.Again = retryInterval
	}
}

// closeOldSessions closes the sessions that an old worker has with a server, and then starts a
// short pause for that server. It lists the sessions again, because an ID is a memory address that
// HAProxy reuses. It ignores the replies: the worker exits with its last session, and the next read
// shows the result.
func (a *Adapter) closeOldSessions(ctx context.Context, s oldServer) error {
	defer func() {
		if at := a.oldIndex(s); at >= 0 {
			a.old[at].pausedUntil = time.Now().Add(busyPause)
		}
	}()

	ids, err := a.sessionsOf(ctx, s)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(ids, sessionsPerLine) {
		var line []cli.Command
		for _, id := range batch {
			line = append(line, cli.ShutdownSession(id).InWorker(s.pid))
		}
		if _, err := cli.NewMaster(a.cfg.Reload.Master, queryTimeout).Do(ctx, line...); err != nil {
			return err
		}
	}
	return nil
}
