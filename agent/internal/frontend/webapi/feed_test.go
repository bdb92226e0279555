package webapi

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// replica is what a client knows of the nodes, by their kind and name.
type replica map[string]Member

// read applies the messages of a stream, and returns the number of partial members in them.
func (r replica) read(t *testing.T, text string) (partial int) {
	t.Helper()
	for line := range strings.Lines(text) {
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok {
			continue
		}
		var v View
		if err := json.Unmarshal([]byte(data), &v); err != nil {
			t.Fatal(err)
		}
		partial += r.apply("member ", v.Members, v.Removed) + r.apply("external ", v.External, v.RemovedExternal)
	}
	return partial
}

func (r replica) apply(kind string, nodes []Member, removed []string) (partial int) {
	for _, m := range nodes {
		if m.Partial {
			partial++
			all := r[kind+m.Name].Services
			for _, changed := range m.Services {
				all[slices.IndexFunc(all, func(i Instance) bool { return i.ID == changed.ID })] = changed
			}
			m.Services = all
			m.Partial = false
		}
		r[kind+m.Name] = m
	}
	for _, name := range removed {
		delete(r, kind+name)
	}
	return partial
}

func randomInstances(rng *rand.Rand) (list []service.Instance) {
	for _, name := range []string{"api", "db", "web"} {
		if rng.IntN(8) == 0 {
			continue
		}
		list = append(list, service.Instance{
			ID: name, Name: name, Weight: 100, Priority: uint16(rng.IntN(2)), Flapping: rng.IntN(4) == 0,
			Status: []service.Status{service.Passing, service.Critical}[rng.IntN(2)],
		})
	}
	return list
}

// changeRandomly changes the members, the instances of one member, or one external node.
func changeRandomly(rng *rand.Rand, store *view.Store) {
	name := fmt.Sprint("n", 1+rng.IntN(4))
	switch rng.IntN(6) {
	case 0:
		members := []*view.Member{testMember("n1", view.StatusAlive)}
		for _, name := range []string{"n2", "n3", "n4"} {
			if status := rng.IntN(4); status > 0 {
				members = append(members, testMember(name, []view.Status{view.StatusAlive, view.StatusFailed, view.StatusLeft}[status-1]))
			}
		}
		store.Publish(members)
	case 1:
		external := &view.Member{
			Name: name, Status: view.StatusAlive, External: &view.External{Address: "db.test"}, Registered: randomInstances(rng),
		}
		store.SetExternal(map[string]*view.Member{name: []*view.Member{external, view.Deregistered(name), nil}[rng.IntN(3)]})
	default:
		store.Register(map[string][]service.Instance{name: randomInstances(rng)})
	}
}

// Each client ends up with what a new one would get, whatever its form and its speed.
func TestChangesAddUpToTheView(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			rng, b := rand.New(rand.NewPCG(seed, 1)), fixture()
			b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive)})
			s := New(b.open)
			whole, partial, slow := openStream(t.Context(), s, ""), openStream(t.Context(), s, "?partial"), openStream(t.Context(), s, "?partial")
			known := map[*client]replica{whole: {}, partial: {}, slow: {}}
			partials := map[*client]int{}

			for round := range 20 {
				slow.blocked <- struct{}{}
				for range 6 {
					changeRandomly(rng, b.members)
					time.Sleep(time.Second)
				}
				<-slow.blocked
				time.Sleep(time.Second)

				text, err := json.Marshal(newTraffic(b.members.Load(), nil).view())
				if err != nil {
					t.Fatal(err)
				}
				want := replica{}
				want.read(t, "data: "+string(text))
				for c, got := range known {
					partials[c] += got.read(t, c.take())
					if !reflect.DeepEqual(got, want) {
						t.Fatalf("seed %d, round %d: got %+v, want %+v", seed, round, got, want)
					}
				}
			}
			if partials[whole] > 0 || partials[partial] == 0 {
				t.Errorf("seed %d: %d partial members without ?partial, and %d with it", seed, partials[whole], partials[partial])
			}
		})
	}
}

func TestStreamsShareTheirFeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &releases{backend: fixture(), version: "v1"}
		b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive)})
		s := New(b.open)
		firstCtx, closeFirst := context.WithCancel(t.Context())
		secondCtx, closeSecond := context.WithCancel(t.Context())
		openStream(firstCtx, s, "?versions")
		second := openStream(secondCtx, s, "?versions")
		time.Sleep(time.Second)
		synctest.Wait()
		if b.asked != 1 {
			t.Errorf("two streams have asked the member %d times, want once", b.asked)
		}

		closeFirst()
		b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive), testMember("n2", view.StatusAlive)})
		time.Sleep(time.Second)
		if got := second.take(); !strings.Contains(got, `"name":"n2"`) {
			t.Errorf("after the first stream has ended, the second got %s", got)
		}

		closeSecond()
		synctest.Wait()
		if len(s.feeds.running) > 0 {
			t.Error("a feed runs without a stream")
		}
	})
}

// Callers with different scopes have different stores.
func TestScopesShareNoFeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := fixture()
		b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive)})
		s := New(b.open)
		unlimited := openStream(t.Context(), s, "")
		s.open = backend{members: b.members.Only(func(name string) bool { return name == "api" }), events: b.events}.open
		scoped := openStream(t.Context(), s, "")

		b.members.Register(map[string][]service.Instance{"n1": {{ID: "api", Name: "api"}, {ID: "db", Name: "db"}}})
		time.Sleep(time.Second)
		if got := scoped.take(); !strings.Contains(got, `"name":"api"`) || strings.Contains(got, `"name":"db"`) {
			t.Errorf("with a scope: got %s, want only api", got)
		}
		if got := unlimited.take(); !strings.Contains(got, `"name":"db"`) {
			t.Errorf("without a scope: got %s, want db", got)
		}
	})
}
