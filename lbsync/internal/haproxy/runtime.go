package haproxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

const (
	again = 500 * time.Millisecond // interval to try to delete servers again
	// calm is the time after which to try to delete a busy server again. Idle connections end
	// within 5 s.
	calm = 400 * time.Millisecond
	// provenFor is how long the checks of a server that was taken out count when it returns.
	provenFor = time.Minute
	// tries is the number of unknown failures of a step before a reload.
	tries = 2
	// mixedTries is the number of attempts while a replaced worker still answers.
	mixedTries = 50
	// perLine is the maximum number of backends in a request. Requesting all servers of HAProxy at
	// once costs it 200 ms if there are 10,000.
	perLine = 40
)

// reading is the state that Read returns for Plan.
type reading struct {
	servers  plan.Actual
	known    plan.Known
	defaults conf.Section
	at       time.Time
}

// learned is what replies have shown about the running process.
type learned struct {
	instance string
	version  cli.Version
	refused  map[string]bool // kept until the version changes
	closed   map[string]bool
	pinned   map[cli.Ref]bool
	busy     map[cli.Ref]time.Time
	failed   map[plan.Attempt]int
	added    map[cli.Ref]bool // not up since
	proven   map[plan.Endpoint]plan.Proof
}

// update resets the state if the process is a new one.
func (l *learned) update(info cli.Info) {
	if info.Instance == l.instance {
		return
	}
	refused := l.refused
	if refused == nil || l.version != info.Version {
		refused = map[string]bool{}
	}
	*l = learned{
		instance: info.Instance,
		version:  info.Version,
		refused:  refused,
		closed:   map[string]bool{},
		pinned:   map[cli.Ref]bool{},
		busy:     map[cli.Ref]time.Time{},
		failed:   map[plan.Attempt]int{},
		added:    map[cli.Ref]bool{},
		proven:   map[plan.Endpoint]plan.Proof{},
	}
}

// expire forgets proven servers that were out for too long, are up again, or have failed a check.
func (l *learned) expire(servers plan.Actual, now time.Time) {
	maps.DeleteFunc(l.proven, func(_ plan.Endpoint, p plan.Proof) bool { return now.Sub(p.Since) > provenFor })
	for backend := range servers {
		for _, s := range servers[backend] {
			if !s.InMaint() && (s.Up() || !s.NotFailing()) {
				delete(l.proven, plan.Endpoint{Backend: backend, Addr: s.Addr})
			}
		}
	}
}

// noteOutage lets all proven servers of a backend return without a probation.
func (l *learned) noteOutage(backend string) {
	for endpoint, p := range l.proven {
		if endpoint.Backend == backend {
			l.proven[endpoint] = plan.Proof{Since: p.Since, Outage: true}
		}
	}
}

// known returns a copy for a plan.
func (l *learned) known(now time.Time) plan.Known {
	k := plan.Known{
		Version: l.version,
		Refused: maps.Clone(l.refused),
		Closed:  maps.Clone(l.closed),
		Pinned:  maps.Clone(l.pinned),
		Busy:    map[cli.Ref]bool{},
		Failed:  map[plan.Attempt]bool{},
		Added:   maps.Clone(l.added),
		Proven:  maps.Clone(l.proven),
	}
	for ref, since := range l.busy {
		if now.Sub(since) < calm {
			k.Busy[ref] = true
		}
	}
	for attempt, n := range l.failed {
		if n >= tries {
			k.Failed[attempt] = true
		}
	}
	return k
}

// Read returns the servers from the Runtime API. Without it, it identifies the worker over the
// master socket.
func (a *Adapter) Read(ctx context.Context) (adapter.Actual, error) {
	out, err := a.read(ctx)
	if a.socket == nil {
		a.main.read()
		for _, be := range a.cfg.HAProxy.Backends {
			if a.sticky(be.Name) {
				out.Sticky = append(out.Sticky, be.Service)
			}
		}
	}
	if err == nil && a.cfg.Reload.Master != "" {
		var p cli.Processes
		p, a.masterErr = processes(ctx, a.cfg.Reload.Master)
		if a.masterErr == nil { // the master may be busy
			if a.Traits().Runtime {
				a.readOldSessions(ctx, p.Old)
			}
			out.OldWorkers = len(p.Old)
			if !slices.ContainsFunc(p.Old, foreign) {
				out.OldPIDs = p.Old
			}
		}
	}
	return out, err
}

