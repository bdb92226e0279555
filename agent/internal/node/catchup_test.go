package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// awaiting is a cluster whose host 0 watches host 1, which has await_entry_handlers. A handler
// takes 4.5 s, and fails with the value "bad".
type awaiting struct {
	*clustertest.Cluster
	dir string

	mu       sync.Mutex
	runs     []string // that have ended, as VALUE:GOSSIP_ROLLOUT
	seen     []string // the statuses that host 1 had for host 0
	failures int
}

func withAwaiting(t *testing.T, test func(*awaiting)) {
	clustertest.Simulate(t, func(t *testing.T) {
		f := &awaiting{Cluster: clustertest.New(t), dir: t.TempDir()}
		defer f.End()
		f.StartNth(0, nil)
		clustertest.EachRevision(f.Nth(0), func(snap *view.Snapshot) {
			f.mu.Lock()
			defer f.mu.Unlock()
			switch m, ok := snap.Member(inmemory.Name(1)); {
			case ok && m.Status != view.StatusAlive:
				f.seen = slices.Compact(append(f.seen, "down"))
			case ok && len(m.Registered) > 0:
				f.seen = slices.Compact(append(f.seen, clustertest.WebStatus(snap, 1)))
			}
		})
		f.Write(inmemory.Name(0), "release/web", "v1")
		test(f)
	})
}

func (f *awaiting) boot() {
	f.T.Helper()
	cfg := agent.DefaultConfig()
	cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
	cfg.RetryJoin, cfg.RetryInterval = []string{inmemory.Addr(0).String()}, time.Second
	cfg.AwaitEntryHandlers, cfg.EventHandlers = true, []string{"entry:release/=./deploy", "entry:other/=./apply"}
	a := clustertest.StartAgent(f.T, f.Net, inmemory.Addr(1), cfg, host.Host{Shell: f.handle})
	f.Agents[cfg.NodeName] = a
	if !a.Parts().Services.HasServices() {
		f.Must(f.Register(1, `{"name": "web", "check": {"ttl": "1000h", "status": "passing"}}`))
	}
	go func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-tick:
				_, _ = a.Session().CheckUpdate(f.T.Context(), api.CheckUpdateRequest{ID: "service:web", Status: service.Passing}) // fails during a stop
			case <-a.Done():
				return
			}
		}
	}()
}

func (f *awaiting) handle(_ string, env []string, value []byte) error {
	time.Sleep(4500 * time.Millisecond)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs = slices.Compact(append(f.runs, fmt.Sprintf("%s:%s", value, strings.TrimPrefix(env[len(env)-1], "GOSSIP_ROLLOUT="))))
	if string(value) == "bad" {
		f.failures++
		return errors.New("no such package")
	}
	return nil
}

// expect checks the statuses of host 1 from the last call until some time from now.
func (f *awaiting) expect(when string, wait time.Duration, want string) {
	f.T.Helper()
	time.Sleep(wait)
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.seen, " "); got != want {
		f.T.Fatalf("%s: got %q, want %q", when, got, want)
	}
	f.seen = f.seen[len(f.seen)-1:]
}

func (f *awaiting) restart(down time.Duration, meanwhile func()) {
	f.Stop(inmemory.Name(1))
	if meanwhile != nil {
		meanwhile()
	}
	time.Sleep(down)
	f.boot()
}

func (f *awaiting) rollOut(value string, want api.RolloutState) {
	f.T.Helper()
	session := f.Nth(0).Parts().Session
	r, err := session.RolloutStart(f.T.Context(), api.RolloutStartRequest{Key: "release/web", Value: []byte(value), Options: api.RolloutOptions{Service: "web"}})
	for until := time.Now().Add(10 * time.Minute); err == nil && !r.State.Ended() && time.Now().Before(until); {
		time.Sleep(time.Second)
		r, err = session.RolloutStatus(f.T.Context(), api.RolloutStatusRequest{Key: "release/web"})
	}
	if err != nil || r.State != want {
		f.T.Fatalf("got %+v, %v; want %s", r, err, want)
	}
}

