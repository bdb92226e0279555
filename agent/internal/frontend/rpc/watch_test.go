package rpc_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// link is a Watcher whose connection counts the received bytes, and can be paused.
type link struct {
	*client.Watcher
	received atomic.Int64
	paused   atomic.Pointer[chan struct{}]
}

type linkConn struct {
	net.Conn
	*link
}

func (c linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if resumed := c.paused.Load(); resumed != nil {
		<-*resumed
	}
	c.received.Add(int64(n))
	return n, err
}

func (l *link) pause() (resume func()) {
	resumed := make(chan struct{})
	l.paused.Store(&resumed)
	return func() { close(resumed) }
}

// await returns the first view that ok accepts.
func (l *link) await(ok func(client.View) bool) client.View {
	for {
		v, changed := l.Watch()
		if ok(v) {
			return v
		}
		<-changed
	}
}

func watchServices(t testing.TB, s *testServer, services []string) *link {
	l := &link{}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := s.Dial(ctx, "", "")
		return linkConn{conn, l}, err
	}
	l.Watcher = client.NewWatcher(client.WatcherConfig{Client: client.Config{Dialer: dial}, Services: services})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = l.Run(t.Context())
	}()
	t.Cleanup(func() { <-ended })
	l.await(func(v client.View) bool { return v.Connected })
	return l
}

// watchBackend returns a backend that offers the watch, or one that lacks it, as Serf does.
func watchBackend(watch bool, members ...*view.Member) *fakeBackend {
	b := newBackend(members...)
	if watch {
		b.Stat["gossip"] = map[string]string{api.StatWatch: "1"}
	}
	return b
}

// randomCluster changes a store at random.
type randomCluster struct {
	*rand.Rand
	store      *view.Store
	members    map[string]*view.Member
	instances  map[string]map[string]service.Instance
	assessment view.Assessment
}

func (c *randomCluster) Assess([]*view.Member) view.Assessment { return c.assessment }

func (c *randomCluster) step() {
	name := "n" + strconv.Itoa(c.IntN(6))
	if c.instances[name] == nil {
		c.instances[name] = map[string]service.Instance{}
	}
	own := c.instances[name]
	switch c.IntN(10) {
	case 0:
		delete(c.members, name)
	case 1, 2:
		m := newMember(name, "10.0.0.1", "v", strconv.Itoa(c.IntN(2)))
		m.Status, m.DelegateMax = view.Status(1+c.IntN(4)), uint8(view.GossipVersion-c.IntN(5)/4)
		c.members[name] = m
	case 3:
		marks := []view.Mark{{}, {Held: true}, {Suppressed: true, Reason: "flaps", Until: time.Unix(9, 0)}}
		c.assessment.Marks = c.assessment.Marks.With(map[string]view.Mark{name: marks[c.IntN(3)]})
	case 4:
		c.assessment.Confidence.Confidence = api.Confidence{Synced: c.IntN(2) == 0, Isolated: c.IntN(2) == 0}
	case 5:
		maps.DeleteFunc(own, func(id string, _ service.Instance) bool { return id[len(id)-1]%2 == 0 })
	default:
		n := 1
		if c.IntN(40) == 0 {
			n = 1200 // more than one record holds
		}
		for first := c.IntN(5); n > 0; n-- {
			id := strconv.Itoa(first + n)
			own[id] = service.Instance{ID: id, Name: []string{"web", "db", "Web"}[c.IntN(3)], Port: uint16(c.IntN(2))}
		}
	}
	var members []*view.Member
	for _, name := range slices.Sorted(maps.Keys(c.members)) {
		members = append(members, c.members[name])
	}
	var list []service.Instance
	for _, id := range slices.Sorted(maps.Keys(own)) {
		list = append(list, own[id])
	}
	c.store.Register(map[string][]service.Instance{name: list})
	c.store.Publish(members)
}

// only returns the members with the instances of some services; nil means all.
func only(members []api.Member, services []string) []api.Member {
	list := []api.Member{}
	for _, m := range members {
		all := m.Registered
		m.Registered = nil
		for _, i := range all {
			if services == nil || slices.Contains(services, i.Name) {
				m.Registered = append(m.Registered, i)
			}
		}
		list = append(list, m)
	}
	return list
}

