package gossip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/gossip/transport"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/x/suggest"
)

// JoinError lists, in order, the addresses that could not be joined and why.
type JoinError struct{ Failures []error }

func (e *JoinError) Error() string {
	texts := make([]string, len(e.Failures))
	for i, err := range e.Failures {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

// Unwrap returns the single failures.
func (e *JoinError) Unwrap() []error { return e.Failures }

// Join exchanges state with every address: host, host:port or nodename/host:port. It returns how
// many were reached, with a *JoinError if none was. With ignoreOld, user events from before the
// join are not delivered. When ctx ends Join returns at once; an exchange under way may still
// succeed behind it.
func (g *Gossip) Join(ctx context.Context, addrs []string, ignoreOld bool) (int, error) {
	return g.JoinIf(ctx, addrs, ignoreOld, nil)
}

// Check can prevent the join of one resolved address with an error.
type Check func(addr string) error

// JoinIf is Join with a check of each address, which may be nil.
func (g *Gossip) JoinIf(ctx context.Context, addrs []string, ignoreOld bool, check Check) (int, error) {
	return g.join(ctx, addrs, ignoreOld, func() error { return nil }, check)
}

// join calls verify, and joins the addresses unless it returns an error. The work runs in a
// goroutine, because memberlist takes no context and the caller must be able to stop waiting.
func (g *Gossip) join(
	ctx context.Context, addrs []string, ignoreOld bool, verify func() error, check Check,
) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)

	started := g.spawn(func() {
		// Joins that ignore old events run one at a time (Serf reference 2.4).
		// Other joins do not disturb each other, and may well take half a minute.
		if ignoreOld {
			g.joining <- struct{}{} // a channel as the lock: a mutex would stop the virtual time of tests
			defer func() { <-g.joining }()
		}
		if ctx.Err() != nil {
			done <- result{0, ctx.Err()}
			return
		}
		if err := verify(); err != nil {
			done <- result{0, err}
			return
		}

		if ignoreOld {
			g.ignoreOld.Add(1)
			defer g.ignoreOld.Add(-1)
		}
		n, err := g.joinEach(ctx, addrs, check)
		if n > 0 { // notify the reader of Joined
			select {
			case g.joined <- struct{}{}:
			default:
			}
		}
		done <- result{n, g.joinError(err)}
	})
	if !started {
		return 0, fmt.Errorf("join: %w", ErrStopped)
	}

	select {
	case r := <-done:
		return r.n, r.err
	case <-ctx.Done():
		return 0, fmt.Errorf("join: %w", ctx.Err())
	case <-g.running.Done():
		return 0, fmt.Errorf("join: %w", ErrStopped)
	}
}

// An address may be silent for joinStagger before the next one is tried, too. With many addresses
// the wait is shorter, down to minStagger, so that all are tried within joinSpread.
const (
	joinStagger = 100 * time.Millisecond
	minStagger  = 5 * time.Millisecond
	joinSpread  = time.Second
)

// staggered calls try for 0 to n-1, each in a goroutine. It starts the next call when the last one
// has ended, or after a short wait. It returns the sum of the results, and the errors only if that
// sum is 0.
func staggered(n int, try func(i int) (int, error)) (int, error) {
	var running sync.WaitGroup
	counts := make([]int, n)
	failures := make([]error, n)
	for i := range n {
		done := make(chan struct{})
		running.Go(func() {
			defer close(done)
			counts[i], failures[i] = try(i)
		})

		stagger := min(joinStagger, max(minStagger, joinSpread/time.Duration(n)))
		select {
		case <-done:
		case <-time.After(stagger):
		}
	}

	running.Wait()
	sum := 0
	for _, count := range counts {
		sum += count
	}
	if sum > 0 {
		return sum, nil
	}
	return 0, multierror.Append(nil, failures...).ErrorOrNil()
}

// joinEach joins all addresses with staggered starts. memberlist's own Join would wait ten seconds
// for each silent address in turn.
func (g *Gossip) joinEach(ctx context.Context, addrs []string, check Check) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.filter.Alive(), cancel)()
	return staggered(len(addrs), func(i int) (int, error) { return g.joinOne(ctx, addrs[i], check) })
}