func TestAwaitEntryHandlers(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		const caughtUp = "maintenance critical passing"
		f.boot()
		f.expect("a new host", 4*time.Second, "maintenance")
		f.expect("after its handler", 3*time.Second, caughtUp)
		f.Write(inmemory.Name(0), "release/web", "v2")
		f.expect("a later change", time.Minute, "passing")
		f.restart(500*time.Millisecond, nil)
		f.expect("a restart", time.Minute, "passing")
		f.restart(500*time.Millisecond, func() { f.Write(inmemory.Name(0), "release/web", "v3") })
		f.expect("a deploy during a restart", time.Minute, "passing "+caughtUp)
		f.restart(time.Minute, func() { f.Write(inmemory.Name(0), "release/web", "v4") })
		f.expect("a missed deploy", 4*time.Second, "passing down maintenance")
		f.expect("after its handler", time.Minute, caughtUp)
	})
}

func TestAwaitEntryHandlersBesideAFailure(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		f.boot()
		time.Sleep(time.Minute)
		f.Write(inmemory.Name(0), "other/motd", "bad")
		f.expect("an unrelated failure", time.Minute, "maintenance critical passing")
		f.restart(500*time.Millisecond, nil)
		f.expect("a restart", time.Minute, "passing")
		f.restart(time.Minute, nil)
		f.expect("a reboot", 10*time.Second, "passing down maintenance critical passing")
		f.restart(time.Minute, func() { f.Write(inmemory.Name(0), "release/web", "v2") })
		time.Sleep(time.Second)
		f.restart(500*time.Millisecond, nil)
		f.expect("a restart while it catches up", 3*time.Second, "passing down maintenance")
		f.expect("after its handler", 10*time.Second, "maintenance critical passing")
	})
}

func TestRolloutRepairsHostThatAwaitsItsHandlers(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		f.Write(inmemory.Name(0), "release/web", "bad")
		f.boot()
		time.Sleep(time.Minute)
		f.restart(500*time.Millisecond, nil)
		f.expect("a failing handler", 5*time.Minute, "maintenance")
		if m, _ := f.Nth(0).View().Load().Member(inmemory.Name(1)); !strings.Contains(m.Registered[0].Output, `that of "release/web" fails`) {
			t.Errorf("the reason is %q", m.Registered[0].Output)
		}
		f.rollOut("v2", api.RolloutPromoted)
		f.expect("after the fix", 0, "maintenance critical passing")
	})
}

func TestFailedCandidateIsNotRepeated(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		f.boot()
		time.Sleep(time.Minute)
		session := f.Nth(0).Parts().Session
		expect := func(want int) {
			f.T.Helper()
			time.Sleep(5 * time.Minute)
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.failures != want {
				f.T.Errorf("the handler has failed %d times, want %d", f.failures, want)
			}
		}
		_, err := session.RolloutStart(f.T.Context(), api.RolloutStartRequest{
			Key: "release/web", Value: []byte("bad"), Options: api.RolloutOptions{Service: "web", OnFailure: "pause"},
		})
		f.Must(err)
		expect(1)
		_, err = session.RolloutControl(f.T.Context(), api.RolloutControlRequest{Key: "release/web", Action: "resume"})
		f.Must(err)
		expect(2)
	})
}

func TestAwaitEntryHandlersNeedsDataDir(t *testing.T) {
	cfg := agent.DefaultConfig()
	cfg.Bind, cfg.AwaitEntryHandlers = "127.0.0.1:0", true
	for _, step := range []func(*node.Agent, context.Context) error{(*node.Agent).Check, (*node.Agent).Start} {
		a, err := node.New(cfg, node.Options{})
		if err == nil {
			err = step(a, t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), "needs a data_dir") {
			t.Errorf("got %v", err)
		}
	}
}