// The view that a Watcher builds from changes equals the full list, also if it skips revisions.
func TestWatchEqualsList(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			b := watchBackend(seed%6 != 0)
			c := &randomCluster{
				Rand: rand.New(rand.NewPCG(seed, 0)), store: b.Store,
				members: map[string]*view.Member{}, instances: map[string]map[string]service.Instance{},
			}
			b.Store.SetAssessor(c)
			s := serve(t, rpc.Config{}, b)
			lister, err := client.Dial(t.Context(), client.Config{Dialer: s.Dial})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = lister.Close() }()
			selections := [][]string{nil, {}, {"web"}, {"web", "db"}}
			var links []*link
			for _, services := range selections {
				links = append(links, watchServices(t, s, services))
			}
			before, wanted := make([]client.View, len(links)), make([][]api.Member, len(links))
			for step := range 50 {
				resume := links[c.IntN(len(links))].pause()
				for range 1 + c.IntN(2)*c.IntN(8) {
					c.step()
					synctest.Wait()
				}
				resume()
				synctest.Wait()
				all, confidence, err := lister.View(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for n, l := range links {
					got, _ := l.Watch()
					want := only(all, selections[n])
					if !got.Connected || !slices.EqualFunc(got.Members, want, equal) || !reflect.DeepEqual(got.Confidence, confidence) {
						t.Fatalf("seed %d, step %d, services %q:\ngot  %+v\nwant %+v, %+v", seed, step, selections[n], got, want, confidence)
					}
					if !slices.EqualFunc(before[n].Members, wanted[n], equal) {
						t.Fatalf("seed %d, step %d: an earlier view was modified", seed, step)
					}
					before[n], wanted[n] = got, want
				}
			}
		})
	}
}

func equal(a, b api.Member) bool { return reflect.DeepEqual(a, b) }

// catalog is a server with members that each have one instance of the services 0, 1, ...
type catalog struct {
	*testServer
	services int
	port     uint16
}

func newCatalog(t testing.TB, watch bool, members, services int) *catalog {
	list, c := nodes(members), &catalog{services: services}
	all := map[string][]service.Instance{}
	for _, m := range list {
		m.DelegateMax, all[m.Name] = view.GossipVersion, c.instances()
	}
	c.testServer = serve(t, rpc.Config{}, watchBackend(watch, list...))
	c.Backend.Store.Register(all)
	return c
}

func (c *catalog) instances() (list []service.Instance) {
	for i := range c.services {
		name := fmt.Sprintf("service-%03d", i)
		list = append(list, service.Instance{ID: name, Name: name, Port: 8080, Weight: 100, Status: service.Passing, Since: time.Unix(1e9, 0)})
	}
	return list
}

// change gives the first instance of the first member a new port.
func (c *catalog) change() {
	list := c.instances()
	c.port++
	list[0].Port = c.port
	c.Backend.Store.Register(map[string][]service.Instance{nodes(1)[0].Name: list})
}

func (c *catalog) changed(v client.View) bool { return v.Members[0].Registered[0].Port == c.port }

func TestWatchSendsOnlyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCatalog(t, true, 20, 500)
		all, other := watchServices(t, c.testServer, nil), watchServices(t, c.testServer, []string{"service-001"})
		// cost returns the bytes that both clients receive for some changes.
		cost := func(changes int, slow bool) (int64, int64) {
			all.received.Store(0)
			other.received.Store(0)
			resume := func() {}
			if slow {
				resume = all.pause()
			}
			for range changes {
				c.change()
				synctest.Wait()
			}
			resume()
			all.await(c.changed)
			return all.received.Load(), other.received.Load()
		}
		one, unrelated := cost(1, false)
		if one > 2000 || unrelated != 0 {
			t.Errorf("one change: %d bytes, and %d for another service", one, unrelated)
		}
		if merged, _ := cost(100, true); merged > 4*one {
			t.Errorf("a slow client got %d bytes for 100 changes of %d bytes", merged, one)
		}
	})
}

// Heartbeats keep an idle watch connected, and their absence ends it.
func TestWatchHeartbeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCatalog(t, true, 2, 2)
		l := watchServices(t, c.testServer, []string{"service-001"})
		first, _ := l.Watch()
		for range 300 {
			c.change() // of another service
			time.Sleep(time.Second)
		}
		if v, _ := l.Watch(); v.Rev != first.Rev || time.Since(v.Updated) > client.DefaultResync || v.Node != "alpha" {
			t.Errorf("after five minutes: %+v", v)
		}
		resume, start := l.pause(), time.Now()
		time.AfterFunc(client.DefaultResync+client.DefaultTimeout, resume)
		lost := l.await(func(v client.View) bool { return !v.Connected })
		if len(lost.Members) != 2 || time.Since(start) > client.DefaultResync+client.DefaultTimeout {
			t.Errorf("after %v of silence: %+v", time.Since(start), lost)
		}
		c.Backend.Store.Publish(nodes(1))
		if v := l.await(func(v client.View) bool { return v.Connected }); len(v.Members) != 1 {
			t.Errorf("on the next connection: %+v", v)
		}
	})
}

// A state that takes several records is published as a whole.
func TestWatchPublishesWholeRevisions(t *testing.T) {
	t.Parallel()
	c := newCatalog(t, true, 500, 10)
	if v, _ := watchServices(t, c.testServer, nil).Watch(); len(v.Members) != 500 || v.Rev != 1 {
		t.Errorf("view %d has %d members", v.Rev, len(v.Members))
	}
	raw := rawDial(t, c.testServer)
	raw.ask(api.CommandWatch, api.WatchRequest{AllServices: true})
	raw.answer()
	var first api.WatchRecord
	raw.answer()
	if raw.body(&first); !first.More || len(first.Members) > 100 || first.Revision != c.Backend.Store.Load().Rev {
		t.Errorf("the first record has %d members of revision %d, more: %v", len(first.Members), first.Revision, first.More)
	}
}