// joinOne resolves one address as the user has given it, and joins the resulting addresses as they
// arrive. It returns how many it has reached, and the errors only if there was none.
func (g *Gossip) joinOne(ctx context.Context, given string, check Check) (int, error) {
	// A list (srv= or exec=) may name the whole cluster. So after its first answer, the addresses
	// of known members are skipped. members is nil until then.
	var members atomic.Pointer[map[string]bool]
	try := func(addr string, list bool) (int, error) {
		if known := members.Load(); known != nil && (*known)[addr] {
			return 0, nil
		}
		n, err := g.joinResolved(addr, check)
		if n > 0 && list {
			members.Store(new(g.peerList.addrs()))
		}
		if g.cfg.Tried != nil {
			g.cfg.Tried(given, addr, g.joinError(err))
		}
		return n, err
	}

	// Each batch of addresses is joined in its own goroutine, while the lookup continues.
	var (
		running  sync.WaitGroup
		mu       sync.Mutex
		sum      int
		failures []error
	)
	found := func(addrs []string, list bool) {
		running.Go(func() {
			n, err := staggered(len(addrs), func(i int) (int, error) { return try(addrs[i], list) })
			mu.Lock()
			defer mu.Unlock()
			sum += n
			failures = append(failures, err)
		})
	}

	var resolveErr error
	if g.cfg.Resolve != nil {
		resolveErr = g.cfg.Resolve(ctx, given, found)
	} else {
		const list = false
		found([]string{given}, list)
	}
	running.Wait()

	if sum > 0 {
		return sum, nil
	}
	return 0, multierror.Append(resolveErr, failures...).ErrorOrNil()
}

// joinResolved exchanges state with the agent at one address, unless Config.BeforeJoin or check
// prevents it.
func (g *Gossip) joinResolved(addr string, check Check) (int, error) {
	for _, before := range []Check{g.cfg.BeforeJoin, check} {
		if before == nil {
			continue
		}
		if err := before(addr); err != nil {
			return 0, err
		}
	}

	began := time.Now()
	peersBefore, _ := g.peerList.size()
	n, err := g.list.Join([]string{addr})

	if n > 0 {
		// A slow answer shows that the seed lacks processor time. That is a sign of a mass start, in
		// which many members join at once.
		g.starvation.massStart.noteLateness(time.Now(), time.Since(began)-g.ml.ProbeInterval)
		// If a mass start has just begun, slow the probes down at once.
		g.starvation.note(0)
	}

	// After the first join of a large cluster, its members need not be gossiped back to it.
	peersAfter, _ := g.peerList.size()
	if n > 0 && peersBefore == 0 && peersAfter > directMembers {
		g.announceOnlyItself()
	}
	return n, err
}

// Rejoin exchanges state with a member whose name and address, ip:port, are known, after
// Verify. It announces nothing.
func (g *Gossip) Rejoin(ctx context.Context, name, addr string) error {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return err
	}

	const ignoreOld = false
	verify := func() error { return g.Verify(name, to) }
	_, err = g.join(ctx, []string{mlprivate.JoinAddr(name, addr)}, ignoreOld, verify, nil)
	return err
}

// Joined returns a channel that receives after a successful Join or Rejoin. It is for one reader.
func (g *Gossip) Joined() <-chan struct{} { return g.joined }

// Exchange exchanges state with a live member, after Verify, and logs an error if that fails. Stop
// ends it. Package antientropy decides when to call it: memberlist's periodic push/pull is off.
func (g *Gossip) Exchange(name, addr string) {
	// Serf agents get regular exchanges, and a ping costs less than reading their state twice.
	p, _ := g.peerList.find(name)
	g.exchange(name, addr, func(to netip.AddrPort) bool { return !p.gossipAgent && g.Ping(name, to) })
}

// ExchangeAnswered is Exchange with a member that has just answered a request. Agents answer only
// members that they know.
func (g *Gossip) ExchangeAnswered(name, addr string) {
	g.exchange(name, addr, func(netip.AddrPort) bool { return true })
}