func TestHandlersLearnOfRollouts(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		f.boot()
		time.Sleep(time.Minute)
		f.rollOut("v2", api.RolloutPromoted)
		restarted := make(chan struct{})
		go func() {
			defer close(restarted)
			for range 2 { // during the handlers of the candidate and of the return
				time.Sleep(4 * time.Second)
				f.restart(time.Second, nil)
				time.Sleep(2 * time.Second)
			}
		}()
		f.rollOut("bad", api.RolloutRolledBack)
		<-restarted
		f.Write(inmemory.Name(0), "release/web", "v3")
		time.Sleep(time.Minute)
		f.mu.Lock()
		defer f.mu.Unlock()
		if got, want := strings.Join(f.runs, " "), "v1: v2:candidate bad:candidate v2:rollback v3:"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// TestNewInstanceWaitsForItsRelease adds a deployed service by a reload, as 'gossip service init' does.
// Its check passes all the time, as that of an old release in the image of the host does.
func TestNewInstanceWaitsForItsRelease(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		const key = "deploy/web/release"
		cfg := agent.DefaultConfig()
		cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
		cfg.RetryJoin, cfg.RetryInterval = []string{inmemory.Addr(0).String()}, time.Second
		start := func() {
			passing := func(string) service.Status { return service.Passing }
			f.Agents[cfg.NodeName] = clustertest.StartAgent(t, f.Net, inmemory.Addr(1), cfg, host.Host{Shell: f.handle, Check: passing})
		}
		reload := func(services ...string) {
			cfg.Services = nil
			for _, name := range services {
				s, err := definition.ServiceFromObject(map[string]any{"name": name, "check": map[string]any{"tcp": "80", "interval": "2s"}}, true)
				f.Must(err)
				cfg.Services = append(cfg.Services, s)
			}
			_, err := f.Nth(1).Reload(cfg)
			f.Must(err)
		}
		expect := func(when string, wait time.Duration, want string) {
			f.T.Helper()
			for end := time.Now().Add(wait); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				if got := f.Nth(1).Parts().Services.Status("api") + " " + f.Nth(1).Parts().Services.Status("web"); string(got) != want {
					f.T.Fatalf("%s: got %q, want %q", when, got, want)
				}
			}
		}
		f.Write(inmemory.Name(0), key, "bad")
		start()
		reload("api")
		time.Sleep(time.Minute)

		cfg.AwaitEntryHandlers, cfg.EventHandlers = true, []string{"entry:" + key + "=./install"}
		reload("api", "web")
		expect("with a release that fails", time.Minute, "passing maintenance")
		reload("api", "web")
		expect("after another reload", time.Minute, "passing maintenance")
		f.Stop(cfg.NodeName)
		start()
		expect("after a restart", time.Minute, "passing maintenance")
		f.Write(inmemory.Name(0), key, "v1")
		expect("during the install", 4*time.Second, "passing maintenance")
		time.Sleep(8 * time.Second)
		expect("after the install", time.Minute, "passing passing")

		f.Write(inmemory.Name(0), key, "bad")
		reload("api", "web")
		expect("an instance that has served", time.Minute, "passing passing")
	})
}

// TestReloadTurnsAwaitEntryHandlersOn checks that the next start knows that the host was away.
func TestReloadTurnsAwaitEntryHandlersOn(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		cfg := agent.DefaultConfig()
		cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
		cfg.RetryJoin, cfg.EventHandlers = []string{inmemory.Addr(0).String()}, []string{"entry:release/=./deploy"}
		cfg.AwaitEntryHandlersSet = true // as false
		f.Agents[cfg.NodeName] = clustertest.StartAgent(t, f.Net, inmemory.Addr(1), cfg, host.Host{Shell: f.handle})
		f.Must(f.Register(1, `{"name": "web", "check": {"ttl": "1000h", "status": "passing"}}`))
		cfg.AwaitEntryHandlers = true
		_, err := f.Nth(1).Reload(cfg)
		f.Must(err)
		f.expect("after the reload", time.Minute, "passing")
		f.restart(10*time.Second, func() { f.Write(inmemory.Name(0), "release/web", "v2") })
		if !f.Nth(1).Parts().CatchUp.HeldAtStart() {
			t.Error("the host has started with its traffic")
		}
	})
}

// bootByDefault starts host 1 without await_entry_handlers. Its check always passes.
func (f *awaiting) bootByDefault(change func(*agent.Config)) {
	cfg := agent.DefaultConfig()
	cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
	cfg.RetryJoin, cfg.RetryInterval = []string{inmemory.Addr(0).String()}, time.Second
	cfg.EventHandlers = []string{"entry:release/=./deploy"}
	web, err := definition.ServiceFromObject(map[string]any{"name": "web", "check": map[string]any{"tcp": "80", "interval": "2s"}}, true)
	f.Must(err)
	cfg.Services = append(cfg.Services, web)
	if change != nil {
		change(&cfg)
	}

	passing := func(string) service.Status { return service.Passing }
	on := host.Host{Shell: f.handle, Check: passing}
	f.Agents[cfg.NodeName] = clustertest.StartAgent(f.T, f.Net, inmemory.Addr(1), cfg, on)
}

