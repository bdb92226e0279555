package decide_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// copyOf returns members that a test may change, although a decider has the originals.
func copyOf(list []api.Member) []api.Member {
	list = slices.Clone(list)
	for n := range list {
		list[n].Tags = maps.Clone(list[n].Tags)
		list[n].Registered = slices.Clone(list[n].Registered)
	}
	return list
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// variedServices has each way to select servers, and each rule with a history.
func variedServices() (list []config.Service) {
	for name, with := range map[string]setting{
		"web":    keepWhileUp,
		"db":     func(s *config.Service) { s.TCP = true },
		"cache":  func(s *config.Service) { s.Spec.Ring, s.Drain.Interrupted = true, time.Minute },
		"api":    failsOver,
		"strict": func(s *config.Service) { s.Spec.Published, s.Guard.MinServers, s.Guard.MaxRemoval = "web", 2, 0.3 },
		"zone": func(s *config.Service) {
			s.Spec.Published, s.Spec.Port, s.Spec.Tags = "", 22, []desired.Match{{Key: "zone", Exact: "a"}}
		},
	} {
		s := web(graceful)[0]
		s.Name, s.Spec.Name, s.Spec.Published = name, name, name
		with(&s)
		list = append(list, s)
	}
	return list
}

// changeMember returns the list with one random change. Names and addresses often collide.
func changeMember(r *rand.Rand, list []api.Member) []api.Member {
	list = copyOf(list)
	address := net.IPv4(10, 0, 0, byte(1+r.IntN(12)))
	name := pick(r, "a", "A", "a-2", "b", "c", "d", "e", "f", "u@us", "x@ap")
	at := slices.IndexFunc(list, func(m api.Member) bool { return m.Name == name })
	if at < 0 {
		site := map[string]string{"u@us": "us", "x@ap": "ap"}[name]
		return append(list, api.Member{Name: name, Site: site, Addr: address, Status: api.StatusAlive, Tags: map[string]string{}})
	}

	m := &list[at]
	published := pick(r, "web", "db", "cache", "api")
	switch r.IntN(16) {
	case 0:
		return slices.Delete(list, at, at+1)
	case 1:
		m.Status, m.Held = pick(r, api.StatusFailed, api.StatusLeft), r.IntN(2) == 0
	case 2:
		m.Addr = address
	case 3:
		m.Tags["role"], m.Tags["port"] = pick(r, published, "Web", ""), pick(r, "80", "80", "bad")
	case 4:
		m.Tags["svc:"+published] = pick(r, "80", "81,w=5", "80,p=1", "80,drain", "bad")
	case 5:
		m.Tags["zone"] = pick(r, "a", "b")
	case 6:
		m.Registered = nil
	case 7, 8, 9:
		id := pick(r, published, published, "2")
		m.Registered = slices.DeleteFunc(m.Registered, func(i service.Instance) bool { return i.ID == id })
		m.Registered = append(m.Registered, service.Instance{
			ID: id, Name: published, Port: pick[uint16](r, 80, 81), Weight: 100, Drain: r.IntN(8) == 0,
			Status:   pick(r, service.Passing, service.Passing, service.Critical),
			Priority: map[string]uint16{"us": 1, "ap": 2}[m.Site],
			Meta:     map[string]string{service.MetaPreferZone: "1"},
		})
	default:
		m.Status, m.Held = api.StatusAlive, false
	}
	return list
}

// randomFacts returns reports of a load balancer that mostly has the last decision.
func randomFacts(r *rand.Rand, d *decide.Decider, services []config.Service) map[string]decide.Facts {
	all := map[string]decide.Facts{}
	for _, s := range services {
		st := d.Status(s.Name)
		facts := decide.Facts{Gen: pick(r, st.Gen, st.Gen, 0), Counted: true, Checked: true, Servers: map[string]instance.Fact{}}
		for _, srv := range st.Service.Servers {
			up := r.IntN(5) > 0
			facts.Servers[srv.Name] = instance.Fact{Present: true, HealthKnown: true, Up: up, Down: !up, Sessions: r.IntN(2)}
		}
		all[s.Name] = facts
	}
	return all
}

// The oracle decides for each service in each step, and selects servers from all members.
func TestSkippingChangesNoDecision(t *testing.T) {
	t.Parallel()
	services := variedServices()
	slices.SortFunc(services, func(a, b config.Service) int { return slices.Compare([]byte(a.Name), []byte(b.Name)) })

	skipped, decided := 0, 0
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 0))
		d, oracle := decide.New(services, nil), decide.New(services, nil)
		now := start
		view := decide.View{Zone: []string{"", "a"}[seed%2]}
		for step := range 400 {
			now = now.Add(pick(r, 0, 200*ms, 2*sec, 40*sec))
			view.Facts = randomFacts(r, oracle, services)
			switch n := r.IntN(40); {
			case n < 20:
				view.Members = changeMember(r, view.Members)
			case n == 20:
				view.Distrust = pick(r, "", "", "the agent is isolated")
			case n == 21:
				view.Measured, view.NoSites, view.Unnamed = r.IntN(2) == 0, r.IntN(4) == 0, r.IntN(4) == 0
			case n == 22:
				view.Overrides = map[string]decide.Overrides{"web": pick(r, decide.Overrides{}, onHold, drains("b"))}
			}

			var silent []netip.AddrPort
			for _, p := range oracle.Status("db").Probes {
				if r.IntN(8) > 0 {
					silent = append(silent, p.Addr)
				}
			}
			view.Port = silentPorts(silent...)

			oracle.SkipNothing()
			want, wantAgain := oracle.Step(now, view, false)
			got, gotAgain := d.Step(now, view, false)
			if !gotAgain.Equal(wantAgain) {
				t.Fatalf("seed %d, step %d: the next step is due at %v, want %v", seed, step, gotAgain, wantAgain)
			}

			index := desired.NewIndex(view.Members)
			for n, s := range services {
				where := fmt.Sprintf("seed %d, step %d, service %s", seed, step, s.Name)
				if got[n].Repeated {
					skipped++
					got[n].Repeated, got[n].Before = false, got[n].Service
				}
				decided++
				if !reflect.DeepEqual(got[n], want[n]) {
					t.Fatalf("%s:\ngot  %+v\nwant %+v", where, got[n], want[n])
				}
				if got, want := d.Kept(s.Name), oracle.Kept(s.Name); !reflect.DeepEqual(got, want) {
					t.Fatalf("%s saves:\ngot  %+v\nwant %+v", where, got, want)
				}
				if got, want := index.Evaluate(s.Spec), desired.Evaluate(s.Spec, view.Members); !reflect.DeepEqual(got, want) {
					t.Fatalf("%s selects:\ngot  %+v\nwant %+v", where, got, want)
				}
			}
		}
	}
	if skipped < decided/10 {
		t.Errorf("only %d of %d decisions were skipped", skipped, decided)
	}
}

// Each generation costs a pass of every target.
func TestEqualSetKeepsItsGeneration(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {Known: true, Last: active("a b")}})
	step := func(applied uint64) (gen uint64, tracked int) {
		facts := map[string]decide.Facts{"web": {Gen: applied, Counted: true}}
		st, _ := d.Step(start, decide.View{Members: members("a b=failed"), Facts: facts}, true)
		return st[0].Gen, len(d.Kept("web").Instances)
	}

	removed, _ := step(math.MaxUint64)
	if gen, tracked := step(removed - 1); gen != removed || tracked != 2 {
		t.Errorf("before the removal is applied: generation %d, want %d; %d servers", gen, removed, tracked)
	}
	if gen, tracked := step(removed); gen != removed || tracked != 1 {
		t.Errorf("afterwards: generation %d, want %d; %d servers", gen, removed, tracked)
	}
}
