//go:build linux

package bench

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// remoteQuestion compares the processor time of a DNS query for a service in another site with a
// query for a local service. Both services have two instances, and are queried in alternating bursts.
func (f *federation) remoteQuestion() error {
	const turns, turn = 10, 300 * time.Millisecond
	eu := f.sites[0]
	us := f.sites[1]
	both := &cluster{agents: slices.Concat(eu.agents, us.agents)}
	// measure returns the processor time of f in seconds, and how long it took.
	measure := func(f func() error) (cpu, took float64, err error) {
		began := time.Now()
		used, err := both.cpuDuring(f)
		return used.Seconds(), time.Since(began).Seconds(), err
	}
	names := []struct{ what, name, want string }{
		{"a local name", "db.service", eu.addrs(offering...)},
		{"a name in another site", "db.service.us", us.addrs(offering...)},
	}

	// Each turn first measures the idle agents, whose share is subtracted from the time under load.
	for range turns {
		idle, idleSeconds, err := measure(func() error {
			f.sleep(turn)
			return nil
		})
		if err != nil {
			return err
		}

		var costs []float64
		for _, n := range names {
			var answers int
			used, took, err := measure(func() (err error) {
				answers, err = eu.load(offering[0], n.name, n.want, turn)
				return err
			})
			if err != nil {
				return err
			}
			cost := (used - idle*took/idleSeconds) * 1e6 / float64(answers)
			costs = append(costs, cost)
			eu.add("DNS, "+n.what+": CPU time of all agents", "µs", noTarget, cost)
		}
		eu.add("relative to the local name", "", atMost(1.2), costs[1]/costs[0])
	}

	// Measure the latency of single questions, without load.
	remote := names[1]
	for range turns {
		began := time.Now()
		if got := eu.resolvers[offering[0]].ask(eu.question(remote.name)); got != remote.want {
			return fmt.Errorf("%s: got %s", remote.name, got)
		}
		eu.add("time for a single answer about another site", "ms", noTarget, ms(time.Since(began)))
	}
	return nil
}

// load keeps 64 questions open at an agent for a time, and returns the number of answers.
// It fails if an answer differs from want.
func (s *site) load(i int, name, want string, period time.Duration) (answers int, err error) {
	const window = 64
	conn, err := s.net.Listen(s.first + i)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()

	end := time.Now().Add(period)
	query := s.question(name)
	reply := make([]byte, 512)
	_ = conn.SetDeadline(end.Add(deliveryTimeout))
	open := 0
	for {
		// Refill the window until the time is up. After that, only collect the remaining answers.
		for ; open < window && time.Now().Before(end); open++ {
			if _, err := conn.WriteToUDPAddrPort(query, s.clientAddr(i, dnsPort)); err != nil {
				return 0, err
			}
		}
		if open == 0 {
			return answers, nil
		}

		n, err := conn.Read(reply)
		if got := dnsText(query, reply[:n]); got != want {
			return 0, errors.Join(err, fmt.Errorf("%s: got %s", name, got))
		}
		open--
		answers++
	}
}

// The large site has copyNodes external nodes. Each service has 100 instances.
const copyNodes, copyPerNode = 5000, 2

// testCopyCosts measures what the copy of a large site costs. docs/internals/scale.md has the result
// for 20 sites.
func (b *bench) testCopyCosts() error {
	return b.federate(b.gossip(siteAgents), func(f *federation) error {
		eu := f.sites[0]
		us := f.sites[1]
		clear(us.links) // so that all traffic between the sites is that of one link
		if err := errors.Join(us.configure(), eu.relink(link{to: us, settings: "max_rate = 2000"})); err != nil {
			return err
		}
		b.sleep(time.Second)
		return errors.Join(eu.copyMemory(us), eu.changeCosts(us))
	}, "eu", "us")
}

// copyMemory measures the memory that the agents of s need for their copy of another site. It fills
// that site with instances, and compares the memory before and after.
func (s *site) copyMemory(other *site) error {
	const count = copyNodes * copyPerNode
	memory := func() (sizes []float64, err error) {
		err = inTurn(s.all, func(i int) error {
			// The garbage collector needs memory, too, and has not run yet in an agent without
			// work. These requests make it run.
			_, err1 := s.load(i, "db.service.us", other.addrs(offering...), 300*time.Millisecond)
			for range 1000 {
				_, _ = s.agents[i].rpc.Stats(s.ctx)
			}
			size, err2 := s.agents[i].memory("RssAnon")
			sizes = append(sizes, size)
			return errors.Join(err1, err2)
		})
		return sizes, err
	}

	before, err := memory()
	if err != nil {
		return err
	}

	// Fill the other site, and wait until the copy has all new instances.
	empty, err := s.awaitSite(other.name, siteHealthy)
	if err != nil {
		return err
	}
	if err := inParallel(other.all, other.importNodes); err != nil {
		return err
	}
	copied := func(now api.Site) bool { return siteHealthy(now) && now.Instances == empty.Instances+count }
	if _, err := s.awaitSite(other.name, copied); err != nil {
		return err
	}
	s.sleep(3 * time.Second)
	after, err := memory()
	if err != nil {
		return err
	}

	// growth returns the additional bytes for each instance, of each of some agents.
	growth := func(agents []int) (sizes []float64) {
		for _, i := range agents {
			sizes = append(sizes, (after[i]-before[i])/count)
		}
		return sizes
	}
	s.add(fmt.Sprintf("a copy of %d instances on %d nodes: memory of an agent for each instance", count, copyNodes),
		"B", noTarget, growth(ordinary)...)
	for _, size := range growth(gateways) {
		further := size - median(growth(ordinary))
		s.add("further memory of a gateway, for each instance and address", "B", noTarget, further/float64(len(gateways)))
	}
	return nil
}

