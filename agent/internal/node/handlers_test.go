package node_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// handling is a cluster whose host 1 has event handlers. The command of each is the time that it
// takes.
type handling struct {
	*clustertest.Cluster
	dir string

	mu      sync.Mutex
	started []string // as COMMAND:PAYLOAD
}

func withHandling(t *testing.T, test func(*handling)) {
	clustertest.Simulate(t, func(t *testing.T) {
		f := &handling{Cluster: clustertest.New(t), dir: t.TempDir()}
		defer f.End()
		f.StartNth(0, nil)
		test(f)
	})
}

// boot starts host 1, and lets it join.
func (f *handling) boot(handlers ...string) {
	cfg := agent.DefaultConfig()
	cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
	cfg.RetryJoin, cfg.EventHandlers = []string{inmemory.Addr(0).String()}, handlers
	f.Agents[cfg.NodeName] = clustertest.StartAgent(f.T, f.Net, inmemory.Addr(1), cfg, host.Host{Shell: f.handle})
	f.Sees(2, inmemory.Everyone, time.Minute)
	time.Sleep(time.Minute)
}

func (f *handling) handle(command string, _ []string, payload []byte) error {
	f.mu.Lock()
	f.started = append(f.started, command+":"+strings.TrimSpace(string(payload)))
	f.mu.Unlock()

	takes, err := time.ParseDuration(command)
	time.Sleep(takes)
	return err
}

// send sends an event for each payload from host 0, and lets them arrive.
func (f *handling) send(name string, payloads ...string) {
	for _, payload := range payloads {
		f.Must(f.Nth(0).Session().UserEvent(name, []byte(payload), true))
	}
	time.Sleep(500 * time.Millisecond)
}

// expectStarted checks the handlers that have started since the last call.
func (f *handling) expectStarted(when, want string) {
	f.T.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.started, " "); got != want {
		f.T.Errorf("%s: got %q, want %q", when, got, want)
	}
	f.started = nil
}

func TestStatusReportsBlockedEvents(t *testing.T) {
	withHandling(t, func(f *handling) {
		expect := func(when string, want bool) {
			f.T.Helper()
			for i := range 2 {
				status, err := f.Nth(i).Parts().Backend.As(access.Caller{Level: access.Operate}).Attention(f.T.Context())
				f.Must(err)
				isBlocked := func(p problems.Problem) bool { return p.Code == "events-blocked" && p.Subject == inmemory.Name(1) }
				if slices.ContainsFunc(status.Attention, isBlocked) != want {
					f.T.Errorf("%s, on host %d: got %+v", when, i, status.Attention)
				}
			}
		}
		f.boot("user:hang=5m", "user:purge=1s", "user:backup,parallel=4m")

		f.send("backup", "a")
		f.send("purge", "b")
		time.Sleep(2 * time.Minute)
		expect("beside a long parallel job", false)
		f.send("hang", "c")
		time.Sleep(2 * time.Minute)
		expect("while no event waits", false)
		f.send("purge", "d")
		time.Sleep(time.Minute)
		expect("when an event has waited a minute", true)
		f.expectStarted("behind the slow handler", "4m:a 1s:b 5m:c")

		time.Sleep(4 * time.Minute)
		expect("after the handler has ended", false)
		f.expectStarted("after the handler has ended", "1s:d")
	})
}

func TestStopRunsTheQueueAndSavesTheRest(t *testing.T) {
	withHandling(t, func(f *handling) {
		f.boot("user:purge=4s")
		f.send("purge", "a", "b", "c", "d", "e")
		f.Nth(1).FinishEvents(10 * time.Second)
		f.send("purge", "f")
		for f.Nth(1).EventsBusy() {
			f.Must(f.Nth(1).Ready())
			time.Sleep(100 * time.Millisecond)
		}
		f.Stop(inmemory.Name(1))
		f.expectStarted("within the limit", "4s:a 4s:b 4s:c")

		f.send("purge", "g")
		f.boot("user:purge=4s")
		f.expectStarted("after the restart", "4s:d 4s:e 4s:f 4s:g")
		f.Stop(inmemory.Name(1))
		f.boot("user:purge=4s")
		f.expectStarted("after another restart", "")
	})
}

func TestStopRunsHeldEvents(t *testing.T) {
	withHandling(t, func(f *handling) {
		f.boot("user:purge=1s")
		f.Must(f.Nth(1).Session().UserEvent("purge", []byte("a"), true))
		f.Must(f.Nth(1).Session().UserEvent("purge", []byte("b"), true))
		time.Sleep(10 * time.Millisecond)
		f.expectStarted("while they are held", "")

		f.Nth(1).FinishEvents(10 * time.Second)
		for f.Nth(1).EventsBusy() {
			time.Sleep(100 * time.Millisecond)
		}
		f.expectStarted("before the stop", "1s:a 1s:b")
	})
}

func TestEventsOfTheLastRun(t *testing.T) {
	handlers := []string{"user:purge=3s", "user:purge=1s"}
	for name, tt := range map[string]struct {
		beforeStop func(*handling)
		handlers   []string // of the next run
		want       string
	}{
		"no handler runs twice": {handlers: handlers, want: "1s:a 3s:b 1s:b"},
		"a handler is replaced": {handlers: []string{"user:purge=3s", "user:purge=2s"}, want: "3s:b"},
		"the agent leaves at each stop": {
			beforeStop: func(f *handling) { f.Must(f.Nth(1).Leave(f.T.Context())) },
			handlers:   handlers,
			want:       "1s:a 3s:b 1s:b",
		},
		"an operator removes the host": {
			beforeStop: func(f *handling) {
				f.Must(f.Nth(1).Client().Leave(f.T.Context()))
				<-f.Nth(1).Done()
			},
			handlers: handlers,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHandling(t, func(f *handling) {
				f.boot(handlers...)
				f.send("purge", "a", "b")
				if tt.beforeStop != nil {
					tt.beforeStop(f)
				}
				f.Stop(inmemory.Name(1))
				f.expectStarted("before the stop", "3s:a")
				f.boot(tt.handlers...)
				f.expectStarted("after the restart", tt.want)
			})
		})
	}
}
