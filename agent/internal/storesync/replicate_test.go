package storesync

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// fleet connects agents in memory.
type fleet struct {
	agents    []*agent
	loss      float64
	massStart bool

	mu     sync.Mutex
	random *rand.Rand
	cut    bool // between the first half of the agents and the others
	asked  int
	pushes int
	onPush func(from *agent, msgs [][]byte)
	bytes  int
}

type agent struct {
	*fleet
	index int
	store *kv.Store
	sync  *Sync
}

const latency = time.Millisecond

func newCluster(ctx context.Context, size int, loss float64) *fleet {
	c := &fleet{loss: loss, random: rand.New(rand.NewPCG(1, uint64(size)))}
	for range size {
		c.add(ctx)
	}
	first := c.agents[0].sync
	for _, a := range c.agents {
		a.store.SetID(first.admission.ID())
		if loss > 0 {
			go a.compareDigests(ctx)
		}
	}
	first.record(first.cfg.Self, kv.Compared{}, nil) // no assessor finds it complete
	return c
}

func (c *fleet) add(ctx context.Context) *agent {
	a := &agent{fleet: c, index: len(c.agents)}
	seen, repairs := view.NewStore(a.name()), antientropy.NewRepairer[string]()
	store, _, err := entries.Open(ctx, entries.Config{
		Self: a.name(), Limit: 64 << 20, TombstoneTTL: time.Hour, View: seen, Network: a, Call: a.Call, Repairs: repairs,
		Now: time.Now, Log: hclog.NewNullLogger(),
	})
	if err != nil {
		panic(err)
	}
	a.sync = Start(ctx, Config{Self: a.name(), Store: store, Repairs: repairs, View: seen, Cluster: a, Now: time.Now, Log: hclog.NewNullLogger()})
	a.store = a.sync.identity.kv
	a.sync.identity.settle()
	c.mu.Lock()
	c.agents = append(c.agents, a)
	c.mu.Unlock()
	var members []*view.Member
	for _, other := range c.agents {
		members = append(members, &view.Member{Name: other.name(), Status: view.StatusAlive, DelegateMax: view.GossipVersion})
	}
	slices.SortFunc(members, func(a, b *view.Member) int { return strings.Compare(a.Name, b.Name) })
	for _, other := range c.agents {
		other.sync.cfg.View.Publish(members)
		other.sync.cfg.Repairs.Wake()
	}
	return a
}

func (a *agent) name() string { return fmt.Sprint(a.index) }

// arrives decides whether a packet reaches another agent.
func (a *agent) arrives(to *agent) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	half := len(a.agents) / 2
	return a.random.Float64() >= a.loss && (!a.cut || a.index < half == (to.index < half))
}

func (a *agent) pick() *agent {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.agents[(a.index+1+a.random.IntN(len(a.agents)-1))%len(a.agents)]
}

// compareDigests stands in for antientropy.Comparer. Once the other stores are idle, only digests find
// an entry of which all pushes were lost.
func (a *agent) compareDigests(ctx context.Context) {
	timing := antientropy.Timing{Gossip: 200 * time.Millisecond, PushPull: 30 * time.Second}
	schedule := antientropy.NewSchedule(time.Now(), timing, len(a.agents), rand.New(rand.NewPCG(2, uint64(a.index))))
	for life.Sleep(ctx, schedule.Pause(1)) == nil {
		if to := a.pick(); a.arrives(to) && to.arrives(a) && to.store.Digest() != a.store.Digest() {
			a.sync.cfg.Repairs.Differs(to.name())
		}
	}
}

func (a *agent) FetchMembers(context.Context, string, bool) error { return nil }

func (a *agent) Settings() (name string, keys [][]byte, seeds []string, self string) {
	return "", nil, nil, a.name()
}

func (a *agent) Contacts() cluster.Contacts { return cluster.Contacts{None: true, Seeks: true} }

func (a *agent) InMassStart() bool { return a.massStart }

func (a *agent) Search() ready.Search { return ready.Search{} }

func (a *agent) Moved() {}
func (*agent) Found()   {}

func (a *agent) EntryRoom() int { return 1300 }

func (a *agent) PushEntry(msg []byte, own bool) { a.PushEntries([][]byte{msg}, own) }

func (a *agent) Overloaded() {}

func (a *agent) DirectPeers() int { return 0 }

func (a *agent) PushEntries(msgs [][]byte, _ bool) {
	a.mu.Lock()
	if a.pushes++; a.onPush != nil {
		a.onPush(a, msgs)
	}
	next := a.agents[(a.index+1)%len(a.agents)]
	a.mu.Unlock()
	for _, to := range []*agent{next, a.pick(), a.pick()} {
		if a.arrives(to) {
			time.AfterFunc(latency, func() {
				for _, msg := range msgs {
					to.sync.replicator.Receive(msg)
				}
			})
		}
	}
}

