//go:build unix

package snapshot_test

import (
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/cluster/snapshot"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// serf is a running Serf agent.
type serf struct {
	*harness.Serf
	t    *testing.T
	name string
}

func startSerf(t *testing.T, name, bind, file string) *serf {
	t.Helper()
	return &serf{harness.StartSerf(t, name, bind, "-snapshot", file), t, name}
}

// call runs a Serf command against the agent.
func (s *serf) call(command string, args ...string) (string, error) {
	args = append([]string{command, "-rpc-addr", s.RPC}, args...)
	out, err := exec.Command("serf", args...).CombinedOutput()
	return string(out), err
}

func (s *serf) must(command string, args ...string) string {
	s.t.Helper()
	out, err := s.call(command, args...)
	if err != nil {
		s.t.Fatalf("serf %s: %v\n%s", command, err, out)
	}
	return out
}

func (s *serf) until(what string, ok func() bool) {
	s.t.Helper()
	harness.Eventually(s.t, harness.That("serf "+s.name+": "+what, ok))
}

// stat returns a number from the output of "serf info".
func (s *serf) stat(key string) int {
	s.t.Helper()
	m := regexp.MustCompile(`\t` + key + ` = (\d+)`).FindStringSubmatch(s.must("info"))
	if m == nil {
		s.t.Fatalf("serf info has no %s", key)
	}
	n, err := strconv.Atoi(m[1])
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func TestReadsSerfsFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "alpha.snap")
	alpha := startSerf(t, "alpha one", loopback.Addr(t), file)
	for i := range 3 {
		alpha.must("event", "-coalesce=false", fmt.Sprint("deploy", i))
	}
	alpha.must("query", "-timeout", "100ms", "load")
	if err := alpha.Signal(syscall.SIGTERM); err != nil { // ends without a leave
		t.Fatal(err)
	}
	alpha.Wait()

	prev, err := snapshot.Replay(file, false, func(line string) { t.Errorf("unrecognized: %q", line) })
	if err != nil {
		t.Fatal(err)
	}
	want := []snapshot.Node{{Name: "alpha one", Addr: alpha.Bind}}
	if len(prev.Alive) != 1 || prev.Alive[0] != want[0] || prev.Left {
		t.Errorf("replayed %+v, want %v alive", prev, want)
	}
	if prev.EventClock != 3 || prev.QueryClock != 1 {
		t.Errorf("replayed %+v, want event clock 3 and query clock 1", prev)
	}

	alpha = startSerf(t, "alpha one", alpha.Bind, file)
	alpha.must("leave")
	alpha.until("it has ended", func() bool { return strings.Contains(alpha.Output(), "shutdown complete") })
	alpha.Kill()
	if prev, err = snapshot.Replay(file, false, nil); err != nil || !prev.Left || len(prev.Alive) != 0 || prev.EventClock != 0 {
		t.Errorf("after a leave: %+v, %v", prev, err)
	}
	prev, err = snapshot.Replay(file, true, nil)
	if err != nil || !prev.IgnoredLeave || prev.EventClock != 3 {
		t.Errorf("after a leave, rejoining: %+v, %v", prev, err)
	}
}

func TestSerfStartsFromOurFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	alpha := startSerf(t, "alpha", loopback.Addr(t), filepath.Join(dir, "alpha.snap"))

	file := filepath.Join(dir, "beta.snap")
	w, _, err := snapshot.Open(snapshot.Config{Path: file, Clock: func() lamport.Time { return 31 }})
	if err != nil {
		t.Fatal(err)
	}
	member := func(name string, addr netip.AddrPort) *view.Member {
		return &view.Member{Name: name, Addr: addr.Addr(), Port: addr.Port()}
	}
	gone := netip.MustParseAddrPort("127.0.0.1:1")
	w.Record(&event.Member{Kind: event.TypeMemberJoin, Members: []*view.Member{member("gone", gone), member("alpha", netip.MustParseAddrPort(alpha.Bind))}})
	w.Record(&event.Member{Kind: event.TypeMemberFailed, Members: []*view.Member{member("gone", gone)}})
	w.Record(&event.User{Name: "deploy", LTime: 40})
	w.Record(&event.Query{Name: "load", LTime: 20})
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	beta := startSerf(t, "beta", loopback.Addr(t), file)
	beta.until("it has joined alpha again", func() bool {
		out := beta.must("members", "-status", "alive", "-name", "alpha")
		return strings.Contains(out, alpha.Bind)
	})
	for key, least := range map[string]int{"member_time": 31, "event_time": 41, "query_time": 21} {
		if got := beta.stat(key); got < least {
			t.Errorf("beta's %s is %d, want at least %d", key, got, least)
		}
	}
	if out := beta.Output(); strings.Contains(out, "Unrecognized snapshot line") || strings.Contains(out, "gone") {
		t.Errorf("beta said:\n%s", out)
	}
}
