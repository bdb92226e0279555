package twemproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// Adapter implements adapter.Adapter.
type Adapter struct {
	*generic.Adapter
	cfg    config.Target
	stats  string // host:port of the statistics; empty if not configured
	memory adapter.Memory
	names  ringNames
}

// New returns the adapter of a twemproxy target. It reads only the template and the memory.
func New(cfg config.Target, memory adapter.Memory) (*Adapter, error) {
	a := &Adapter{cfg: cfg, stats: cfg.Twemproxy.Stats, memory: memory}
	builtin := func(pools adapter.Pools) []byte { return renderPools(cfg.Twemproxy.Pools, pools, a.names) }
	var err error
	if a.Adapter, err = generic.New(cfg, builtin); err != nil {
		return nil, err
	}
	if err := a.Recall(); err != nil {
		return nil, fmt.Errorf("target %s: names on the ring: %w", cfg.ID(), err)
	}
	return a, nil
}

// Recall reads the saved names of adopted servers.
func (a *Adapter) Recall() error {
	a.names = ringNames{}
	_, err := a.memory.Load(&a.names)
	return err
}

// Traits returns that a restart cuts all connections.
func (a *Adapter) Traits() adapter.Traits {
	t := a.Adapter.Traits()
	t.Disruptive = "cuts all client connections"
	return t
}

// lookupTimeout limits the resolution of all host names in an adopted file.
const lookupTimeout = 2 * time.Second

// Adopt takes over the server names from a file that another program has written. twemproxy assigns
// keys to servers by these names, so new names would move the keys.
func (a *Adapter) Adopt(ctx context.Context, files [][]byte, pools adapter.Pools) {
	old, err := Parse(files[0])
	if err != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	lookup := func(host string) []string {
		if _, err := netip.ParseAddr(host); err == nil {
			return nil
		}
		addrs, _ := net.DefaultResolver.LookupHost(ctx, host) // a name without address is not a member
		return addrs
	}

	for _, p := range a.cfg.Twemproxy.Pools {
		for _, o := range old.Pools {
			if o.Name == p.Name {
				a.names.adopt(p, pools.Services[p.Service].Servers, o, lookup)
			}
		}
	}
}

// Replace returns an error if pools or settings of an adopted file would be lost, or if keys would
// move to other servers.
func (a *Adapter) Replace(files, rendered [][]byte) error {
	if err := checkNothingLost(files[0], rendered[0]); err != nil {
		return fmt.Errorf("%s is not replaced: %w", a.cfg.Files[0].Dest, err)
	}

	old, _ := Parse(files[0]) // an invalid file has no working pools
	next, err := Parse(rendered[0])
	if err != nil {
		return err
	}
	for _, o := range old.Pools {
		i := slices.IndexFunc(next.Pools, func(n Pool) bool { return n.Name == o.Name || n.Listen == o.Listen })
		if i < 0 {
			continue // missing pools were checked above
		}
		replacement := next.Pools[i]
		if a.mayMoveKeys(replacement.Name) {
			continue
		}
		if share := movedShare(o, replacement); share > 0 {
			return fmt.Errorf("pool %q: about %.0f %% of the keys would move to other servers, because %s; "+
				"fix this, or set move_keys = true in the pool to accept it",
				o.Name, max(100*share, 1), moveReasons(o, replacement))
		}
	}
	return nil
}

// mayMoveKeys reports whether the configuration sets move_keys for a pool.
func (a *Adapter) mayMoveKeys(pool string) bool {
	for _, p := range a.cfg.Twemproxy.Pools {
		if p.Name == pool {
			return p.MoveKeys
		}
	}
	return false
}

// CheckInstalled saves the names of adopted servers, and runs the configured check.
func (a *Adapter) CheckInstalled(ctx context.Context, cause adapter.Cause) error {
	if len(a.names.Pools) > 0 {
		if err := a.memory.Save(a.names); err != nil {
			return err
		}
	}
	return a.Adapter.CheckInstalled(ctx, cause)
}

