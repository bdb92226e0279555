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
	retryInterval = 500 * time.Millisecond // interval to try to delete servers again
	// busyPause is the time after which to try to delete a busy server again. Idle connections end
	// within 5 s.
	busyPause = 400 * time.Millisecond
	// provenFor is how long the checks of a server that was taken out count when it returns.
	provenFor = time.Minute
	// maxStepFailures is the number of unknown failures of a step before a reload.
	maxStepFailures = 2
	// mixedTries is the number of attempts while a replaced worker still answers.
	mixedTries = 50
	// backendsPerLine is the maximum number of backends in a request. Requesting all servers of
	// HAProxy at once costs it 200 ms if there are 10,000.
	backendsPerLine = 40
)

// reading is the state that Read returns for Plan.
type reading struct {
	servers  plan.Actual
	known    plan.Known
	defaults conf.Section
	at       time.Time
}

// learned is what earlier replies have shown about the running process. It keeps the next plan from
// repeating commands that HAProxy refuses.
type learned struct {
	instance string
	version  cli.Version
	refused  map[string]bool              // options refused for added servers; kept until the version changes
	closed   map[string]bool              // backends whose balance algorithm accepts no new servers
	pinned   map[cli.Ref]bool             // servers that cannot be deleted: the configuration refers to them
	busy     map[cli.Ref]time.Time        // when a server that should be deleted last had connections
	failed   map[plan.Attempt]int         // number of failures of each step
	added    map[cli.Ref]bool             // servers that were added at runtime, and have not been up since
	proven   map[plan.Endpoint]plan.Proof // servers that were healthy when they were taken out
}

// update forgets what was learned if the process is a new one. The refused options stay if it has
// the same version of HAProxy.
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

// known returns a copy of what was learned, for package plan. A server counts as busy only for a
// short time, and a step as failed only after several failures.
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
		if now.Sub(since) < busyPause {
			k.Busy[ref] = true
		}
	}
	for attempt, n := range l.failed {
		if n >= maxStepFailures {
			k.Failed[attempt] = true
		}
	}
	return k
}

// Read returns the state of the running HAProxy. With the Runtime API, that includes its servers.
// Without it, Read reports which services have sticky clients. With a master socket, it also
// reports the old workers.
func (a *Adapter) Read(ctx context.Context) (adapter.Actual, error) {
	out, err := a.readWorker(ctx)
	if a.socket == nil {
		a.main.read()
		for _, be := range a.cfg.HAProxy.Backends {
			if a.sticky(be.Name) {
				out.Sticky = append(out.Sticky, be.Service)
			}
		}
	}
	if err != nil || a.cfg.Reload.Master == "" {
		return out, err
	}

	var procs cli.Processes
	procs, a.masterErr = processes(ctx, a.cfg.Reload.Master)
	if a.masterErr == nil { // an error does not fail the read, because the master may be busy
		if a.Traits().Runtime {
			a.readOldSessions(ctx, procs.Old)
		}
		out.OldWorkers = len(procs.Old)
		if !slices.ContainsFunc(procs.Old, isForeignPID) { // the IDs of a container mean nothing here
			out.OldPIDs = procs.Old
		}
	}
	return out, nil
}

// readWorker identifies the current worker by the best available means: the Runtime API, the master
// socket, or the pid file. Only the Runtime API also reports the servers.
func (a *Adapter) readWorker(ctx context.Context) (adapter.Actual, error) {
	switch {
	case a.socket != nil:
		return a.readFromRuntimeAPI(ctx)
	case a.cfg.Reload.Master != "":
		return a.readFromMaster(ctx)
	}
	return a.Adapter.Read(ctx)
}

// readFromMaster identifies the current worker over the master socket.
func (a *Adapter) readFromMaster(ctx context.Context) (adapter.Actual, error) {
	reply, err := cli.NewMaster(a.cfg.Reload.Master, queryTimeout).Do(ctx, cli.ShowWorkerInfo())
	if err != nil {
		return adapter.Actual{}, wrapNotRunning(err)
	}
	info, err := cli.ParseInfo(reply)
	if errors.Is(err, cli.ErrFormat) { // the worker does not answer
		info = cli.Info{}
		err = nil
	}
	return adapter.Actual{Instance: info.Instance, Started: info.Started, Version: info.Version.Text}, err
}

// readFromRuntimeAPI returns the current worker with its servers, and updates a.learned.
func (a *Adapter) readFromRuntimeAPI(ctx context.Context) (adapter.Actual, error) {
	info, servers, err := a.servers(ctx)
	if err != nil {
		return adapter.Actual{}, err
	}

	// Bring what is known about the process up to date. A new process starts afresh.
	a.main.read()
	if info.Instance != a.learned.instance {
		a.bound = a.binds()
		a.resetManual(servers)
	}
	a.learned.update(info)
	// A server that was added at runtime is tracked only until it is up for the first time.
	maps.DeleteFunc(a.learned.added, func(ref cli.Ref, _ bool) bool { return servers[ref.Backend][ref.Server].Up() })
	a.learned.expire(servers, time.Now())

	known := a.learned.known(time.Now())
	return adapter.Actual{
		Unread:   a.whyUnread(ctx, servers),
		Instance: info.Instance,
		Started:  info.Started,
		Version:  info.Version.Text,
		Servers:  a.describe(servers),
		Detail:   reading{servers, known, a.main.defaults, time.Now()},
	}, nil
}

