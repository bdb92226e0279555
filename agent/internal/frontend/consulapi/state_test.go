package consulapi

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// checksByNode returns the checks with a status, from the answers about the single nodes.
func (f *fixture) checksByNode(status string, nodes ...string) string {
	f.t.Helper()
	all := []json.RawMessage{}
	for _, name := range nodes {
		var checks []json.RawMessage
		if err := json.Unmarshal([]byte(f.get("health/node/"+name).body), &checks); err != nil {
			f.t.Fatal(err)
		}
		for _, c := range checks {
			if status == "any" || strings.Contains(string(c), `"Status":"`+status+`"`) {
				all = append(all, c)
			}
		}
	}

	text, err := json.Marshal(all)
	if err != nil {
		f.t.Fatal(err)
	}
	return string(text)
}

// After each change, a list of checks is complete, and has a higher index if it differs.
func TestChecksByStateFollowEachChange(t *testing.T) {
	t.Parallel()
	nodes := []string{"n1", "n2", "n3", "n4"}
	memberStatuses := []view.Status{view.StatusAlive, view.StatusAlive, view.StatusFailed, view.StatusLeft}
	statuses := []service.Status{service.Passing, service.Passing, service.Warning, service.Critical, service.Maintenance}

	r := rand.New(rand.NewPCG(1, 2))
	instance := func(id, name string) service.Instance {
		return service.Instance{
			ID: id, Name: name, Weight: service.DefaultWeight,
			Status: statuses[r.IntN(len(statuses))], Priority: uint16(r.IntN(2)), Drain: r.IntN(8) == 0,
		}
	}

	f := newFixture(t)
	last := map[string]response{}
	for step := range 300 {
		name := nodes[1+r.IntN(3)]
		if r.IntN(3) == 0 {
			f.member(name, memberStatuses[r.IntN(len(memberStatuses))], map[string]string{"rack": fmt.Sprint(r.IntN(2))})
		} else {
			// The instance without an ID has the checks of the node.
			all := []service.Instance{instance("", "node"), instance("db", "db"), instance("web", "web")}
			f.view.Register(map[string][]service.Instance{name: all[r.IntN(len(all)+1):]})
		}

		for _, status := range []string{"any", "passing", "warning", "critical"} {
			got := f.get("health/state/" + status)
			if want := f.checksByNode(status, nodes...); got.body != want {
				t.Fatalf("step %d, %s: got\n%s\nwant\n%s", step, status, got.body, want)
			}
			before := last[status]
			if got.index < before.index || (got.index == before.index && got.body != before.body) {
				t.Fatalf("step %d, %s: the index went from %d to %d", step, status, before.index, got.index)
			}
			last[status] = got
		}
	}
}

func TestOtherChangesWakeNoWatcherOfCriticalChecks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n2", view.StatusFailed, map[string]string{"role": "db"})
	before := f.get("health/state/critical")

	f.member("n3", view.StatusAlive, map[string]string{"role": "web"})
	f.put("agent/service/register", `{"Name":"web","Check":{"TTL":"1h","Status":"passing"}}`)
	f.put("agent/check/warn/service:web", "")
	if after := f.get("health/state/critical"); after.index != before.index || after.body != before.body {
		t.Errorf("the answer has changed from %v to %v", before, after)
	}
}

// changeAndRead returns a function that changes one of many instances, and then reads a path, as a
// blocking query does. Each member has ten services.
func changeAndRead(tb testing.TB, members int, path string) func() {
	f := newFixture(tb)
	registered := map[string][]service.Instance{}
	for m := range members {
		name := fmt.Sprintf("m%04d", m)
		f.members[name] = &view.Member{Name: name, Addr: netip.MustParseAddr("10.0.0.1"), Status: view.StatusAlive}
		for i := range 10 {
			id := fmt.Sprintf("s%d-%d", m/10, i)
			registered[name] = append(registered[name], service.Instance{ID: id, Name: id, Weight: 100, Status: service.Passing})
		}
	}
	f.view.Register(registered)
	f.member("n1", view.StatusAlive, nil)

	r := httptest.NewRequestWithContext(tb.Context(), http.MethodGet, Prefix+path, http.NoBody)
	w := &discard{header: http.Header{}}
	passing := registered["m0000"]
	critical := slices.Clone(passing)
	critical[0].Status = service.Critical
	changes := 0
	return func() {
		changes++
		f.view.Register(map[string][]service.Instance{"m0000": [][]service.Instance{passing, critical}[changes%2]})
		f.ServeHTTP(w, r)
	}
}

// watchedPaths have answers that a change of the instance s0-0 on m0000 alters.
var watchedPaths = []string{
	"health/state/critical", "health/state/any", "health/service/s0-0", "health/checks/s0-0", "health/node/m0000",
}

// It counts allocations, so it is not parallel.
func TestChangeBuildsOnlyWhatItChanges(t *testing.T) {
	for _, path := range watchedPaths {
		small := testing.AllocsPerRun(10, changeAndRead(t, 50, path))
		large := testing.AllocsPerRun(10, changeAndRead(t, 500, path))
		if large > 2*small {
			t.Errorf("%s: %.0f allocations among 500 instances, and %.0f among 5,000", path, small, large)
		}
	}
}

// BenchmarkChangeWithWatcher measures one change among 5,000 instances, with its answer.
func BenchmarkChangeWithWatcher(b *testing.B) {
	for _, path := range watchedPaths {
		b.Run(path, func(b *testing.B) {
			change := changeAndRead(b, 500, path)
			change()
			for b.Loop() {
				change()
			}
		})
	}
}

// countedLists counts how often the services of the agent are listed.
type countedLists struct {
	Backend
	lists *atomic.Int64
}

func (b countedLists) LocalServices() ([]backend.LocalService, error) {
	b.lists.Add(1)
	return b.Backend.LocalServices()
}

func TestOtherMembersCostAWatcherOfALocalServiceNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.put("agent/service/register", `{"Name":"web"}`)
		hash := f.get("agent/service/web").head.Get("X-Consul-ContentHash")

		var lists atomic.Int64
		open := f.cfg.Open
		f.cfg.Open = func(c access.Caller) Backend { return countedLists{open(c), &lists} }
		answered := make(chan response)
		go func() { answered <- f.get("agent/service/web?hash=" + hash) }()
		synctest.Wait()

		before := lists.Load()
		for i := range 10 {
			f.member(fmt.Sprint("other", i), view.StatusAlive, nil)
			synctest.Wait()
		}
		if n := lists.Load() - before; n > 0 {
			t.Errorf("the services were listed %d times", n)
		}

		start := time.Now()
		f.put("agent/service/register", `{"Name":"web","Port":81}`)
		if r := <-answered; !strings.Contains(r.body, `"Port":81`) || time.Since(start) > time.Second {
			t.Errorf("got %s after %v", r.body, time.Since(start))
		}
	})
}