// Check checks names, addresses and duplicates, and that new listen addresses are free, because
// nutcracker exits otherwise. Then it runs the configured check, or "nutcracker -t".
func (a *Adapter) Check(ctx context.Context, paths []string, cause adapter.Cause) error {
	text, err := os.ReadFile(paths[0])
	if err != nil {
		return err
	}
	next, err := Parse(text)
	if err != nil {
		return err
	}
	if err := a.checkListenFree(ctx, next); err != nil {
		return err
	}

	if a.cfg.Files[0].Check != nil {
		return a.Adapter.Check(ctx, paths, cause)
	}
	err = a.Run(ctx, 0, []string{"nutcracker", "-t", "-c", config.CandidateArg}, paths[0], cause)
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("%w; nutcracker gives no reason: check hash, hash_tag, listen and settings of each pool", err)
	}
	return err
}

// checkListenFree returns an error if another program uses a new listen address.
func (a *Adapter) checkListenFree(ctx context.Context, next File) error {
	if len(a.cfg.Reload.Command) == 0 {
		return nil // nutcracker may run on another host
	}
	now, _ := a.installed()
	for _, p := range next.Pools {
		if p.Network != "tcp" || slices.ContainsFunc(now.Pools, func(o Pool) bool { return o.Listen == p.Listen }) {
			continue
		}
		l, err := (&net.ListenConfig{}).Listen(ctx, p.Network, p.Listen)
		if err == nil {
			err = l.Close()
		}
		// Other errors may only concern this process, such as missing privileges.
		if errors.Is(err, errno.AddrInUse) && !a.serves(ctx, p.Name) {
			return fmt.Errorf("pool %q cannot listen on %s: another program uses this address", p.Name, p.Listen)
		}
	}
	return nil
}

// serves reports whether the running nutcracker has the pool, and so probably uses the address.
func (a *Adapter) serves(ctx context.Context, pool string) bool {
	if a.stats == "" {
		return false
	}
	s, err := ReadStats(ctx, a.stats)
	return err == nil && s.Pools[pool] != nil
}

// installed reads the installed file.
func (a *Adapter) installed() (File, error) {
	text, err := os.ReadFile(a.cfg.Files[0].Dest)
	if err != nil {
		return File{}, err
	}
	return Parse(text)
}

// Read identifies the running nutcracker by its start time, if the statistics are configured.
func (a *Adapter) Read(ctx context.Context) (adapter.Actual, error) {
	if a.stats == "" {
		return adapter.Actual{Exposed: a.exposed()}, a.checkAccepting(ctx)
	}
	s, err := a.runningStats(ctx)
	if err != nil {
		return adapter.Actual{}, err
	}
	return adapter.Actual{Instance: s.instance(), Version: s.Version, Exposed: a.exposed()}, nil
}

// runningStats reads the statistics. The error wraps reload.ErrNotRunning if nutcracker does not
// run.
func (a *Adapter) runningStats(ctx context.Context) (Stats, error) {
	s, err := ReadStats(ctx, a.stats)
	if errors.Is(err, errno.ConnRefused) {
		if addr := a.acceptingAddr(ctx); addr != "" {
			return Stats{}, fmt.Errorf("nutcracker accepts clients on %s, but has no statistics on %s; "+
				"fix stats in the restart block, or nutcracker's flags -a and -s", addr, a.stats)
		}
		return Stats{}, fmt.Errorf("%w: nothing answers at %s", reload.ErrNotRunning, a.stats)
	}
	if err != nil {
		return Stats{}, fmt.Errorf("statistics at %s: %w", a.stats, err)
	}
	return s, nil
}

// checkAccepting returns reload.ErrNotRunning if no pool accepts clients. It is used without
// statistics.
func (a *Adapter) checkAccepting(ctx context.Context) error {
	f, _ := a.installed()
	if len(f.Pools) == 0 || len(a.cfg.Reload.Command) == 0 || a.acceptingAddr(ctx) != "" {
		return nil
	}
	return fmt.Errorf("%w: nothing accepts clients at %s", reload.ErrNotRunning, f.Pools[0].Listen)
}

// acceptingAddr returns the first listen address of the installed file that accepts connections;
// empty if there is none.
func (a *Adapter) acceptingAddr(ctx context.Context) string {
	f, _ := a.installed()
	for _, p := range f.Pools {
		if dial(ctx, p.Network, p.Listen) == nil {
			return p.Listen
		}
	}
	return ""
}

