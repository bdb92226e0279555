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

// remoteQuestion compares the cost of a name in another site with that of a local one. Both have
// two instances, and get their load in short turns.
func (f *federation) remoteQuestion() error {
	const turns, turn = 10, 300 * time.Millisecond
	eu := f.sites[0]
	us := f.sites[1]
	both := &cluster{agents: slices.Concat(eu.agents, us.agents)}
	// measure returns the processor time of f in seconds, and how long it took.
	measure := func(f func() error) (cpu, took float64, err error) {
		began := time.Now()
		used, err := both.used(f)
		return used.Seconds(), time.Since(began).Seconds(), err
	}
	names := []struct{ what, name, want string }{
		{"a local name", "db.service", eu.addrs(offering...)}, {"a name in another site", "db.service.us", us.addrs(offering...)},
	}
	for range turns {
		idle, rested, err := measure(func() error {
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
			cost := (used - idle*took/rested) * 1e6 / float64(answers)
			costs = append(costs, cost)
			eu.add("DNS, "+n.what+": processor time of all agents", "µs", noTarget, cost)
		}
		eu.add("relative to the local name", "", atMost(1.2), costs[1]/costs[0])
	}
	for range turns {
		began := time.Now()
		if got := eu.resolvers[offering[0]].ask(eu.question(names[1].name)); got != names[1].want {
			return fmt.Errorf("%s: got %s", names[1].name, got)
		}
		eu.add("time for a single answer about another site", "ms", noTarget, ms(time.Since(began)))
	}
	return nil
}

// load keeps 64 questions open at an agent for a time, and returns the number of answers.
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
	_ = conn.SetDeadline(end.Add(patience))
	for open := 0; ; open, answers = open-1, answers+1 {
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
		if err := errors.Join(us.configure(), eu.relink(link{us, "max_rate = 2000"})); err != nil {
			return err
		}
		b.sleep(time.Second)
		return errors.Join(eu.copyMemory(us), eu.changeCosts(us))
	}, "eu", "us")
}

// copyMemory fills another site, and compares the memory of the agents before and after.
func (s *site) copyMemory(other *site) error {
	const count = copyNodes * copyPerNode
	memory := func() (sizes []float64, err error) {
		err = inTurn(s.all, func(i int) error {
			// An agent without work has not collected garbage yet, which needs memory, too.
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
	empty, err := s.awaitSite(other.name, sound)
	if err != nil {
		return err
	}
	if err := each(other.all, other.importNodes); err != nil {
		return err
	}
	if _, err := s.awaitSite(other.name, func(now api.Site) bool { return sound(now) && now.Instances == empty.Instances+count }); err != nil {
		return err
	}
	s.sleep(3 * time.Second)
	after, err := memory()
	if err != nil {
		return err
	}
	growth := func(agents []int) (sizes []float64) {
		for _, i := range agents {
			sizes = append(sizes, (after[i]-before[i])/count)
		}
		return sizes
	}
	s.add(fmt.Sprintf("a copy of %d instances on %d nodes: memory of an agent for each instance", count, copyNodes), "B", noTarget, growth(ordinary)...)
	for _, size := range growth(gateways) {
		s.add("further memory of a gateway, for each instance and address", "B", noTarget, (size-median(growth(ordinary)))/float64(len(gateways)))
	}
	return nil
}

func appName(k int) string { return fmt.Sprint("app-", k) }

// importNodes writes an agent's share of the large site. Single registrations would take minutes.
func (s *site) importNodes(i int) error {
	var writes []api.KVWrite
	empty := kv.New(kv.Config{Writer: s.agents[i].name, TombstoneTTL: time.Hour})
	for n := i; n < copyNodes; n += siteSize {
		for k := n * copyPerNode; k < (n+1)*copyPerNode; k++ {
			d, err1 := definition.ServiceFromObject(map[string]any{
				"name":    appName(k % (copyNodes * copyPerNode / 100)),
				"address": fmt.Sprintf("10.78.%d.%d", n/250, 1+n%250),
				"port":    8080.0,
				"tags":    []any{"v1"},
			}, true)
			change, err2 := external.Registration{Name: crowdName(n), Service: &d}.Plan(empty)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			writes = append(writes, change.Writes...)
		}
	}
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
	read := func(sign float64) error {
		return inTurn(s.all, func(i int) error {
			cpu, err := s.agents[i].cpu()
			local, remote := s.net.Traffic(s.first + i)
			u := used[i]
			used[i] = usage{u.cpu + sign*cpu.Seconds()*1e6, u.local + sign*float64(local), u.remote + sign*float64(remote)}
			return err
		})
	}
	return used, errors.Join(read(-1), f(), read(1))
}

// changeCosts measures single changes in another site, beyond the agents at rest. In all cases, each
// agent gets a DNS question about each site after each pause.
func (s *site) changeCosts(other *site) error {
	const changes, pause = 100, 100 * time.Millisecond
	failing := other.addrs(offering[0])
	p := s.probe("web0.service."+other.name, pause, s.all...)
	defer p.stop()
	defer s.probe("web0.service", pause, s.all...).stop()
	idle, err1 := s.usage(func() error {
		s.sleep(changes * pause)
		return nil
	})
	change := func(at *site) (err error) {
		began := time.Now()
		for n := 0; n < changes && err == nil; n++ {
			err = at.report(offering[1], "web0", n)
			s.sleep(time.Until(began.Add(time.Duration(n+1) * pause)))
		}
		return err
	}
	busy, err2 := s.usage(func() error { return change(other) })
	own, err3 := s.usage(func() error { return change(s) })
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	// Agents combine changes that follow each other closely, which would look cheaper.
	if seen := p.series(failing); seen < siteSize*changes/4 {
		return fmt.Errorf("DNS had only %d of %d failures", seen, siteSize*changes/2)
	}
	for _, role := range []struct {
		name   string
		agents []int
	}{{"an agent", ordinary}, {"a gateway", gateways}} {
		for _, i := range role.agents {
			s.add("a change in that site: processor time of "+role.name, "µs", noTarget, (busy[i].cpu-idle[i].cpu)/changes)
			s.add("bytes that "+role.name+" sends for it in its own site", "B", noTarget, (busy[i].local-idle[i].local)/changes)
		}
	}
	for _, i := range ordinary {
		if i != offering[1] { // the writer has more to do
			s.add("an agent's processor time for it, relative to a change in its own site", "", noTarget, (busy[i].cpu-idle[i].cpu)/(own[i].cpu-idle[i].cpu))
		}
	}
	addresses := float64(len(gateways))
	for _, i := range gateways {
		s.add("bytes between the sites for it, for each gateway and address", "B", noTarget, (busy[i].remote-idle[i].remote)/changes/addresses)
		s.add("an idle link, for each gateway and address", "B/s", noTarget, idle[i].remote/(changes*pause).Seconds()/addresses)
	}
	return nil
}