func appName(k int) string { return fmt.Sprint("app-", k) }

// importNodes registers agent i's share of the external nodes of the large site. It computes the
// entries itself and writes them in batches, because single registrations would take minutes.
func (s *site) importNodes(i int) error {
	const services = copyNodes * copyPerNode / 100
	var writes []api.KVWrite
	empty := kv.New(kv.Config{Writer: s.agents[i].name, TombstoneTTL: time.Hour})
	for n := i; n < copyNodes; n += siteSize {
		for k := n * copyPerNode; k < (n+1)*copyPerNode; k++ {
			d, err1 := definition.ServiceFromObject(map[string]any{
				"name":    appName(k % services),
				"address": fmt.Sprintf("10.78.%d.%d", n/250, 1+n%250),
				"port":    8080.0,
				"tags":    []any{"v1"},
			}, true /* strict */)
			change, err2 := external.Registration{Name: crowdName(n), Service: &d}.Plan(empty)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			writes = append(writes, change.Writes...)
		}
	}

	// If a batch exceeds the agent's write rate, wait and repeat it.
	for batch := range slices.Chunk(writes, 100) {
		_, err := s.agents[i].rpc.KVWrite(s.ctx, batch...)
		for errors.Is(err, api.ErrWriteRate) {
			s.sleep(500 * time.Millisecond)
			_, err = s.agents[i].rpc.KVWrite(s.ctx, batch...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// usage is what an agent has used: microseconds, and the bytes of [netns.Net.Traffic].
type usage struct{ cpu, local, remote float64 }

// usage returns what each agent uses while f runs.
func (s *site) usage(f func() error) ([]usage, error) {
	used := make([]usage, siteSize)
	// The counters are subtracted before f and added after it, which leaves the difference.
	read := func(sign float64) error {
		return inTurn(s.all, func(i int) error {
			cpu, err := s.agents[i].cpu()
			local, remote := s.net.Traffic(s.first + i)
			used[i].cpu += sign * cpu.Seconds() * 1e6
			used[i].local += sign * float64(local)
			used[i].remote += sign * float64(remote)
			return err
		})
	}
	return used, errors.Join(read(-1), f(), read(1))
}

// changeCosts measures what one change in another site costs the agents of s. It compares three
// equal periods: idle, with changes in the other site, and with changes in s itself. In all three,
// each agent gets a DNS question about each site after each pause.
func (s *site) changeCosts(other *site) error {
	const changes, pause = 100, 100 * time.Millisecond
	failing := other.addrs(offering[0]) // the answer while the second instance fails
	otherProbe := s.probe("web0.service."+other.name, pause, s.all...)
	defer otherProbe.stop()
	localProbe := s.probe("web0.service", pause, s.all...)
	defer localProbe.stop()

	idle, err1 := s.usage(func() error {
		s.sleep(changes * pause)
		return nil
	})
	// change lets an instance in a site fail and pass in turn.
	change := func(at *site) (err error) {
		began := time.Now()
		for n := 0; n < changes && err == nil; n++ {
			err = at.setCheck(offering[1], "web0", n)
			s.sleep(time.Until(began.Add(time.Duration(n+1) * pause)))
		}
		return err
	}
	otherChanges, err2 := s.usage(func() error { return change(other) })
	ownChanges, err3 := s.usage(func() error { return change(s) })
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}

	// Make sure that at least half of the failures showed in DNS. Agents combine changes that follow
	// each other closely, which would make a single change look cheaper.
	const failures = siteSize * changes / 2 // every second change is a failure, and each agent should see it
	if seen := otherProbe.series(failing); seen < failures/2 {
		return fmt.Errorf("DNS had only %d of %d failures", seen, failures)
	}

	// Report the usage above idle. local and remote are bytes within the site, and between the sites.
	roles := []struct {
		name   string
		agents []int
	}{{"an agent", ordinary}, {"a gateway", gateways}}
	for _, role := range roles {
		for _, i := range role.agents {
			s.add("a change in that site: CPU time of "+role.name, "µs", noTarget,
				(otherChanges[i].cpu-idle[i].cpu)/changes)
			s.add("bytes that "+role.name+" sends for it in its own site", "B", noTarget,
				(otherChanges[i].local-idle[i].local)/changes)
		}
	}
	for _, i := range ordinary {
		if i != offering[1] { // the writer has more to do
			s.add("an agent's CPU time for it, relative to a change in its own site", "", noTarget,
				(otherChanges[i].cpu-idle[i].cpu)/(ownChanges[i].cpu-idle[i].cpu))
		}
	}
	addresses := float64(len(gateways))
	for _, i := range gateways {
		s.add("bytes between the sites for it, for each gateway and address", "B", noTarget,
			(otherChanges[i].remote-idle[i].remote)/changes/addresses)
		s.add("an idle link, for each gateway and address", "B/s", noTarget,
			idle[i].remote/(changes*pause).Seconds()/addresses)
	}
	return nil
}