func dial(ctx context.Context, network, addr string) error {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Reload starts or restarts nutcracker. It waits until a new process has exactly the servers of
// the file, and each pool accepts clients. If the statistics are not available, it fails before
// the restart.
// A reboot of a cache causes no restart. DrainEnd in lbsync/internal/instance/instance.go decides
// that, and lbsync/internal/reconcile/twemproxy_reboot_test.go tests it.
func (a *Adapter) Reload(ctx context.Context, cause adapter.Cause) error {
	r := a.cfg.Reload
	want, err := a.installed()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	before, err := a.currentInstance(ctx)
	if err != nil && !errors.Is(err, reload.ErrNotRunning) {
		return err
	}
	if _, err := command.Run(ctx, r.Timeout, r.Command, a.Environment(0, cause)...); err != nil {
		return err
	}

	// Poll until the restart is verified. A problem after the deadline may only be the timeout
	// itself, so report the last one before it.
	var lastProblem error
	for {
		problem := a.verifyRestart(ctx, want, before)
		if problem == nil {
			return nil
		}
		if deadline, _ := ctx.Deadline(); lastProblem == nil || time.Now().Before(deadline) {
			lastProblem = problem
		}
		if reload.Pause(ctx) != nil {
			return fmt.Errorf("%s succeeded, but after %v: %w", r.Command[0], r.Timeout, lastProblem)
		}
	}
}

// currentInstance returns the Instance of the running nutcracker. If nutcracker has just started,
// it waits up to a second, so that a new process gets another Instance.
func (a *Adapter) currentInstance(ctx context.Context) (string, error) {
	if a.stats == "" {
		return "", nil
	}
	for {
		s, err := a.runningStats(ctx)
		if err != nil {
			return "", err
		}
		if s.Uptime > 0 {
			return s.instance(), nil
		}
		if err := reload.Pause(ctx); err != nil {
			return "", err
		}
	}
}

// verifyRestart returns nil if the restart is verified, and otherwise why it is not. before
// identifies the process that ran before the restart.
func (a *Adapter) verifyRestart(ctx context.Context, want File, before string) error {
	if a.stats != "" {
		s, err := ReadStats(ctx, a.stats)
		if err != nil {
			return fmt.Errorf("cannot read its statistics: %w", err)
		}
		if s.instance() == before {
			return fmt.Errorf("nutcracker was not restarted (still %s)", before)
		}
		if why := s.differs(want); why != "" {
			return errors.New(why)
		}
	}
	for _, p := range want.Pools {
		if err := dial(ctx, p.Network, p.Listen); err != nil {
			return fmt.Errorf("pool %q does not accept clients: %w", p.Name, err)
		}
	}
	return nil
}

// Lint warns about distributions that move many keys, DNS names, a readable password, and public statistics.
func (a *Adapter) Lint() []string {
	var advice []string
	if text := a.exposed(); text != "" {
		advice = append(advice, "it "+text+`; set mode = "0640" and group = "nutcracker" in the file block, `+
			`and give both to an existing file`)
	}
	for _, p := range a.cfg.Twemproxy.Pools {
		if p.Distribution != "ketama" && !a.Templated() {
			advice = append(advice, fmt.Sprintf("pool %q: distribution %s moves nearly all keys "+
				"when a server is added or removed; ketama moves only the keys of that server",
				p.Name, p.Distribution))
		}
		if p.Address == config.AddressDNS {
			advice = append(advice, fmt.Sprintf(`pool %q: with address = "dns", nutcracker stops serving all pools `+
				`if it must reconnect while the agent's DNS does not answer; `+
				`use "ip" unless addresses change often`, p.Name))
		}
	}

	host, port, err := net.SplitHostPort(a.stats)
	if err != nil { // the statistics are not configured
		if len(a.cfg.Reload.Command) > 0 {
			advice = append(advice, "set stats in the restart block, to verify what nutcracker has loaded")
		}
		return advice
	}
	if isPublic(host, port) {
		advice = append(advice, fmt.Sprintf("the statistics of nutcracker on port %s are open to the network; "+
			"start it with %s", port, "-a 127.0.0.1 -s "+port))
	}
	return advice
}

// isPublic reports whether the statistics at this address are also reachable from the network.
func isPublic(host, port string) bool {
	ip, err := netip.ParseAddr(host)
	loopback := host == "localhost" || (err == nil && ip.IsLoopback())
	if !loopback {
		return true
	}

	// Another loopback address answers only if nutcracker listens on all addresses.
	const otherLoopback = "127.7.7.7"
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	return host != otherLoopback && dial(ctx, "tcp", net.JoinHostPort(otherLoopback, port)) == nil
}

var (
	_ adapter.Adapter = (*Adapter)(nil)
	_ adapter.Adopter = (*Adapter)(nil)
)