func (a *Adapter) read(ctx context.Context) (adapter.Actual, error) {
	if a.socket == nil && a.cfg.Reload.Master == "" {
		return a.Adapter.Read(ctx)
	}
	if a.socket == nil {
		reply, err := cli.NewMaster(a.cfg.Reload.Master, askLimit).Do(ctx, cli.ShowWorkerInfo())
		if err != nil {
			return adapter.Actual{}, running(err)
		}
		info, err := cli.ParseInfo(reply)
		if errors.Is(err, cli.ErrFormat) { // the worker does not answer
			info = cli.Info{}
			err = nil
		}
		return adapter.Actual{Instance: info.Instance, Started: info.Started, Version: info.Version.Text}, err
	}
	info, servers, err := a.servers(ctx)
	if err != nil {
		return adapter.Actual{}, err
	}
	a.main.read()
	if info.Instance != a.learned.instance {
		a.bound = a.binds()
		a.resetManual(servers)
	}
	a.learned.update(info)
	maps.DeleteFunc(a.learned.added, func(ref cli.Ref, _ bool) bool { return servers[ref.Backend][ref.Server].Up() })
	a.learned.expire(servers, time.Now())
	known := a.learned.known(time.Now())
	return adapter.Actual{
		Unread:   a.unread(ctx, servers),
		Instance: info.Instance,
		Started:  info.Started,
		Version:  info.Version.Text,
		Servers:  a.describe(servers),
		Detail:   reading{servers, known, a.main.defaults, time.Now()},
	}, nil
}

// unread returns why HAProxy does not use the file; empty if it does, or if this is unknown.
func (a *Adapter) unread(ctx context.Context, servers plan.Actual) string {
	if !slices.ContainsFunc(a.cfg.HAProxy.Backends, func(b config.Backend) bool { return runtime(b) && servers[b.Name] == nil }) {
		return ""
	}
	replies, err := a.socket.Query(ctx, cli.ShowFiles())
	if err != nil {
		return ""
	}
	files := cli.ParseFiles(replies[0])
	dest := a.cfg.Files[0].Dest
	same := func(path string) bool { return filepath.Base(path) == filepath.Base(dest) } // the directory may differ in a container
	if len(files) == 0 || slices.ContainsFunc(files, same) {
		return ""
	}
	return fmt.Sprintf("haproxy reads %s, but not %s; add `-f %[2]s` to its command line and restart it", strings.Join(files, " and "), dest)
}

// errMixed means that two workers have answered.
var errMixed = errors.New("it was reloaded at the same time")

// servers returns the servers of all backends of the target, and their process. After a reload, the
// replaced worker may still accept connections for a moment. Then it asks again.
func (a *Adapter) servers(ctx context.Context) (cli.Info, plan.Actual, error) {
	for try := 1; ; try++ {
		info, servers, err := a.readServers(ctx)
		old := err == nil && info.Instance == a.replaced
		if (!old && !errors.Is(err, errMixed)) || try == mixedTries {
			return info, servers, err
		}
		if err := reload.Pause(ctx); err != nil {
			return info, nil, err
		}
	}
}

// readServers is one attempt of servers.
func (a *Adapter) readServers(ctx context.Context) (cli.Info, plan.Actual, error) {
	var names []string // also for backends that change by reloads: their health is used, too
	for _, be := range a.cfg.HAProxy.Backends {
		names = append(names, be.Name)
	}
	all := plan.Actual{}
	info, replies, err := a.ask(ctx, names, func(name string) []cli.Command {
		return []cli.Command{cli.ShowState(name), cli.ShowConn(name)}
	})
	if err != nil {
		return info, nil, err
	}
	ids := map[string]int{}
	var some []string // backends with servers
	for _, name := range names {
		backend, err := parseBackend(replies[name])
		if err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: backend %s: %w", a.cfg.HAProxy.Runtime.Socket, name, err)
		}
		if backend != nil {
			all[name] = backend
		}
		for _, s := range backend {
			ids[name] = s.BackendID
		}
		if len(backend) > 0 {
			some = append(some, name)
		}
	}
	if len(some) == 0 {
		return info, all, nil
	}
	same, replies, err := a.ask(ctx, some, func(name string) []cli.Command {
		return []cli.Command{cli.ShowStat(ids[name])}
	})
	if err != nil {
		return info, nil, err
	}
	if same.Instance != info.Instance {
		return info, nil, a.mixed()
	}
	for _, name := range some {
		if err := addStat(all[name], replies[name][0]); err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: backend %s: %w", a.cfg.HAProxy.Runtime.Socket, name, err)
		}
	}
	return info, all, nil
}

func (a *Adapter) mixed() error {
	return fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, errMixed)
}

