package suspect_test

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/suspect"
)

const (
	ms      = time.Millisecond
	timeout = 2 * time.Second
	never   = time.Hour
)

var (
	server = netip.MustParseAddrPort("10.0.0.1:80")
	peers  = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.2:80"), netip.MustParseAddrPort("10.0.0.3:80")}
	order  = []decide.Status{{Tests: []decide.PortTest{{Addr: server, Peers: peers}}}}
)

// network has a round trip for each address, and counts the attempts to connect.
type network struct {
	mu        sync.Mutex
	roundTrip map[netip.AddrPort]time.Duration
	attempts  int
}

func newNetwork(toServer, toFirstPeer, toSecondPeer time.Duration) *network {
	return &network{roundTrip: map[netip.AddrPort]time.Duration{server: toServer, peers[0]: toFirstPeer, peers[1]: toSecondPeer}}
}

func (n *network) answers(ctx context.Context, addr netip.AddrPort) bool {
	n.mu.Lock()
	n.attempts++
	roundTrip := n.roundTrip[addr]
	n.mu.Unlock()
	select {
	case <-time.After(min(roundTrip, timeout)):
		return roundTrip < timeout
	case <-ctx.Done():
		return true // as a local error does
	}
}

func (n *network) set(addr netip.AddrPort, roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.roundTrip[addr] = roundTrip
}

func (n *network) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.attempts
}

// watch follows the order for a time. It returns when the server was first and last silent, or zeros.
func watch(tests *suspect.Tests, length time.Duration) (from, until time.Duration) {
	for at := time.Duration(0); at < length; at += ms {
		tests.Follow(order)
		synctest.Wait()
		if tests.Unanswered()[server] {
			if from == 0 {
				from = at
			}
			until = at + ms
		}
		time.Sleep(ms)
	}
	return from, until
}

func TestSilence(t *testing.T) {
	t.Parallel()
	const length = 3 * time.Second
	for name, tt := range map[string]struct {
		net         *network
		from, until time.Duration
		attempts    int
	}{
		"the host has lost power":      {newNetwork(never, ms, ms), 52 * ms, length, 4},
		"a peer has lost it, too":      {newNetwork(never, never, ms), 52 * ms, length, 4},
		"only its agent is silent":     {newNetwork(ms, ms, ms), 0, 0, 3},
		"no server answers":            {newNetwork(never, never, never), 0, 0, 4},
		"all hosts are far away":       {newNetwork(600*ms, 600*ms, 600*ms), 0, 0, 3},
		"a distant host loses power":   {newNetwork(never, 300*ms, 300*ms), 650 * ms, length, 4},
		"only this host is far away":   {newNetwork(600*ms, ms, ms), 52 * ms, 600 * ms, 3},
		"its first packet is repeated": {newNetwork(time.Second, ms, ms), 52 * ms, time.Second, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			tests := suspect.New(tt.net.answers, func() {})
			defer tests.Stop()
			from, until := watch(tests, length)
			if attempts := tt.net.count(); from != tt.from || until != tt.until || attempts != tt.attempts {
				t.Errorf("%s: silent from %v until %v, after %d attempts; want %v, %v, %d",
					name, from, until, attempts, tt.from, tt.until, tt.attempts)
			}
		})
	}
}

// With keep_while_up, the server of a failed member can stay for days.
func TestSilentServerIsTestedUntilItAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork(never, ms, ms)
		changes := make(chan struct{}, 10)
		tests := suspect.New(net.answers, func() { changes <- struct{}{} })
		defer tests.Stop()
		tests.Follow(order)
		time.Sleep(time.Hour + ms)

		net.set(server, ms)
		if _, until := watch(tests, 3*time.Second); until != timeout || len(changes) != 2 {
			t.Errorf("it is silent for %v after its return, with %d changes", until, len(changes))
		}
	})
}

func TestLateAnswerLengthensTheWaitForAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork(600*ms, ms, ms)
		tests := suspect.New(net.answers, func() {})
		defer tests.Stop()
		for _, step := range []struct{ pause, from time.Duration }{{0, 52 * ms}, {30 * time.Second, 0}, {61 * time.Second, 52 * ms}} {
			tests.Follow(nil)
			time.Sleep(step.pause)
			if from, _ := watch(tests, time.Second); from != step.from {
				t.Errorf("after a pause of %v, it is silent from %v, want %v", step.pause, from, step.from)
			}
		}
	})
}

// The refutation of a stalling host usually ends the test before its port answers.
func TestRepeatedStallsCauseOneBypass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tests := suspect.New(newNetwork(never, ms, ms).answers, func() {})
		defer tests.Stop()
		for n := range 10 {
			if from, _ := watch(tests, 1200*ms); (from > 0) != (n == 0) {
				t.Errorf("in stall %d, it is silent from %v", n+1, from)
			}
			tests.Follow(nil)
			time.Sleep(30 * time.Second)
		}
		if from, _ := watch(tests, 3*time.Second); from != 2052*ms {
			t.Errorf("after its loss of power, it is silent from %v", from)
		}
	})
}

// A suspicion begins 630 ms after the start of a stall at the earliest, so at most 570 ms of 1.2 s remain.
func TestShortStallCausesNoReload(t *testing.T) {
	t.Parallel()
	for remaining, wantSilent := range map[time.Duration]bool{570 * ms: false, never: true} {
		synctest.Test(t, func(t *testing.T) {
			net := newNetwork(never, ms, ms)
			defer time.AfterFunc(remaining, func() { net.set(server, ms) }).Stop()
			tests := suspect.New(net.answers, func() {})
			defer tests.Stop()

			tests.Follow([]decide.Status{{Tests: []decide.PortTest{{Addr: server, Peers: peers, Reloads: true}}}})
			var want time.Duration
			if wantSilent {
				want = 652 * ms
			}
			if from, _ := watch(tests, 3*time.Second); from != want {
				t.Errorf("with a stall of %v, it is silent from %v, want %v", remaining, from, want)
			}
		})
	}
}

func TestNothingRunsAfterTheSuspicion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork(never, ms, ms)
		tests := suspect.New(net.answers, func() {})
		watch(tests, 100*ms)
		tests.Follow(nil)
		time.Sleep(time.Hour)
		if attempts := net.count(); attempts != 3 || len(tests.Unanswered()) > 0 {
			t.Errorf("%d attempts, and the results %v", attempts, tests.Unanswered())
		}
	})
}

func TestNumberOfTestsIsLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var many decide.Status
		for port := range uint16(1000) {
			many.Tests = append(many.Tests, decide.PortTest{Addr: netip.AddrPortFrom(server.Addr(), port), Peers: peers})
		}
		tests := suspect.New(newNetwork(never, ms, ms).answers, func() {})
		defer tests.Stop()
		tests.Follow([]decide.Status{many})
		if n := len(tests.Unanswered()); n != 256 {
			t.Errorf("%d tests run", n)
		}
	})
}