// expectHold checks that host 1 is out of traffic from now on, and gets it between two times.
func (f *awaiting) expectHold(when string, atLeast, atMost time.Duration) {
	f.T.Helper()
	began := time.Now()
	harness.Within(f.T, atMost, 10*time.Millisecond, harness.That(when+", the service passes", func() bool {
		return f.Nth(1).Parts().Services.Status("web") == service.Passing
	}))
	if took := time.Since(began); took < atLeast {
		f.T.Errorf("%s: the service passes after %v, want at least %v", when, took, atLeast)
	}
}

// expectTraffic checks that host 1 passes for the next ten seconds.
func (f *awaiting) expectTraffic(when string) {
	f.T.Helper()
	for range 1000 {
		if got := f.Nth(1).Parts().Services.Status("web"); got != service.Passing {
			f.T.Fatalf("%s: the service is %s", when, got)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestNewHostWaitsForFirstAttempts(t *testing.T) {
	const oneRun = 4500 * time.Millisecond
	for name, tt := range map[string]struct {
		prepare         func(*awaiting)
		change          func(*agent.Config)
		atLeast, atMost time.Duration
	}{
		"a good entry": {atLeast: oneRun, atMost: 2 * oneRun},
		"a bad entry": {
			prepare: func(f *awaiting) { f.Write(inmemory.Name(0), "release/web", "bad") },
			atLeast: oneRun, atMost: 2 * oneRun,
		},
		"an entry that changes faster than its handler runs": {
			prepare: func(f *awaiting) {
				writer := f.Nth(0).Parts().Session
				go func() {
					for i := range 30 {
						change := api.KVWrite{Key: "release/web", Value: fmt.Append(nil, i)}
						_, _ = writer.KVWrite(f.T.Context(), api.KVWriteRequest{Writes: []api.KVWrite{change}}) // fails after the stop
						time.Sleep(time.Second)
					}
				}()
			},
			atLeast: oneRun, atMost: 2 * oneRun,
		},
		"slow handlers": {
			prepare: func(f *awaiting) {
				for i := range 40 {
					f.Write(inmemory.Name(0), fmt.Sprint("release/", i), "v1")
				}
			},
			atLeast: 2 * time.Minute, atMost: 2*time.Minute + oneRun,
		},
		"no other member answers": {
			prepare: func(f *awaiting) { f.Stop(inmemory.Name(0)) },
			atMost:  2*time.Minute + oneRun,
		},
		"the setting is false": {change: func(c *agent.Config) { c.AwaitEntryHandlersSet = true }, atMost: 3 * time.Second},
		"no data folder":       {change: func(c *agent.Config) { c.DataDir = "" }, atMost: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withAwaiting(t, func(f *awaiting) {
				if tt.prepare != nil {
					tt.prepare(f)
				}
				f.bootByDefault(tt.change)
				f.expectHold("after the start", tt.atLeast, tt.atMost)
				f.expectTraffic("after the wait")
			})
		})
	}
}

func TestReturningHostWaitsOnlyForMissedEntries(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		stop := func(down time.Duration, missed string) {
			time.Sleep(time.Minute)
			f.Stop(inmemory.Name(1))
			if missed != "" {
				f.Write(inmemory.Name(0), "release/web", missed)
			}
			time.Sleep(down)
		}

		f.Must(f.Register(0, `{"name": "web"}`)) // otherwise host 1 has the last instance

		// Like 0.10.0, this run leaves no record of when it took traffic.
		f.bootByDefault(func(c *agent.Config) { c.AwaitEntryHandlersSet = true })
		stop(time.Second, "v2")
		f.bootByDefault(nil)
		f.expectTraffic("after an upgrade")

		stop(time.Second, "v3")
		f.bootByDefault(nil)
		f.expectTraffic("after a restart")

		stop(time.Minute, "")
		f.bootByDefault(nil)
		f.expectTraffic("after an absence without a change")

		stop(time.Minute, "v4")
		f.bootByDefault(nil)
		time.Sleep(time.Second)
		f.expectHold("after an absence with a change", 3*time.Second, 10*time.Second)

		stop(time.Minute, "v5")
		f.bootByDefault(nil)
		time.Sleep(2 * time.Second)
		f.Stop(inmemory.Name(1))
		f.bootByDefault(nil)
		f.expectHold("after a restart during the wait", 4*time.Second, 10*time.Second)
	})
}