// ask sends the commands for each name, several on a line, and verifies that the same process
// answers all of them.
func (a *Adapter) ask(ctx context.Context, names []string, commands func(string) []cli.Command) (cli.Info, map[string][]string, error) {
	var info cli.Info
	all := make(map[string][]string, len(names))
	for first := true; first || len(names) > 0; first = false {
		some := names[:min(perLine, len(names))]
		names = names[len(some):]
		line := []cli.Command{cli.ShowInfo()}
		for _, name := range some {
			line = append(line, commands(name)...)
		}
		replies, err := a.socket.Query(ctx, line...)
		if err != nil {
			return info, nil, running(err)
		}
		now, err := cli.ParseInfo(replies[0])
		if err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, err)
		}
		if !first && now.Instance != info.Instance {
			return info, nil, a.mixed()
		}
		info = now
		each := (len(replies) - 1) / max(1, len(some))
		for i, name := range some {
			all[name] = replies[1+i*each : 1+(i+1)*each]
		}
	}
	return info, all, nil
}

// parseBackend combines the states and connections of the servers of a backend. It returns nil if
// the backend does not exist.
func parseBackend(replies []string) (map[string]plan.Server, error) {
	states, err := cli.ParseServersState(replies[0])
	var refused *cli.RefusedError
	if errors.As(err, &refused) && refused.Kind == cli.NoSuchBackend {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	servers := make(map[string]plan.Server, len(states))
	for i, s := range states {
		servers[s.Name] = plan.Server{ServerState: s, Order: i}
	}
	conns, err := cli.ParseServersConn(replies[1])
	if err != nil {
		return nil, err
	}
	for _, c := range conns {
		if s, ok := servers[c.Ref.Server]; ok {
			s.Used = c.Used
			servers[c.Ref.Server] = s
		}
	}
	return servers, nil
}

// addStat adds statistics, and sessions that have no connection yet.
func addStat(servers map[string]plan.Server, reply string) error {
	stats, err := cli.ParseStat(reply)
	if err != nil {
		return err
	}
	for _, st := range stats {
		if s, ok := servers[st.Ref.Server]; ok {
			s.Used = max(s.Used, st.Sessions+st.Queued)
			s.Backup = st.Backup
			s.Cookie = st.Cookie
			s.Found = st.Check
			s.Since = st.Since
			s.Requests = st.Requests
			s.Open = st.Sessions
			s.Took = st.Took
			servers[st.Ref.Server] = s
		}
	}
	return nil
}

// describe returns the servers by the names of the members.
func (a *Adapter) describe(servers plan.Actual) []adapter.ActualServer {
	a.busy = map[cli.Ref]bool{}
	var out []adapter.ActualServer
	for _, be := range a.cfg.HAProxy.Backends {
		var members map[int]string
		if be.Servers == config.ServersSlots {
			members = a.slots.of(be.Name).members()
		}
		sticky := a.sticky(be.Name)
		for _, s := range servers[be.Name] {
			name := s.Name
			if members != nil {
				name = members[slotNumber(s.Name)]
				if s.Used > 0 {
					a.busy[cli.Ref{Backend: be.Name, Server: s.Name}] = true
				}
				if name == "" || (s.InMaint() && s.Used == 0) {
					continue // an unused slot
				}
			}
			sessions := s.Used
			if sticky {
				sessions = -1
			}
			out = append(out, adapter.ActualServer{
				Pool:     be.Name,
				Service:  be.Service,
				Name:     name,
				Addr:     s.Addr.Addr(),
				Port:     s.Addr.Port(),
				Weight:   s.Weight,
				Health:   health(s),
				Draining: s.Weight == 0 || s.ServerState.Draining(),
				Out:      s.InMaint(),
				Sessions: sessions,
				InFlight: s.Used,
				Found:    explain(s.Found),
				For:      s.Since,
				Failing:  health(s) == adapter.Down && failed(s.Found),
				Counters: counters(s, members != nil),
				Slow:     a.slow(be, s),
			})
		}
	}
	slices.SortFunc(out, func(a, b adapter.ActualServer) int {
		return strings.Compare(a.Pool+"\x00"+a.Name, b.Pool+"\x00"+b.Name)
	})
	return out
}

// slow reports whether a check that only connects has passed after more than connect_timeout.
func (a *Adapter) slow(be config.Backend, s plan.Server) bool {
	status := plan.CheckStatus(s.Found)
	return be.ConnectTimeout > 0 && (status == "L4OK" || status == "L6OK") &&
		s.Took > be.ConnectTimeout && s.Took > connectTimeout(be, a.pools.Services[be.Service])
}

// counters converts the statistics of a server. A retry on another server counts as a redispatch, and
// with retry-on also as a retry.
func counters(s plan.Server, slot bool) adapter.Counters {
	r := s.Requests
	if !r.HTTP {
		return adapter.Counters{}
	}
	return adapter.Counters{
		ID:         s.Name,
		Shared:     slot,
		Attempts:   r.Sessions - int64(s.Open),
		Retried:    max(r.Retries, r.Redispatches),
		Answered:   r.Responses,
		Failed:     r.Status5xx,
		Refused:    r.ConnectErrors,
		Faults:     r.ResponseErrors,
		Aborts:     r.Aborts,
		Open:       int64(s.Open),
		Assigned:   r.Sessions,
		Interim:    r.Informational,
		Abandoned:  r.ClientAborts,
		Unanswered: r.Sessions - int64(s.Open) - r.Responses - r.Informational - r.ConnectErrors - r.Retries - r.Redispatches,
	}
}

// explain adds why a server is down although its last check passed.
func explain(found string) string {
	switch status := plan.CheckStatus(found); {
	case strings.HasSuffix(status, "OK"):
		return found + ", waiting for more checks to pass (rise)"
	case status == "L7OKC":
		return found + ", so it gets no new clients (disable-on-404)"
	}
	return found
}

// failed reports whether the result of a check is a failure.
func failed(found string) bool {
	status := plan.CheckStatus(found)
	return slices.ContainsFunc([]string{"ERR", "TOUT", "CON", "RSP", "STS"}, func(end string) bool {
		return strings.HasSuffix(status, end)
	})
}

// sticky reports whether clients of the backend return to the server that they had before.
func (a *Adapter) sticky(backend string) bool {
	for _, s := range a.rendered.sections {
		if s.IsBackend(backend) {
			return sticky(s.Inherit(a.main.defaults))
		}
	}
	return false
}

func sticky(backend conf.Section) bool { return backend.Has("cookie") || backend.Has("stick") }

// Apply sends the commands, one line for each server. If HAProxy refuses a command for a known
// reason, the next plan avoids it, and there is no error.
func (a *Adapter) Apply(ctx context.Context, commands []adapter.Command, done func(adapter.Command, error)) error {
	for _, c := range commands {
		if old, ok := c.Detail.(oldServer); ok {
			done(c, a.closeOldSessions(ctx, old)) // a reload would not help, so the pass goes on
			continue
		}
		step, ok := c.Detail.(plan.Step)
		if !ok {
			return fmt.Errorf("command %q is not from a plan for haproxy", c.Text)
		}
		err := a.do(ctx, step)
		a.trackManual(step, err)
		done(c, err)
		if err != nil && !a.learn(step, err) {
			return err
		}
	}
	return nil
}

// do sends the commands of a step.
func (a *Adapter) do(ctx context.Context, step plan.Step) error {
	if err := a.socket.Change(ctx, step.Commands...); err != nil {
		return running(err)
	}
	l := &a.learned
	delete(l.failed, step.Attempt)
	switch step.Kind {
	case plan.Add:
		l.added[step.Ref] = true
	case plan.Park:
		if step.Healthy.IsValid() {
			l.proven[plan.Endpoint{Backend: step.Backend, Addr: step.Healthy}] = plan.Proof{Since: time.Now()}
		}
	case plan.Kill:
		l.busy[step.Ref] = time.Now()
	case plan.Delete:
		delete(l.busy, step.Ref)
	}
	if step.Outage {
		l.noteOutage(step.Backend)
	}
	return nil
}

// learn records why a step failed. It returns false if the reason is unknown.
func (a *Adapter) learn(step plan.Step, err error) bool {
	l := &a.learned
	var refused *cli.RefusedError
	if !errors.As(err, &refused) {
		return false // it is unknown whether the command was executed
	}
	switch refused.Kind {
	case cli.Busy:
		l.busy[step.Ref] = time.Now()
	case cli.Referenced:
		l.pinned[step.Ref] = true
	case cli.StaticBackend:
		l.closed[step.Backend] = true
	case cli.StaticWeight:
		l.failed[step.Attempt] = tries
	case cli.KeywordRefused:
		l.refused[refused.Keyword()] = true
	case cli.NoSuchServer, cli.NoSuchBackend, cli.Exists:
		// Another program changed the server. The next read shows its state.
	default:
		l.failed[step.Attempt]++
		return false
	}
	return true
}
