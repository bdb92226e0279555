package rollouts

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// Without a rollout, each agent has one goroutine for rollouts, which waits for changes of entries.
// So nothing can fire a timer or send a message.
func TestIdleClusterHasNoTrafficAndNoTimer(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		idle := func(when string) (packets uint64) {
			time.Sleep(time.Minute)
			before := f.net.Counters()
			time.Sleep(3 * time.Minute)
			synctest.Wait()
			found := goroutines(`(?m)^\S+/internal/(deploy|update)[./]`)
			if len(found) != len(f.hosts) || strings.Count(strings.Join(found, ""), "kv.(*Watcher).Wait") != len(f.hosts) {
				t.Errorf("%s: want one waiting goroutine in each agent, got:\n%s", when, strings.Join(found, "\n\n"))
			}
			after := f.net.Counters()
			// An idle agent connects only to exchange state, at random times and about once in ten minutes.
			// Chance reaches this limit, one connection a minute, in less than one of a million runs.
			if dials := after.Dials - before.Dials; dials >= 3*uint64(len(f.hosts)) {
				t.Errorf("%s: %d connections in three minutes", when, dials)
			}
			return after.Packets - before.Packets
		}
		packets := idle("before a rollout")
		for _, tc := range []struct {
			release string
			state   api.RolloutState
		}{{"v2", api.RolloutPromoted}, {"500", api.RolloutRolledBack}} {
			f.start(0, tc.release)
			f.result(0, tc.state, "")
			// Comparisons have random intervals, so the packets vary by about 2 %.
			if p := idle(string(tc.state)); p > packets+packets/20 {
				t.Errorf("%s: %d packets, but %d before the first rollout", tc.state, p, packets)
			}
		}
	})
}

// Members that finish shortly after each other share a record of the driver. Their last reports are delayed,
// and the next rollout may begin before these.
func TestDriverWritesFewRecords(t *testing.T) {
	const hosts, gap = 12, 4 * time.Millisecond
	withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
		for range hosts - 1 {
			time.Sleep(gap) // between their checks
			f.add(false)
		}
		time.Sleep(5 * time.Second)
		allButOne := func(o *api.RolloutOptions) { o.Waves, o.MaxUnavailable = "100%", fmt.Sprint(hosts-1) }
		r := f.start(0, "v2", allButOne)
		cl, records := f.client(0), map[string]bool{}
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end); {
			time.Sleep(gap)
			e, _, err := cl.KVGet(t.Context(), "_rollout/"+r.ID+"/progress/"+name(0))
			f.must(err)
			records[string(e.Value)] = true
		}
		if delete(records, ""); len(records) < 2 || len(records) > 4 {
			t.Errorf("got %d records, want 2 to 4: %v", len(records), records)
		}
		f.result(0, api.RolloutPromoted, "")
		f.start(0, "v3", allButOne)
		f.result(0, api.RolloutPromoted, "")
		f.settles("v3", hosts-1)
	})
}

// goroutines returns the stacks in the caller's bubble that match a pattern.
func goroutines(pattern string) (found []string) {
	buf := make([]byte, 64<<20)
	stacks := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
	bubble, match := regexp.MustCompile(`synctest bubble \d+\b`), regexp.MustCompile(pattern)
	for _, stack := range stacks {
		if bubble.FindString(stack) == bubble.FindString(stacks[0]) && match.MatchString(stack) {
			found = append(found, stack)
		}
	}
	return found
}

// BenchmarkWave measures what gossip adds to a wave, in real time with 100 agents on the loopback
// interface. Handlers return at once, and there is no check and no configured wait. The time of the
// start and of the promotion is shared among the waves. The goal is 250 ms. All agents share the
// processors, so large waves take longer than on separate hosts.
func BenchmarkWave(b *testing.B) {
	const waves = 4
	size, sizes := 100, []int{1, 5, 25}
	if testing.Short() { // 100 agents need a machine of their own
		size, sizes = 20, sizes[:2]
	}
	var runs atomic.Int64
	agents := startAgents(b, size, func() { runs.Add(1) })
	cfg, cl := client.Config{Addr: agents[size-1].RPCAddr()}, nodetest.Dial(b, agents[size-1])
	rollouts := int64(0)
	for _, members := range sizes {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			o := api.RolloutOptions{
				Service: "web", Waves: "25%,50%,75%,100%", MaxUnavailable: fmt.Sprint(members), Watch: seconds(0), Drain: seconds(0),
				Force: true, // the selection leaves out members that serve
			}
			for i := range members * waves {
				o.Members = append(o.Members, name(i))
			}
			for b.Loop() {
				rollouts++
				r, err := cl.RolloutStart(b.Context(), api.RolloutStartRequest{Key: key, Value: fmt.Append(nil, rollouts), Options: o})
				if err == nil {
					r, err = client.FollowRollout(b.Context(), cfg, r.ID, func(api.Rollout) {})
				}
				if err != nil || r.State != api.RolloutPromoted || r.Waves != waves || r.Updated != members*waves {
					b.Fatalf("%d members updated, state %q, reason %q, error %v", r.Updated, r.State, r.Reason, err)
				}
				b.StopTimer()
				agenttest.Poll(b, "the handlers of all agents", func() bool { return runs.Load() >= rollouts*int64(size) }, func() string { return fmt.Sprint(runs.Load()) })
				b.StartTimer()
			}
			b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N*waves), "ms/wave")
		})
	}
}

// startAgents returns a cluster in which each agent has a data directory and the service web.
func startAgents(b *testing.B, n int, handler func()) []*node.Agent {
	var agents []*node.Agent
	ctx := host.With(b.Context(), host.Host{Shell: func(string, []string, []byte) error { handler(); return nil }})
	b.Cleanup(func() { // at once, or the remaining agents would examine each failure
		var all sync.WaitGroup
		for _, a := range agents {
			all.Go(func() { nodetest.Stop(b, a) })
		}
		all.Wait()
	})
	for i := range n {
		cfg := agenttest.Config(name(i))
		cfg.Profile, cfg.LogLevel, cfg.DataDir, cfg.EventHandlers = "lan", "ERR", b.TempDir(), []string{"entry:release/=./deploy"}
		if i > 0 {
			cfg.StartJoin = []string{agents[0].GossipAddr()}
		}
		a, err := node.New(cfg, node.Options{})
		if err == nil {
			err = a.Start(ctx)
		}
		if err != nil {
			b.Fatal(err)
		}
		agents = append(agents, a)
		if _, err := a.Session().ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(`{"name":"web","port":80}`)}); err != nil {
			b.Fatal(err)
		}
	}
	for _, a := range agents {
		serving := func() (count int) {
			for i := range n {
				if web(a, name(i)).Available() {
					count++
				}
			}
			return count
		}
		agenttest.Poll(b, "all instances", func() bool { return serving() == n }, func() string { return fmt.Sprint(serving()) })
	}
	return agents
}