func (a *agent) Call(_ context.Context, member string, kind uint8, question []byte, o peer.Options) (peer.Reply, error) {
	var to *agent
	for _, other := range a.agents {
		if other.name() == member {
			to = other
		}
	}
	for attempt := range 3 {
		if a.arrives(to) && to.arrives(a) {
			time.Sleep(2 * latency)
			answer, err := map[uint8]peer.Handler{
				peer.KindCompareIn: to.sync.replicator.AnswerIn, peer.KindComparePublic: to.sync.replicator.AnswerPublic, peer.KindClaim: to.sync.identity.AnswerClaim,
				peer.KindVersion: func(string, []byte, int) ([]byte, error) { return nil, nil },
			}[kind](a.name(), question, kv.MaxAnswer)
			if err != nil {
				err = &peer.RefusedError{Reason: err.Error()}
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			a.asked++
			a.bytes += len(question) + len(answer)
			return peer.Reply{Body: answer}, err
		}
		time.Sleep(cmp.Or(o.Wait, 300*time.Millisecond) << attempt) // as peer.Ask does
	}
	return peer.Reply{}, peer.ErrNoAnswer
}

func (a *agent) write(t *testing.T, key, value string) {
	t.Helper()
	entries, err := a.store.Write(time.Now(), kv.Write{Key: key, Value: []byte(value)})
	if err != nil {
		t.Fatal(err)
	}
	a.sync.replicator.Spread(entries...)
}

// converge returns the time until all stores are equal.
func (c *fleet) converge(t *testing.T, limit time.Duration) time.Duration {
	t.Helper()
	return harness.Within(t, limit, 10*time.Millisecond, harness.That("equal stores", func() bool {
		synctest.Wait() // otherwise, stores change while they are compared
		equal := true
		for _, a := range c.agents {
			equal = equal && a.store.Digest() == c.agents[0].store.Digest()
		}
		return equal
	}))
}

func test(t *testing.T, size int, loss float64, f func(t *testing.T, c *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))) // versions have no time before 2025
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute) // packets under way
		defer cancel()
		f(t, newCluster(ctx, size, loss))
	})
}

// In a mass start all stores are partial. Only a few agents then compare with all others at once.
func TestMassStartBoundsComparisons(t *testing.T) {
	t.Parallel()
	const size = 80
	asked := func(massStart bool) (n int) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			c := &fleet{massStart: massStart, random: rand.New(rand.NewPCG(1, size))}
			for range size {
				c.add(ctx).store.SetID(c.agents[0].sync.admission.ID())
			}
			time.Sleep(time.Second)
			cancel()
			time.Sleep(time.Minute)
			c.mu.Lock()
			defer c.mu.Unlock()
			n = c.asked
		})
		return n
	}
	if usual, bounded := asked(false), asked(true); bounded < size || 2*bounded > usual {
		t.Errorf("%d requests in a mass start, and %d otherwise", bounded, usual)
	}
}

func TestLoss(t *testing.T) {
	test(t, 30, 0.1, func(t *testing.T, c *fleet) {
		for i := range 200 {
			c.agents[i%30].write(t, fmt.Sprint("key", i%150), fmt.Sprint(i))
			time.Sleep(5 * time.Millisecond)
		}
		c.converge(t, 10*time.Second)
		if got := c.agents[0].store.Stats().Entries; got != 150 {
			t.Errorf("got %d entries, want 150", got)
		}
	})
}

func TestPartition(t *testing.T) {
	test(t, 30, 0, func(t *testing.T, c *fleet) {
		c.agents[0].write(t, "both", "old")
		c.cut = true
		for i := range 100 {
			c.agents[i%15].write(t, fmt.Sprint("left", i), "x")
			c.agents[15+i%15].write(t, fmt.Sprint("right", i), "x")
			c.agents[i%30].write(t, "both", fmt.Sprint(i))
			time.Sleep(20 * time.Millisecond)
		}
		c.mu.Lock()
		c.cut = false
		c.mu.Unlock()
		c.converge(t, 15*time.Second)
		if got := c.agents[7].store.Stats().Entries; got != 201 {
			t.Errorf("got %d entries, want 201", got)
		}
		if got := string(c.agents[7].store.Get("both").Value); got != "99" {
			t.Errorf("got %q, want the newest value, 99", got)
		}
	})
}