func TestReturningHostKeepsTheLastInstance(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		miss := func(value string) {
			time.Sleep(time.Minute)
			f.Stop(inmemory.Name(1))
			f.Write(inmemory.Name(0), "release/web", value)
			time.Sleep(5 * time.Second)
			f.bootByDefault(nil)
		}
		f.bootByDefault(nil)
		miss("v2")
		f.expectTraffic("as the only instance")

		f.Must(f.Register(0, `{"name": "web"}`))
		miss("v3")
		time.Sleep(time.Second)
		if got := f.Nth(1).Parts().Services.Status("web"); got != service.Maintenance {
			t.Fatalf("beside another instance, the service is %s", got)
		}
		f.Must(f.Register(0, `{"name": "web", "check": {"ttl": "1h", "status": "critical"}}`))
		f.expectHold("after the other instance has failed", 0, time.Second)
	})
}

// splayed gives host 1 a handler that would hardly ever start within the time of a test.
func splayed(c *agent.Config) { c.EventHandlers = []string{"entry:release/,splay:1000h=./deploy"} }

// expectRuns checks all runs of handlers that have ended.
func (f *awaiting) expectRuns(when, want string) {
	f.T.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.runs, " "); got != want {
		f.T.Errorf("%s: the handlers have run for %q, want %q", when, got, want)
	}
}

func TestHostIgnoresSplayWhileItsServicesWait(t *testing.T) {
	for name, change := range map[string]func(*agent.Config){
		"by default":           func(*agent.Config) {},
		"await_entry_handlers": func(c *agent.Config) { c.AwaitEntryHandlers = true },
	} {
		t.Run(name, func(t *testing.T) {
			withAwaiting(t, func(f *awaiting) {
				f.bootByDefault(func(c *agent.Config) { splayed(c); change(c) })
				f.expectHold("after the start", 4*time.Second, 10*time.Second)
				f.expectRuns("when the service passes", "v1:")

				f.Write(inmemory.Name(0), "release/web", "v2")
				f.expectTraffic("after a later change")
				f.expectRuns("after a later change", "v1:")
			})
		})
	}
}

func TestOnlyServicesEndTheSplayOfANewHost(t *testing.T) {
	for want, tags := range map[string]map[string]string{"": nil, "v1:": {"role": "web"}} {
		withAwaiting(t, func(f *awaiting) {
			f.bootByDefault(func(c *agent.Config) {
				splayed(c)
				c.Services = nil
				c.Tags = tags
			})
			time.Sleep(10 * time.Second)
			f.expectRuns(fmt.Sprint("with the tags ", tags), want)
		})
	}
}

func TestReturningHostDoesNotWaitForSplay(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		miss := func(key, value string) {
			time.Sleep(time.Minute)
			f.Stop(inmemory.Name(1))
			f.Write(inmemory.Name(0), key, value)
			time.Sleep(time.Minute)
			f.bootByDefault(func(c *agent.Config) {
				splayed(c)
				c.EventHandlers = append(c.EventHandlers, "entry:other/=./apply")
			})
		}
		f.Must(f.Register(0, `{"name": "web"}`)) // otherwise host 1 has the last instance
		f.bootByDefault(splayed)

		miss("release/web", "v2")
		f.expectTraffic("with a handler that is not due")
		f.expectRuns("with a handler that is not due", "v1:")

		miss("other/motd", "hello")
		time.Sleep(time.Second)
		f.expectHold("with a handler that is due", 3*time.Second, 10*time.Second)
	})
}

// A deployed service waits for all handlers of its release, and the rest of the host does not.
func TestServiceThatAwaitsItsReleaseIgnoresSplay(t *testing.T) {
	withAwaiting(t, func(f *awaiting) {
		f.Write(inmemory.Name(0), "deploy/web/release", "r1")
		f.bootByDefault(func(c *agent.Config) {
			splayed(c)
			c.EventHandlers = append(c.EventHandlers, "entry:deploy/web/release,splay:1000h=./install")
			c.AwaitEntryHandlersSet = true // as false
		})
		f.expectHold("after the start", 4*time.Second, 10*time.Second)
		f.expectRuns("when the service passes", "r1:")
	})
}
