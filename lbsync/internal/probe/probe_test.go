package probe_test

import (
	"context"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/probe"
)

var server = netip.MustParseAddrPort("192.0.2.1:80")

// network lets each attempt take some time, and counts the attempts.
type network struct {
	takes    time.Duration
	err      error
	attempts atomic.Int32
}

func (n *network) dial(context.Context, netip.AddrPort) error {
	n.attempts.Add(1)
	time.Sleep(n.takes)
	return n.err
}

func TestResultSumsUpAttempts(t *testing.T) {
	t.Parallel()
	errs := map[rune]error{'.': nil, 'r': errno.ConnRefused, 's': os.ErrDeadlineExceeded, 'm': errno.Shortages[0]}
	for _, tt := range []struct {
		attempts         string // accepted, refused, silent, or out of memory
		failures, since  int    // since is the number of an attempt
		accepted, silent bool
	}{
		{"..r.", 0, 1, true, false},
		{".sss", 3, 2, false, true},
		{"ssr", 0, 3, false, false},
		{"sms", 2, 1, false, true},
		{"sm", 1, 1, false, false},
	} {
		var r probe.Result
		for n, attempt := range tt.attempts {
			at := time.Unix(int64(n+1), 0)
			r = r.After(at, at, errs[attempt])
		}
		if r.Failures != tt.failures || r.Since.Unix() != int64(tt.since) || r.Accepted() != tt.accepted || r.Silent() != tt.silent {
			t.Errorf("%s: got %+v", tt.attempts, r)
		}
	}
}

func TestFrequentCallsShareTheAttempts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		takes, interval time.Duration
		want            int32 // in 21 s
	}{
		{0, 7 * time.Second, 3},
		{2 * time.Second, 7 * time.Second, 3},
		{2 * time.Second, 0, 10},
		{0, 0, 210},
	} {
		synctest.Test(t, func(t *testing.T) {
			net := &network{takes: tt.takes}
			p := probe.New(net.dial)
			for end := time.Now().Add(21 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				synctest.Wait()
				p.Probe(server, tt.interval, nil)
				p.Probe(server, time.Minute, nil)
			}
			time.Sleep(time.Hour)
			if got := net.attempts.Load(); got != tt.want {
				t.Errorf("%+v: %d attempts", tt, got)
			}
		})
	}
}

func TestCallerLearnsWhenToCallAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := probe.New((&network{takes: time.Second, err: os.ErrDeadlineExceeded}).dial)
		start := time.Now()
		ended := make(chan struct{})
		if due := p.Probe(server, 5*time.Second, func() { close(ended) }); !due.IsZero() || p.Last(server).Known() {
			t.Errorf("during the attempt: got %v, %+v", due, p.Last(server))
		}

		<-ended
		if due := p.Probe(server, 5*time.Second, nil); due.Sub(start) != 5*time.Second || !p.Last(server).Silent() {
			t.Errorf("after the attempt: got %v, %+v", due.Sub(start), p.Last(server))
		}
	})
}

// Another host may have had the address meanwhile.
func TestOldFailuresDoNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := probe.New((&network{err: os.ErrDeadlineExceeded}).dial)
		for _, step := range []struct {
			pause    time.Duration
			failures int
		}{{0, 1}, {0, 1}, {10 * time.Second, 2}, {time.Minute, 1}} {
			time.Sleep(step.pause)
			if got := p.Await(t.Context(), server, time.Second); got.Failures != step.failures {
				t.Errorf("after %v: got %+v", step.pause, got)
			}
		}

		time.Sleep(time.Minute)
		if got := p.Last(server); got.Known() {
			t.Errorf("got %+v", got)
		}
	})
}

func TestAttemptsAtOnceAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := &network{takes: time.Second}
		p := probe.New(net.dial)
		for port := range uint16(2 * probe.AtOnce) {
			p.Probe(netip.AddrPortFrom(server.Addr(), port), time.Second, nil)
		}
		for round := range int32(2) {
			synctest.Wait()
			if got := net.attempts.Load(); got != (round+1)*probe.AtOnce {
				t.Errorf("%d attempts after %d s", got, round)
			}
			time.Sleep(time.Second)
		}
	})
}