func TestMembersWithoutServices(t *testing.T) {
	t.Parallel()
	c, err := client.Dial(t.Context(), client.Config{Dialer: newCatalog(t, true, 3, 2).Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for _, name := range []string{"", "node.*"} {
		for want, without := range map[int]bool{0: true, 2: false} {
			members, err := c.MembersFiltered(t.Context(), api.MembersFilteredRequest{Name: name, NoServices: without})
			if err != nil || len(members) != 3 || len(members[0].Registered) != want {
				t.Errorf("name %q, NoServices %v: %+v, %v", name, without, members, err)
			}
		}
	}
}

// This measures one change among 10,000 instances, until a Watcher has it. "list" is an agent
// without the watch. A client of another service is connected, too.
func BenchmarkWatchChange(b *testing.B) {
	for _, mode := range []string{"list", "watch"} {
		b.Run(mode, func(b *testing.B) {
			c := newCatalog(b, mode == "watch", 1000, 10)
			user := watchServices(b, c.testServer, []string{"service-000"})
			other := watchServices(b, c.testServer, []string{"service-001"})
			user.received.Store(0)
			other.received.Store(0)
			b.ReportAllocs()
			for b.Loop() {
				c.change()
				user.await(c.changed)
			}
			b.ReportMetric(float64(user.received.Load())/float64(b.N), "received-B/op")
			b.ReportMetric(float64(other.received.Load())/float64(b.N), "unrelated-B/op")
		})
	}
}

// The limits of instances and of external services add up to more than 64 MiB.
func TestClientsReadALargeCatalog(t *testing.T) {
	if testing.Short() {
		t.Skip("sends 140 MB")
	}
	t.Parallel()
	const instances = 140
	tags := []string{strings.Repeat("x", 500_000)}
	m := newMember("a", "10.0.0.1")
	for i := range instances {
		m.Registered = append(m.Registered, service.Instance{ID: fmt.Sprintf("%03d", i), Name: "web", Tags: tags})
	}

	synctest.Test(t, func(t *testing.T) {
		s := serve(t, rpc.Config{}, watchBackend(true, m))
		nodes, _, err := dial(t, s, "").Nodes(t.Context())
		if err != nil || len(nodes) != 1 || len(nodes[0].Registered) != instances {
			t.Fatalf("got %d nodes, %v", len(nodes), err)
		}
		if v, _ := watchServices(t, s, nil).Watch(); len(v.Members[0].Registered) != instances {
			t.Errorf("the watch has %d instances", len(v.Members[0].Registered))
		}
	})
}

func TestWatchOfAnyCase(t *testing.T) {
	t.Parallel()
	m := newMember("a", "10.0.0.1")
	m.Registered = []service.Instance{{ID: "1", Name: "Web"}, {ID: "2", Name: "db"}, {ID: "3", Name: "web"}}
	for _, watch := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := serve(t, rpc.Config{}, watchBackend(watch, m))
			l := &link{Watcher: client.NewWatcher(client.WatcherConfig{
				Client: client.Config{Dialer: s.Dial}, Services: []string{"WEB"}, AnyCase: true,
			})}
			go func() { _ = l.Run(t.Context()) }()

			v := l.await(func(v client.View) bool { return v.Connected })
			if got := v.Members[0].Registered; len(got) != 2 || got[0].ID != "1" || got[1].ID != "3" {
				t.Errorf("watch %t: got %+v", watch, got)
			}
		})
	}
}

func TestWatchOfSuspects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newMember("a", "10.0.0.1")
		b := newMember("b", "10.0.0.2")
		backend := watchBackend(true, a, b)
		s := serve(t, rpc.Config{}, backend)
		ordinary := watchServices(t, s, nil)
		balancer := client.NewWatcher(client.WatcherConfig{Client: client.Config{Dialer: s.Dial}, Suspects: true})
		go func() { _ = balancer.Run(t.Context()) }()
		synctest.Wait()
		received := ordinary.received.Load()

		expect := func(when string, want ...string) {
			t.Helper()
			time.Sleep(time.Millisecond)
			if v, _ := balancer.Watch(); !slices.Equal(v.Suspects, want) {
				t.Errorf("%s, the suspects are %v, want %v", when, v.Suspects, want)
			}
		}
		backend.Store.SetSuspects([]string{"a", "b", "unknown"})
		expect("after the suspicions", "a", "b")
		backend.Store.SetSuspects([]string{"b"})
		expect("after a refutation", "b")
		if more := ordinary.received.Load() - received; more > 0 {
			t.Errorf("a client that has not asked for suspects got %d bytes", more)
		}

		failed := *b
		failed.Status = view.StatusFailed
		backend.Store.Publish([]*view.Member{a, &failed})
		expect("after the failure")
	})
}