// whyUnread returns why HAProxy does not use the file; empty if it does, or if this is unknown.
func (a *Adapter) whyUnread(ctx context.Context, servers plan.Actual) string {
	missing := func(b config.Backend) bool { return changesAtRuntime(b) && servers[b.Name] == nil }
	if !slices.ContainsFunc(a.cfg.HAProxy.Backends, missing) {
		return ""
	}

	replies, err := a.socket.Query(ctx, cli.ShowFiles())
	if err != nil {
		return ""
	}
	files := cli.ParseFiles(replies[0])
	dest := a.cfg.Files[0].Dest
	// Compare only the names, because the directory may differ in a container.
	same := func(path string) bool { return filepath.Base(path) == filepath.Base(dest) }
	if len(files) == 0 || slices.ContainsFunc(files, same) {
		return ""
	}
	return fmt.Sprintf("haproxy reads %s, but not %s; add `-f %[2]s` to its command line and restart it",
		strings.Join(files, " and "), dest)
}

// errMixed means that two workers have answered.
var errMixed = errors.New("it was reloaded at the same time")

// servers returns the servers of all backends of the target, and their process. After a reload, the
// replaced worker may still accept connections for a moment. Then it asks again.
func (a *Adapter) servers(ctx context.Context) (cli.Info, plan.Actual, error) {
	for try := 1; ; try++ {
		info, servers, err := a.readServers(ctx)
		fromOldWorker := err == nil && info.Instance == a.replacedWorker
		retry := fromOldWorker || errors.Is(err, errMixed)
		if !retry || try == mixedTries {
			return info, servers, err
		}
		if err := reload.Pause(ctx); err != nil {
			return info, nil, err
		}
	}
}

// readServers makes one attempt to read the servers of all backends: first their states and
// connections, and then their statistics. It fails with errMixed if different workers answer.
func (a *Adapter) readServers(ctx context.Context) (cli.Info, plan.Actual, error) {
	// Include the backends whose servers change only by reloads, because their health is needed, too.
	var names []string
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

	backendIDs := map[string]int{}
	var withServers []string
	for _, name := range names {
		backend, err := parseBackend(replies[name])
		if err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: backend %s: %w", a.cfg.HAProxy.Runtime.Socket, name, err)
		}
		if backend != nil {
			all[name] = backend
		}
		for _, s := range backend {
			backendIDs[name] = s.BackendID // the same for all its servers
		}
		if len(backend) > 0 {
			withServers = append(withServers, name)
		}
	}
	if len(withServers) == 0 {
		return info, all, nil
	}

	// Statistics are requested by the numbers of the backends, which only the first replies have.
	statInfo, stats, err := a.ask(ctx, withServers, func(name string) []cli.Command {
		return []cli.Command{cli.ShowStat(backendIDs[name])}
	})
	if err != nil {
		return info, nil, err
	}
	if statInfo.Instance != info.Instance {
		return info, nil, a.mixed()
	}
	for _, name := range withServers {
		if err := addStat(all[name], stats[name][0]); err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: backend %s: %w", a.cfg.HAProxy.Runtime.Socket, name, err)
		}
	}
	return info, all, nil
}

func (a *Adapter) mixed() error {
	return fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, errMixed)
}

// ask sends the commands for each named backend, and returns the process and the replies by
// backend. It sends several backends on a line, and at least one line. Each line begins with "show
// info", to verify that the same process answers all of them.
func (a *Adapter) ask(ctx context.Context, names []string, commands func(string) []cli.Command) (cli.Info, map[string][]string, error) {
	batches := slices.Collect(slices.Chunk(names, backendsPerLine))
	if len(batches) == 0 {
		batches = [][]string{nil} // send only "show info"
	}

	var info cli.Info
	all := make(map[string][]string, len(names))
	for n, batch := range batches {
		line := []cli.Command{cli.ShowInfo()}
		for _, name := range batch {
			line = append(line, commands(name)...)
		}
		replies, err := a.socket.Query(ctx, line...)
		if err != nil {
			return info, nil, wrapNotRunning(err)
		}

		answering, err := cli.ParseInfo(replies[0])
		if err != nil {
			return info, nil, fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, err)
		}
		if n > 0 && answering.Instance != info.Instance {
			return info, nil, a.mixed()
		}
		info = answering

		// After the reply to "show info", each backend has the same number of replies.
		perBackend := (len(replies) - 1) / max(1, len(batch))
		for i, name := range batch {
			all[name] = replies[1+i*perBackend : 1+(i+1)*perBackend]
		}
	}
	return info, all, nil
}

