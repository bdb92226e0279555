//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// startStoreCluster starts n agents that accept any rate of writes, with a new data directory for
// each.
func (b *bench) startStoreCluster(n int) (*cluster, error) {
	return b.start(b.storeAgents(), n)
}

// storeAgents returns the kind of gossip agents that accept any rate of writes.
func (b *bench) storeAgents() agentKind {
	return b.gossip(agentKind{flags: []string{"-kv-write-rate=1000000"}})
}

// write writes an entry through an agent.
func (c *cluster) write(a *agent, key string, value []byte) (api.Entry, error) {
	resp, err := a.rpc.KVWrite(c.ctx, api.KVWrite{Key: key, Value: value})
	if err := cmp.Or(err, resp.Err()); err != nil {
		return api.Entry{}, fmt.Errorf("%s: write %s: %w", a.name, key, err)
	}
	if resp.Unsaved != "" {
		return api.Entry{}, fmt.Errorf("%s: write %s: not saved: %s", a.name, key, resp.Unsaved)
	}
	return resp.Entries[0], nil
}

// writeMany writes count entries of size bytes, through the agents in turn.
func (c *cluster) writeMany(agents []*agent, prefix string, count, size int) error {
	value := make([]byte, size)
	errs := make([]error, len(agents))
	var all sync.WaitGroup
	for i, a := range agents {
		all.Go(func() {
			for k := i; k < count && errs[i] == nil; k += len(agents) {
				_, errs[i] = c.write(a, fmt.Sprint(prefix, k), value)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// awaitEqualStores waits until the agents have this number of entries, and equal digests. It polls
// one agent until it matches the first, and then goes on to the next. It returns the time since
// began.
func (c *cluster) awaitEqualStores(agents []*agent, entries int, began time.Time) (time.Duration, error) {
	agreeing := 0 // agents[:agreeing] have all entries, and the same digest
	digest := ""
	for agreeing < len(agents) {
		next := agents[agreeing]
		stats, err := agentstatus.Read(c.ctx, next.rpc)
		if err != nil {
			return 0, err
		}

		kv := stats.Store
		hasAll := kv.Entries == entries
		if hasAll && (agreeing == 0 || kv.Digest == digest) {
			digest = kv.Digest
			agreeing++
			continue
		}

		if time.Since(began) > stepTimeout {
			return 0, fmt.Errorf("%s has %d of %d entries after %v, digest %s; others have %s",
				next.name, kv.Entries, entries, stepTimeout, kv.Digest, digest)
		}
		if hasAll {
			// Only the digest differs. That of the earlier agents may be the outdated one, so start over.
			agreeing = 0
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(began), nil
}

// seenKey is a change that a watcher received.
type seenKey struct {
	key string
	at  time.Time
}

// awaitKey waits until n watchers have received a key.
func awaitKey(seen <-chan seenKey, key string, n int, began time.Time) (time.Duration, error) {
	last := began
	deadline := time.After(stepTimeout)
	for n > 0 {
		select {
		case s := <-seen:
			if s.key == key {
				last = s.at
				n--
			}
		case <-deadline:
			return 0, fmt.Errorf("%d watchers did not receive %s within %v", n, key, stepTimeout)
		}
	}
	return last.Sub(began), nil
}

// testSpread measures how long a write takes to reach the watchers on all agents, and compares etcd.
func (b *bench) testSpread() error {
	c, err := b.startStoreCluster(b.set.large)
	if err != nil {
		return err
	}
	defer c.stop()

	// Start a watcher on each agent. Each reports once to ready: nil when it has its first list, or
	// the error that has ended it before.
	ctx, cancel := context.WithCancel(b.ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	seen := make(chan seenKey, 10*b.set.large)
	ready := make(chan error, b.set.large)
	for _, a := range c.agents {
		var first sync.Once
		report := func(err error) { first.Do(func() { ready <- err }) }
		watching.Go(func() {
			listed := func() { report(nil) }
			err := a.watchEntries(ctx, "spread/", seen, listed)
			report(err)
		})
	}
	for range c.agents {
		if err := <-ready; err != nil {
			return err
		}
	}

	// If etcd is measured, it gets as many watchers. Otherwise etcd stays nil.
	var etcd *etcdCluster
	if b.set.peers && b.installed("etcd", "--version") != "" && b.installed("etcdctl", "version") != "" {
		if etcd, err = startEtcd(ctx, "etcd", b.dir, b.subnet); err != nil {
			return err
		}
		defer etcd.stop()
		if err := etcd.watch(ctx, "etcdctl", len(c.agents), "spread/"); err != nil {
			return err
		}
	}
	b.sleep(3 * time.Second)

	// Write to gossip and etcd alternately. A write runs in the background, because only its
	// arrival at the watchers is timed.
	var gossipTimes, etcdTimes []float64
	value := bytes.Repeat([]byte("x"), 1024)
	for i := range 30 {
		key := fmt.Sprint("spread/", i)
		began := time.Now()
		go func() { _, _ = c.write(c.agents[rand.IntN(len(c.agents))], key, value) }() //nolint:gosec // any will do
		took, err := awaitKey(seen, key, len(c.agents), began)
		if err != nil {
			return err
		}
		gossipTimes = append(gossipTimes, took.Seconds()*1000)
		time.Sleep(200 * time.Millisecond)

		if etcd == nil {
			continue
		}
		began = time.Now()
		go func() { _ = etcd.put(ctx, i, key, value) }()
		if took, err = awaitKey(etcd.seen, key, len(c.agents), began); err != nil {
			return fmt.Errorf("etcd: %w", err)
		}
		etcdTimes = append(etcdTimes, took.Seconds()*1000)
		time.Sleep(200 * time.Millisecond)
	}

	report := func(program string, took []float64) {
		what := fmt.Sprintf("a write of 1 KiB reaches watchers on all of %d agents, %d times", len(c.agents), len(took))
		b.put(program, what, "ms", atMost(40), took...)
		b.put(program, "the median of them", "ms", relative(1, "etcd"), median(took))
		b.put(program, "the slowest of them", "ms", atMost(100), slices.Max(took))
	}
	report(gossip, gossipTimes)
	if etcd != nil {
		report("etcd", etcdTimes)
	}
	return nil
}

// watchEntries sends what a watcher receives to seen, and calls listed when it has all entries.
func (a *agent) watchEntries(ctx context.Context, prefix string, seen chan<- seenKey, listed func()) error {
	cl, err := a.newClient(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }()

	err = cl.KVWatch(ctx, prefix, func(entries []api.Entry, all bool) error {
		if all {
			listed()
		}
		for _, e := range entries {
			select {
			case seen <- seenKey{e.Key, time.Now()}:
			case <-ctx.Done():
			}
		}
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("%s: watch: %w", a.name, err)
}

// testReturn measures how long a member that was down takes to have what has changed.
func (b *bench) testReturn() error {
	const size, changes = 10, 1000
	c, err := b.startStoreCluster(size)
	if err != nil {
		return err
	}
	defer c.stop()

	if err := c.writeMany(c.agents, "old/", 100, 100); err != nil {
		return err
	}
	if _, err := c.awaitEqualStores(c.agents, 100, time.Now()); err != nil {
		return err
	}

	// Kill one agent, and make the changes without it.
	const gone = size / 2
	c.agents[gone].kill()
	others := c.others(c.agents[gone])
	if err := c.writeMany(others, "new/", changes, 100); err != nil {
		return err
	}
	if _, err := c.awaitEqualStores(others, 100+changes, time.Now()); err != nil {
		return err
	}
	b.sleep(10 * time.Second) // the others have marked it as failed

	took, err := c.timeCatchUp(gone, 100+changes)
	if err != nil {
		return err
	}
	b.add("a member returns after 1,000 changes: from its start until it has them", "ms", atMost(1000), ms(took))
	return nil
}

// timeCatchUp starts agent i, and returns how long it takes until it has the entries of the first
// agent. The agent either replaces one that was killed, or is added to the cluster.
func (c *cluster) timeCatchUp(i, entries int) (time.Duration, error) {
	if err := c.invite(i + 1); err != nil {
		return 0, err
	}
	began := time.Now()
	a, err := c.spawn(i)
	if err != nil {
		return 0, err
	}
	if i < len(c.agents) {
		c.agents[i] = a
	} else {
		c.agents = append(c.agents, a)
	}

	if err := c.connect(a); err != nil {
		return 0, err
	}
	return c.awaitEqualStores([]*agent{c.agents[0], a}, entries, began)
}

// testNew measures how long a new member takes to have a large store, and how much memory all agents use.
func (b *bench) testNew() error {
	const entries, total = 20_000, 16 << 20
	c, err := b.startStoreCluster(3)
	if err != nil {
		return err
	}
	defer c.stop()

	// In the background, track the largest growth in memory of the three original agents.
	idle, err := c.agents[0].memory("RssAnon")
	if err != nil {
		return err
	}
	stopSampling := sampleMemoryGrowth(slices.Clone(c.agents), idle)
	defer stopSampling()

	// Fill the store in batches.
	for written := 0; written < entries; written += 500 {
		var writes []api.KVWrite
		for i := range 500 {
			writes = append(writes, api.KVWrite{Key: fmt.Sprint("new/", written+i), Value: make([]byte, total/entries)})
		}
		if _, err := c.agents[0].rpc.KVWrite(b.ctx, writes...); err != nil {
			return err
		}
	}

	if _, err := c.awaitEqualStores(c.agents, entries, time.Now()); err != nil {
		return err
	}
	took, err := c.timeCatchUp(3, entries)
	if err != nil {
		return err
	}
	b.add("a new member receives 16 MiB in 20,000 entries: from its start", "ms", atMost(3000), ms(took))
	b.sleep(5 * time.Second) // it saves them
	worst := stopSampling()

	stats, err := agentstatus.Read(b.ctx, c.agents[0].rpc)
	if err != nil {
		return err
	}
	size := float64(stats.Store.Size)
	b.add("largest additional memory of the other agents, relative to the size of the store", "", atMost(3), worst/size)
	return nil
}

// sampleMemoryGrowth reads the memory of the agents in the background until stop is called. stop
// returns the most bytes that one agent has used above idle, and may be called repeatedly.
func sampleMemoryGrowth(agents []*agent, idle float64) (stop func() float64) {
	worst := 0.0
	done := make(chan struct{})
	var sampling sync.WaitGroup
	sampling.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-done:
				return
			}
			for _, a := range agents {
				used, _ := a.memory("RssAnon")
				worst = max(worst, used-idle)
			}
		}
	})

	return sync.OnceValue(func() float64 {
		close(done)
		sampling.Wait()
		return worst
	})
}

// testWriteRate writes 1,000 entries a second through three agents.
func (b *bench) testWriteRate() error {
	const rate, seconds, callersPerAgent = 1000, 10, 8
	c, err := b.startStoreCluster(3)
	if err != nil {
		return err
	}
	defer c.stop()

	// Each caller has its own connection. The callers take the writes in turn, and write k is due
	// k/rate seconds after the start.
	var all sync.WaitGroup
	callers := len(c.agents) * callersPerAgent
	errs := make([]error, callers)
	began := time.Now()
	for i := range callers {
		all.Go(func() {
			a := c.agents[i%len(c.agents)]
			cl, err := a.newClient(b.ctx)
			if err != nil {
				errs[i] = err
				return
			}
			defer func() { _ = cl.Close() }()
			own := &agent{name: a.name, rpc: cl}
			for k := i; k < rate*seconds && errs[i] == nil; k += callers {
				time.Sleep(time.Until(began.Add(time.Duration(k) * time.Second / rate)))
				_, errs[i] = c.write(own, fmt.Sprint("rate/", k), make([]byte, 100))
			}
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	achieved := rate * seconds / time.Since(began).Seconds()
	b.add("three agents, 10,000 writes in 10 s: writes a second", "", noTarget, achieved)
	took, err := c.awaitEqualStores(c.agents, rate*seconds, time.Now())
	if err != nil {
		return err
	}
	b.add("digests are equal after the last of them, and no write is lost", "ms", atMost(1000), ms(took))
	return nil
}

// testLossAndSplit writes while packets are lost, and on both sides of a partition.
func (b *bench) testLossAndSplit() error {
	kind := b.storeAgents()
	kind.hosts = true // network namespaces, between which packets can be dropped
	c, err := b.start(kind, b.set.small)
	if err != nil {
		return err
	}
	defer c.stop()

	c.net.Lose(0.1)
	if err := c.writeMany(c.agents, "loss/", 200, 100); err != nil {
		return err
	}
	took, err := c.awaitEqualStores(c.agents, 200, time.Now())
	if err != nil {
		return err
	}
	c.net.Lose(0)
	b.add(fmt.Sprintf("10 %% packet loss, %d agents: digests are equal after 200 writes", len(c.agents)),
		"ms", atMost(10000), ms(took))

	// Split the cluster. Every other key is written on both sides, and its newer version must win.
	half := len(c.agents) / 2
	c.net.Split(half)
	newest := map[string]api.Entry{}
	for i := range 100 {
		for side, a := range []*agent{c.agents[i%half], c.agents[half+i%half]} {
			key := fmt.Sprintf("side%d/%d", side, i)
			if i%2 == 0 {
				key = fmt.Sprint("both/", i)
			}
			e, err := c.write(a, key, fmt.Append(nil, "written on side ", side))
			if err != nil {
				return err
			}
			if e.Version > newest[key].Version {
				newest[key] = e
			}
		}
	}

	b.sleep(20 * time.Second) // each half marks the other as failed
	c.net.Split(0)            // ends the partition
	if took, err = c.awaitEqualStores(c.agents, 200+len(newest), time.Now()); err != nil {
		return err
	}
	b.add("partition into halves for 20 s, 100 writes on each side: digests are equal after the end of the partition",
		"ms", noTarget, ms(took))

	list, err := c.agents[0].rpc.KVList(b.ctx, "", false /* with values */)
	if err != nil {
		return err
	}
	wrong := 0
	for _, e := range list {
		if want, ok := newest[e.Key]; ok && e.Version != want.Version {
			wrong++
		}
	}
	b.add("entries that are lost or do not have the newest value", "", atMost(0), float64(wrong))
	return nil
}

// testRead compares the time to read an entry with that of the command 'stats'.
func (b *bench) testRead() error {
	c, err := b.startStoreCluster(1)
	if err != nil {
		return err
	}
	defer c.stop()
	a := c.agents[0]
	if _, err := c.write(a, "read", make([]byte, 1024)); err != nil {
		return err
	}

	var read, stats []float64
	for range 5000 {
		began := time.Now()
		if _, _, err := a.rpc.KVGet(b.ctx, "read"); err != nil {
			return err
		}
		middle := time.Now()
		if _, err := a.rpc.Stats(b.ctx); err != nil {
			return err
		}
		read = append(read, middle.Sub(began).Seconds()*1e6)
		stats = append(stats, time.Since(middle).Seconds()*1e6)
	}

	b.add("read of one entry of 1 KiB over RPC", "µs", noTarget, median(read))
	b.add("its time relative to that of `stats`", "", atMost(1.2), median(read)/median(stats))
	return nil
}
