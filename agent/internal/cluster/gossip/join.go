package gossip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/system/errno"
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
	return g.join(ctx, addrs, ignoreOld, func() error { return nil })
}

// join is Join, if verify returns no error.
func (g *Gossip) join(ctx context.Context, addrs []string, ignoreOld bool, verify func() error) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	started := g.spawn(func() {
		if ignoreOld { // the others do not disturb each other, and may well take half a minute
			g.joining <- struct{}{} // waiting for a mutex would stop virtual time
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
		n, err := g.joinEach(ctx, addrs)
		if n > 0 {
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
	case <-g.stop:
		return 0, fmt.Errorf("join: %w", ErrStopped)
	}
}

// An address may be silent for joinStagger before the next one is tried, too. With many addresses
// the wait is shorter, down to minStagger, so that all are tried within joinSpread.
const joinStagger, minStagger, joinSpread = 100 * time.Millisecond, 5 * time.Millisecond, time.Second

// staggered calls try for 0 to n-1, and returns the sum of the results and all errors.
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
		select {
		case <-done:
		case <-time.After(min(joinStagger, max(minStagger, joinSpread/time.Duration(n)))):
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

// joinEach is memberlist's Join, which would wait ten seconds for each silent address in turn.
func (g *Gossip) joinEach(ctx context.Context, addrs []string) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.filter.alive, cancel)()
	return staggered(len(addrs), func(i int) (int, error) { return g.joinOne(ctx, addrs[i]) })
}

// joinOne joins the addresses behind one address. A list may name the whole cluster, so it skips the
// members that an earlier answer has named.
func (g *Gossip) joinOne(ctx context.Context, given string) (int, error) {
	var (
		members  atomic.Pointer[map[string]bool]
		running  sync.WaitGroup
		mu       sync.Mutex
		sum      int
		failures []error
	)
	found := func(addrs []string, list bool) {
		running.Go(func() {
			n, err := staggered(len(addrs), func(i int) (int, error) {
				if known := members.Load(); known != nil && (*known)[addrs[i]] {
					return 0, nil
				}
				n, err := g.joinResolved(addrs[i])
				if n > 0 && list {
					members.Store(new(g.peerList.addrs()))
				}
				if g.cfg.Tried != nil {
					g.cfg.Tried(given, addrs[i], g.joinError(err))
				}
				return n, err
			})
			mu.Lock()
			defer mu.Unlock()
			sum = sum + n
			failures = append(failures, err)
		})
	}
	var unresolved error
	if g.cfg.Resolve != nil {
		unresolved = g.cfg.Resolve(ctx, given, found)
	} else {
		found([]string{given}, false)
	}
	running.Wait()
	if sum > 0 {
		return sum, nil
	}
	return 0, multierror.Append(unresolved, failures...).ErrorOrNil()
}

func (g *Gossip) joinResolved(addr string) (int, error) {
	if g.cfg.BeforeJoin != nil {
		if err := g.cfg.BeforeJoin(addr); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	known, _ := g.peerList.size()
	n, err := g.list.Join([]string{addr})
	if n > 0 { // a starved seed counts like a late timer
		g.starvation.massStart.noteLateness(time.Now(), time.Since(began)-g.ml.ProbeInterval)
		g.starvation.note(0)
	}
	if others, _ := g.peerList.size(); n > 0 && known == 0 && others > directMembers {
		g.announceOnlyItself()
	}
	return n, err
}

// Rejoin exchanges state with a member whose name and address, ip:port, are known, after
// Verify. It announces nothing.
func (g *Gossip) Rejoin(ctx context.Context, name, addr string) error {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = g.join(ctx, []string{joinAddr(name, addr)}, false, func() error { return g.Verify(name, to) })
	}
	return err
}

// Joined returns a channel that receives after a successful Join or Rejoin. It is for one reader.
func (g *Gossip) Joined() <-chan struct{} { return g.joined }

// Exchange exchanges state with a live member, after Verify, and logs an error if that fails. Stop
// ends it. Package antientropy decides when to call it: memberlist's periodic push/pull is off.
func (g *Gossip) Exchange(name, addr string) {
	// Serf agents get regular exchanges, and a ping costs less than reading their state twice.
	p, _ := g.peerList.find(name)
	g.exchange(name, addr, func(to netip.AddrPort) bool { return !p.extended && g.Ping(name, to) })
}

// ExchangeAnswered is Exchange with a member that has just answered a request. Agents answer only
// members that they know.
func (g *Gossip) ExchangeAnswered(name, addr string) {
	g.exchange(name, addr, func(netip.AddrPort) bool { return true })
}

// exchange skips Verify if the address is not stale and the member answers there.
func (g *Gossip) exchange(name, addr string, answers func(netip.AddrPort) bool) {
	to, err := netip.ParseAddrPort(addr)
	if err == nil && g.packetFilter != nil && (!g.packetFilter.isRecent(to) || !answers(to)) {
		err = g.Verify(name, to)
	}
	if err == nil {
		_, err = g.list.Join([]string{joinAddr(name, addr)})
		err = g.joinError(err)
	}
	if err != nil && !errors.Is(err, errUndecided) && g.filter.alive.Err() == nil {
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

func (g *Gossip) joinError(err error) error {
	if err == nil {
		return nil
	}
	failures := []error{err}
	var many *multierror.Error
	if errors.As(err, &many) {
		failures = slices.Clone(many.Errors)
	}
	for i, f := range failures {
		if explained := (*JoinError)(nil); !errors.As(f, &explained) {
			failures[i] = explain(f, g.cfg.Keyring != nil, g.cfg.Invited, g.cfg.Cluster)
		}
	}
	return &JoinError{Failures: failures}
}

// explain adds advice to errors of memberlist.
func explain(err error, encrypted, invited bool, cluster string) error {
	text := strings.TrimSpace(err.Error())
	var hint string
	hard := true
	switch {
	case strings.Contains(text, mismatch):
		hint = "compare -cluster of both agents"
	case strings.Contains(text, "o installed keys could decrypt"):
		hint = "the keys of the two sides differ; compare -encrypt and the keyring file"
	case strings.Contains(text, "encryption is not configured"):
		hint = "the peer encrypts its gossip; start with the cluster's key (-encrypt or -keyring-file)"
	case strings.Contains(text, "encryption is configured but remote state is not encrypted"):
		hint = "the peer does not encrypt its gossip; start without a key, or configure the key of this cluster there"
	case strings.HasSuffix(text, "EOF"), strings.Contains(text, errno.ConnReset.Error()):
		hard = false
		switch {
		case cluster != "":
			hint = fmt.Sprintf("the peer hung up without an answer; it may not be of cluster %q, not have our key, or not be an agent", cluster)
		case encrypted:
			hint = "the peer hung up without an answer; it may not have our key, or not be an agent"
		default:
			hint = "the peer hung up without an answer; it may want an encryption key, or not be an agent"
		}
	case strings.Contains(text, errno.ConnRefused.Error()):
		hint = "nothing listens there; is the agent running?"
		hard = false
	case strings.Contains(text, "strconv.Parse"), strings.Contains(text, "lookup : "):
		hint = "write HOST or HOST:PORT, with a port up to 65535"
		hard = false
	case strings.Contains(text, "i/o timeout"), strings.Contains(text, "deadline exceeded"):
		hint = "no answer; check the address and the firewall"
		hard = false
	default:
		return err
	}
	if hard && invited {
		hint = "if the peer belongs to the cluster of this host, run 'gossip invite' on a member that has the entries, and 'gossip join -move' on the host that is outside"
	}
	err = fmt.Errorf("%w (%s)", err, hint)
	if hard {
		return refused{err}
	}
	return err
}

// joinAddr returns the address of a member in memberlist's form. Names with a slash are left out,
// because memberlist would split them in the wrong place.
func joinAddr(name, addr string) string {
	if name == "" || strings.Contains(name, "/") {
		return addr
	}
	return name + "/" + addr
}