// parseBackend combines the replies to "show servers state" and "show servers conn", in this order,
// into the servers of a backend. It returns nil if the backend does not exist.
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

// describe converts the servers of HAProxy to the form that all adapters report, sorted by backend
// and name. A slot gets the name of its member, and unused slots are left out. It also records the
// slots with sessions in a.busy, so that no other member gets them.
func (a *Adapter) describe(servers plan.Actual) []adapter.ActualServer {
	a.busy = map[cli.Ref]bool{}
	var out []adapter.ActualServer
	for _, be := range a.cfg.HAProxy.Backends {
		usesSlots := be.Servers == config.ServersSlots
		var members map[int]string
		if usesSlots {
			members = a.slots.of(be.Name).members()
		}
		sticky := a.sticky(be.Name)
		for _, s := range servers[be.Name] {
			name := s.Name
			if usesSlots {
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
				sessions = -1 // unknown: sticky clients may return to a server without sessions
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
				Found:    explainCheck(s.Found),
				For:      s.Since,
				Failing:  health(s) == adapter.Down && checkFailed(s.Found),
				Counters: counters(s, usesSlots),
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
	onlyConnected := status == "L4OK" || status == "L6OK"
	if !onlyConnected || be.ConnectTimeout <= 0 || s.Took <= be.ConnectTimeout {
		return false
	}
	// With TLS or servers of another site, the timeout in the file can be above the configured one.
	return s.Took > connectTimeout(be, a.pools.Services[be.Service])
}

// counters converts the statistics of an HTTP server. HAProxy counts a retry on another server as a
// redispatch, and with retry-on also as a retry, so Retried is the larger count and not the sum. If
// the server is a slot, its counters include the members that had the slot before.
func counters(s plan.Server, isSlot bool) adapter.Counters {
	r := s.Requests
	if !r.HTTP {
		return adapter.Counters{}
	}
	return adapter.Counters{
		ID:        s.Name,
		Shared:    isSlot,
		Attempts:  r.Sessions - int64(s.Open),
		Retried:   max(r.Retries, r.Redispatches),
		Answered:  r.Responses,
		Failed:    r.Status5xx,
		Refused:   r.ConnectErrors,
		Faults:    r.ResponseErrors,
		Aborts:    r.Aborts,
		Open:      int64(s.Open),
		Assigned:  r.Sessions,
		Interim:   r.Informational,
		Abandoned: r.ClientAborts,
		Unanswered: r.Sessions - int64(s.Open) - r.Responses - r.Informational -
			r.ConnectErrors - r.Retries - r.Redispatches,
	}
}

// explainCheck adds why a server is down although its last check passed.
func explainCheck(found string) string {
	switch status := plan.CheckStatus(found); {
	case strings.HasSuffix(status, "OK"):
		return found + ", waiting for more checks to pass (rise)"
	case status == "L7OKC":
		return found + ", so it gets no new clients (disable-on-404)"
	}
	return found
}

// checkFailed reports whether the result of a check is a failure.
func checkFailed(found string) bool {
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
		// Closing sessions in an old worker is no plan.Step. Its failure is only reported to done:
		// returning it could cause a reload, which would not close them either.
		if old, ok := c.Detail.(oldServer); ok {
			done(c, a.closeOldSessions(ctx, old))
			continue
		}

		step, ok := c.Detail.(plan.Step)
		if !ok {
			return fmt.Errorf("command %q is not from a plan for haproxy", c.Text)
		}
		err := a.applyStep(ctx, step)
		a.trackManual(step, err)
		done(c, err)
		if err == nil {
			continue
		}
		if knownReason := a.learn(step, err); !knownReason {
			return err
		}
	}
	return nil
}

// applyStep sends the commands of a step. After a success, it records the effects that later plans
// must know.
func (a *Adapter) applyStep(ctx context.Context, step plan.Step) error {
	if err := a.socket.Change(ctx, step.Commands...); err != nil {
		return wrapNotRunning(err)
	}

	l := &a.learned
	delete(l.failed, step.Attempt)
	switch step.Kind {
	case plan.Add:
		l.added[step.Ref] = true
	case plan.Park:
		// The server was put into maintenance. If it was healthy, step.Healthy has its address.
		// Remember that, so that it gets traffic at once after an outage of the backend.
		if step.Healthy.IsValid() {
			l.proven[plan.Endpoint{Backend: step.Backend, Addr: step.Healthy}] = plan.Proof{Since: time.Now()}
		}
	case plan.Kill: // its sessions were closed; wait a moment before it is deleted
		l.busy[step.Ref] = time.Now()
	case plan.Delete:
		delete(l.busy, step.Ref)
	}
	if step.Outage { // no server of the backend keeps its traffic throughout the plan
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
		l.failed[step.Attempt] = maxStepFailures // a retry cannot succeed, so reload at once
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