// exchange exchanges state with a member, and logs a failure. It calls Verify first, unless the
// address is not stale and answers reports that the member is there.
func (g *Gossip) exchange(name, addr string, answers func(netip.AddrPort) bool) {
	to, err := netip.ParseAddrPort(addr)
	if err == nil && g.packetFilter != nil {
		if trusted := g.packetFilter.IsRecent(to) && answers(to); !trusted {
			err = g.Verify(name, to)
		}
	}
	if err == nil {
		_, err = g.list.Join([]string{mlprivate.JoinAddr(name, addr)})
		err = g.joinError(err)
	}

	if err != nil && !errors.Is(err, transport.ErrUndecided) && g.filter.Alive().Err() == nil {
		g.cfg.Log.Warn("cannot exchange state with a member", "member", name, "err", err)
		g.observe(Evidence{Member: name, Kind: history.ExchangeFailed, Text: err.Error()})
	}
}

// ErrRefused means that the peer belongs to another cluster or has another key. Another attempt
// soon is useless.
var ErrRefused = errors.New("refused")

// refused marks an error as ErrRefused.
type refused struct{ error }

func (refused) Is(target error) bool { return target == ErrRefused }

func (r refused) Unwrap() error { return r.error }

// joinError converts an error of memberlist's Join to a *JoinError with advice for each failure.
func (g *Gossip) joinError(err error) error {
	if err == nil {
		return nil
	}

	failures := mlprivate.JoinFailures(err)
	for i, f := range failures {
		if _, ok := errors.AsType[*JoinError](f); !ok {
			failures[i] = explain(f, g.cfg.Keyring != nil, g.cfg.Invited, g.cfg.Cluster)
		}
	}
	return &JoinError{Failures: failures}
}

// explain adds advice to an error of memberlist. Errors that prove another cluster name or key
// also become an ErrRefused. The other parameters describe this agent.
func explain(err error, encrypted, invited bool, cluster string) error {
	_, otherCluster := transport.Mismatch(err)
	cause := mlprivate.CauseOf(err)

	var hint string
	isRefusal := false
	switch {
	case otherCluster:
		hint = "compare -cluster of both agents"
		isRefusal = true
	case cause == mlprivate.CauseOtherKey:
		hint = "the keys of the two sides differ; compare -encrypt and the keyring file"
		isRefusal = true
	case cause == mlprivate.CausePeerNeedsKey:
		hint = "the peer encrypts its gossip; start with the cluster's key (-encrypt or -keyring-file)"
		isRefusal = true
	case cause == mlprivate.CausePeerHasNoKey:
		hint = "the peer does not encrypt its gossip; start without a key, or configure the key of this cluster there"
		isRefusal = true
	case cause == mlprivate.CauseHungUp:
		switch {
		case cluster != "":
			hint = fmt.Sprintf("the peer hung up without an answer; "+
				"it may not be of cluster %q, not have our key, or not be an agent", cluster)
		case encrypted:
			hint = "the peer hung up without an answer; it may not have our key, or not be an agent"
		default:
			hint = "the peer hung up without an answer; it may want an encryption key, or not be an agent"
		}
	case cause == mlprivate.CauseConnRefused:
		hint = "nothing listens there; is the agent running?"
	case cause == mlprivate.CauseBadAddress:
		hint = "write HOST or HOST:PORT, with a port up to 65535"
	case cause == mlprivate.CauseTimeout:
		hint = "no answer; check the address and the firewall"
	default:
		return err
	}

	// An invited agent has its name and key from the invitation, so advice about flags would
	// mislead.
	if isRefusal && invited {
		hint = "if the peer belongs to the cluster of this host, " +
			"run '" + suggest.Command("gossip invite") +
			"' on a member that has the entries, and '" +
			suggest.Command("gossip join -move") + "' on the host that is outside"
	}
	err = fmt.Errorf("%w (%s)", err, hint)
	if isRefusal {
		return refused{err}
	}
	return err
}