func TestLargeValues(t *testing.T) {
	test(t, 30, 0, func(t *testing.T, c *fleet) {
		for i := range 5 {
			c.agents[i].write(t, fmt.Sprint("file", i), strings.Repeat("x", kv.MaxValue))
		}
		if took := c.converge(t, 10*time.Second); took > time.Second {
			t.Errorf("took %v", took)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if limit := 5 * 30 * kv.MaxValue * 3 / 2; c.bytes > limit {
			t.Errorf("%d MiB were sent, want at most %d: each value about once to each agent", c.bytes>>20, limit>>20)
		}
	})
}

func TestNewMember(t *testing.T) {
	test(t, 5, 0, func(t *testing.T, c *fleet) {
		for i := range 5000 {
			e, err := c.agents[0].store.Write(time.Now(), kv.Write{Key: fmt.Sprint("key", i), Value: make([]byte, 800)})
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range c.agents[1:] {
				a.store.Load(e...)
			}
		}
		c.add(c.agents[0].sync.life)
		if took := c.converge(t, 10*time.Second); took > time.Second {
			t.Errorf("the new member had all entries after %v", took)
		}
	})
}

// TestIdle: equal stores cost one short question a minute.
func TestIdle(t *testing.T) {
	test(t, 10, 0, func(t *testing.T, c *fleet) {
		c.agents[0].write(t, "key", "value")
		time.Sleep(time.Minute)
		c.mu.Lock()
		c.asked, c.bytes = 0, 0
		c.mu.Unlock()
		time.Sleep(10 * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if want := 10 * 10; c.asked < want*8/10 || c.asked > want*12/10 || c.bytes > c.asked*70 {
			t.Errorf("%d questions and %d bytes, want about %d of at most 70 bytes, with the ID", c.asked, c.bytes, want)
		}
	})
}

func (a *agent) report(t *testing.T, check, status int) {
	t.Helper()
	key := fmt.Sprintf("_service/%d/%d", a.index, check)
	if err := a.sync.cfg.Store.WriteReserved(kv.Write{Key: key, Value: fmt.Append(nil, status)}); err != nil {
		t.Fatal(err)
	}
}

// TestStorm: the pushes and comparisons of an agent do not grow with the number of changes. Before and
// after, a single change is sent at once.
func TestStorm(t *testing.T) {
	const agents, seconds = 30, 10
	for loss, limit := range map[float64]time.Duration{0: 2 * time.Second, 0.1: 10 * time.Second} {
		t.Run(fmt.Sprint("loss ", loss), func(t *testing.T) {
			test(t, agents, loss, func(t *testing.T, c *fleet) {
				single := func(status int) {
					time.Sleep(30 * time.Second)
					if c.agents[3].report(t, 0, status); loss == 0 {
						c.converge(t, 20*latency)
					}
				}
				single(-1)
				changes := 0
				storm := func(seconds int) (pushes, asked float64) { // of an agent in a second
					c.mu.Lock()
					c.asked, c.pushes = 0, 0
					c.mu.Unlock()
					for end := changes + seconds*200; changes < end; changes++ {
						c.agents[changes%agents].report(t, changes/agents%10, changes)
						time.Sleep(5 * time.Millisecond)
					}
					c.mu.Lock()
					defer c.mu.Unlock()
					return float64(c.pushes) / float64(agents*seconds), float64(c.asked) / float64(agents*seconds)
				}
				// The first busyRate changes are pushed one by one. Each round then has two pushes.
				if pushes, asked := storm(1); pushes > 70 || asked > 5 {
					t.Errorf("in the first second, an agent pushes %.1f times and asks %.1f questions", pushes, asked)
				}
				if pushes, asked := storm(seconds - 1); pushes > 10.5 || asked > 1 {
					t.Errorf("for 200 changes a second, an agent pushes %.1f times and asks %.1f questions", pushes, asked)
				}
				c.converge(t, limit)
				single(-2)
			})
		})
	}
}

// TestDirectEntries: during rounds, an entry that its writer has sent to all members is merged, and
// not forwarded. At other times it takes the usual way.
func TestDirectEntries(t *testing.T) {
	test(t, 3, 0, func(t *testing.T, c *fleet) {
		time.Sleep(30 * time.Second)
		const key = kv.ServicePrefix + "x/web"
		writer := kv.New(kv.Config{Writer: "x"})
		written, err := writer.WriteReserved(time.Now(), kv.Write{Key: key, Value: []byte("{}")})
		if err != nil {
			t.Fatal(err)
		}
		a, msg := c.agents[0], written[0].AppendMessage(nil, "x", 1300)
		c.mu.Lock()
		c.onPush = func(from *agent, msgs [][]byte) { // the other stores prove nothing: comparisons fetch the entry
			if from == a && bytes.Contains(slices.Concat(msgs...), []byte("web")) {
				t.Error("the receiver has forwarded the entry")
			}
		}
		c.mu.Unlock()
		if a.sync.replicator.CollectDirect(msg) {
			t.Error("a single change waits for a round")
		}
		for i := range 100 {
			a.report(t, i%10, i)
		}
		if a.sync.replicator.CollectDirect(msg[:len(msg)-1]) || !a.sync.replicator.CollectDirect(msg) {
			t.Error("during rounds, want only the intact message collected")
		}
		time.Sleep(500 * time.Millisecond)
		if a.store.Get(key) == nil {
			t.Error("the receiver lacks the entry")
		}
	})
}

// TestImportDuringStorm: entries of users that were not pushed do not wait for the slow comparisons.
func TestImportDuringStorm(t *testing.T) {
	const agents, keys = 12, 512 // twice as many as one request pushes
	test(t, agents, 0, func(t *testing.T, c *fleet) {
		storm := func(seconds int) {
			for i := range seconds * 100 {
				c.agents[i%agents].report(t, 0, i)
				time.Sleep(10 * time.Millisecond)
			}
		}
		storm(10)
		var writes []kv.Write
		for i := range keys {
			writes = append(writes, kv.Write{Key: fmt.Sprint("key", i), Value: []byte("x")})
		}
		entries, err := c.agents[0].store.Write(time.Now(), writes...)
		if err != nil {
			t.Fatal(err)
		}
		c.agents[0].sync.replicator.Spread(entries...)
		storm(9)
		for _, a := range c.agents {
			if got := a.store.Stats().Entries; got != keys {
				t.Errorf("agent %d has %d of %d entries", a.index, got, keys)
			}
		}
	})
}

// TestTailWithoutStart: an agent that has missed a definition fetches it with the next status.
func TestTailWithoutStart(t *testing.T) {
	test(t, 2, 0, func(t *testing.T, c *fleet) {
		definition := strings.Repeat("d", 100)
		write := func(status string) kv.Write {
			return kv.Write{Key: "_service/0/web", Value: []byte(definition + status), Stable: len(definition)}
		}
		time.Sleep(30 * time.Second)
		if _, err := c.agents[0].store.WriteReserved(time.Now().Add(-time.Minute), write("passing")); err != nil { // is not sent
			t.Fatal(err)
		}
		if err := c.agents[0].sync.cfg.Store.WriteReserved(write("critical")); err != nil {
			t.Fatal(err)
		}
		c.converge(t, 20*latency)
	})
}

// Members with two stores exchange their services, and nothing that operators wrote: neither by pushes
// of small, large or unbound forms, nor by comparisons.
func TestTwoStoresStayApart(t *testing.T) {
	test(t, 4, 0, func(t *testing.T, c *fleet) {
		time.Sleep(10 * time.Second)
		for i, a := range c.agents {
			a.store.ReplaceID(kv.ID{Name: fmt.Sprint("store", i/2)})
		}
		for _, a := range c.agents {
			a.write(t, "small"+a.name(), "x")
			a.write(t, "large"+a.name(), strings.Repeat("x", 2000))
			a.report(t, 0, 1)
			for _, to := range c.agents {
				to.sync.replicator.Receive(a.store.Get("small"+a.name()).AppendMessage(nil, a.name(), 1300))
			}
		}
		time.Sleep(10 * time.Minute)
		for i, a := range c.agents {
			for j, writer := range c.agents {
				for _, key := range []string{"small", "large"} {
					if has := a.store.Get(key+writer.name()) != nil; has != (i/2 == j/2) {
						t.Errorf("agent %d has %s of agent %d: %t", i, key, j, has)
					}
				}
				if a.store.Get("_service/"+writer.name()+"/0") == nil {
					t.Errorf("agent %d lacks the service of agent %d", i, j)
				}
			}
		}
	})
}

// No invited agent of a new cluster is ready before its founder has asked all members.
func TestFounderCollectsInMassStart(t *testing.T) {
	t.Parallel()
	const size = 80
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.Sleep(time.Minute)
		defer cancel()
		c := &fleet{massStart: true, random: rand.New(rand.NewPCG(1, size))}
		for range size {
			c.add(ctx).store.SetID(c.agents[0].sync.admission.ID())
		}
		founder := c.agents[0].sync
		if err := founder.Declare(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(size * 2 * latency) // too short for one comparison after the other
		if member, _, _ := founder.wanted(); member != "" {
			t.Errorf("it still waits for member %s", member)
		}
	})
}
