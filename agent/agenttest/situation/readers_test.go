package situation_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/frontend/consulapi"
	"github.com/gossip/gossip/agent/internal/frontend/webapi"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
)

// readers are the readers of one agent. They go from one situation to the next, which also tests
// their incremental updates.
type readers struct {
	situation.Situation
	t                     *testing.T
	assessment            view.Assessment
	store                 *view.Store
	zone                  *zone.Zone
	consul, page, metrics http.Handler
}

func newReaders(t *testing.T) *readers {
	t.Helper()
	z, err := zone.New(zone.Config{Origin: "gossip."})
	if err != nil {
		t.Fatal(err)
	}
	r := &readers{t: t, store: view.NewStore("n1"), zone: z}
	r.store.SetAssessor(r)
	session := backend.New(t.Context(), backend.Config{View: r.store, Logs: logs.New(logs.Options{})}).As(access.Caller{Level: access.Read})
	r.consul = consulapi.New(consulapi.Config{Open: func(access.Caller) consulapi.Backend { return session }})
	r.page = webapi.New(func(access.Caller) webapi.Backend { return deploy.Operations{}.For(session) })
	r.metrics = &monitoring.Server{Collect: func(_ access.Caller, p *monitoring.Page) error {
		p.Traffic(r.store.Load())
		return nil
	}}
	return r
}

func (r *readers) Assess([]*view.Member) view.Assessment { return r.assessment }

func (r *readers) check(s situation.Situation) {
	r.Situation = s
	var members []*view.Member
	var changes []zone.Change
	for _, m := range r.store.Load().Members {
		changes = append(changes, zone.Change{Name: m.Name})
	}
	changes = changes[min(len(changes), len(s.Members)):]
	marks := map[string]view.Mark{}
	for i := range s.Members {
		m, mark := view.FromAPI(&s.Members[i])
		converted, err := dnsbridge.Convert(m, mark)
		if err != nil {
			r.t.Fatal(err)
		}
		if converted != nil {
			converted.Near = m.Node(mark).InZone(s.Zone())
		}
		members, marks[m.Name] = append(members, m), mark
		changes = append(changes, zone.Change{Name: m.Name, Member: converted})
	}
	r.assessment = view.Assessment{Confidence: view.Confidence{Confidence: s.Confidence}, Marks: view.NewMarks(marks)}
	r.store.Publish(members)
	r.zone = r.zone.Update(changes)
	active, backups := s.With(service.TrafficActive), s.With(service.TrafficBackup)
	r.checkA(r.zone, active)
	r.checkSRV(r.zone, active, backups)
	if s.PrefersZone {
		backups = nil
	}
	r.checkA(r.zone.ForOwnHost(), s.ForOwnHost())
	r.checkSRV(r.zone.ForOwnHost(), s.ForOwnHost(), backups)
	r.checkConsul()
	if s.Tag == "" {
		r.checkPage()
		r.checkMetrics()
	}
}

// compare checks endpoints with their weights.
func (r *readers) compare(reader string, got map[string]int, want []situation.Want) {
	ok, unit := len(got) == len(want), 0.0
	for _, w := range want {
		ratio := float64(got[endpoint(cmp.Or(w.Host, w.Addr.Addr().String()), w.Addr.Port())]) / float64(w.Share)
		unit = cmp.Or(unit, ratio)
		ok = ok && ratio > 0 && math.Abs(ratio/unit-1) < 0.001
	}
	if !ok {
		r.t.Errorf("%s: %s: got %v, want %+v", r.Name, reader, got, want)
	}
}

func endpoint(host string, port uint16) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

func (r *readers) lookup(z *zone.Zone, t zone.Type) *zone.RRset {
	name, err := zone.ParseName(strings.TrimPrefix(r.Tag+".web.service.gossip", "."))
	if err != nil {
		r.t.Fatal(err)
	}
	return cmp.Or(z.Lookup(name, t).Answer, &zone.RRset{})
}

func (r *readers) checkA(z *zone.Zone, active []situation.Want) {
	got, want := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, a := range r.lookup(z, zone.TypeA).Addrs {
		got[a] = true
	}
	for _, w := range active {
		want[w.Addr.Addr()] = true
	}
	if !maps.Equal(got, want) {
		r.t.Errorf("%s: A: got %v, want %v", r.Name, got, want)
	}
}

func (r *readers) checkSRV(z *zone.Zone, wantActive, wantBackups []situation.Want) {
	records, active, backup := r.lookup(z, zone.TypeSRV).SRV, map[string]int{}, map[string]int{}
	for _, rr := range records {
		host := strings.TrimSuffix(rr.Target.Name, ".")
		if rr.Target.A.Len() > 0 {
			host = rr.Target.A.Addrs[0].String()
		}
		if rr.Priority == records[0].Priority {
			active[endpoint(host, rr.Port)] = int(rr.Weight)
		} else {
			backup[endpoint(host, rr.Port)] = int(rr.Weight)
		}
	}
	r.compare("SRV", active, wantActive)
	r.compare("backups in SRV", backup, wantBackups)
}

func (r *readers) get(h http.Handler, path string) []byte {
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, httptest.NewRequestWithContext(r.t.Context(), http.MethodGet, path, http.NoBody)); w.Code != http.StatusOK {
		r.t.Fatalf("%s: status %d: %s", path, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

// health returns the endpoints that a client of Consul uses. Without ?passing, it reads the checks.
func (r *readers) health(passing bool) map[string]int {
	type check struct{ Status service.Status }
	var list []struct {
		Node    struct{ Address string }
		Service struct {
			Address string
			Port    uint16
			Weights struct{ Passing, Warning int }
		}
		Checks []check
	}
	path := "/v1/health/service/web?passing=" + strconv.FormatBool(passing)
	if r.Tag != "" {
		path += "&tag=" + r.Tag
	}
	if err := json.Unmarshal(r.get(r.consul, path), &list); err != nil {
		r.t.Fatal(err)
	}
	got := map[string]int{}
	for _, e := range list {
		weight := e.Service.Weights.Passing
		if slices.Contains(e.Checks, check{service.Warning}) {
			weight = e.Service.Weights.Warning
		}
		if passing || !slices.Contains(e.Checks, check{service.Critical}) {
			got[endpoint(cmp.Or(e.Service.Address, e.Node.Address), e.Service.Port)] = weight
		}
	}
	return got
}

// checkConsul allows for the meaning of checks in Consul: a critical one always excludes an instance,
// and a warning is not passing.
func (r *readers) checkConsul() {
	want := slices.DeleteFunc(r.With(service.TrafficActive), func(w situation.Want) bool { return w.State == service.StateCritical })
	r.compare("checks by HTTP", r.health(false), want)
	want = slices.DeleteFunc(want, func(w situation.Want) bool { return w.State == service.StateWarning })
	r.compare("?passing", r.health(true), want)
}

func (r *readers) checkPage() {
	var v webapi.View
	if err := json.Unmarshal(r.get(r.page, webapi.Prefix+"view"), &v); err != nil {
		r.t.Fatal(err)
	}
	var got, want []string
	for _, m := range v.Members {
		for _, i := range m.Services {
			got = append(got, fmt.Sprintln(m.Name, i.ID, i.State, i.Traffic))
		}
	}
	for _, w := range r.Want {
		want = append(want, fmt.Sprintln(w.Node, w.ID, w.State, w.Traffic))
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: page: got %q, want %q", r.Name, got, want)
	}
}

func (r *readers) checkMetrics() {
	got, want := string(r.get(r.metrics, "/metrics")), map[string]int{}
	for _, w := range r.Want {
		if !slices.ContainsFunc(r.Members, func(m api.Member) bool { return m.Name == w.Node && m.Status == api.StatusLeft }) {
			want[fmt.Sprintf(`gossip_service_traffic{service="web",state=%q,traffic=%q}`, w.State, w.Traffic)]++
		}
	}
	for series, n := range want {
		if !strings.Contains(got, fmt.Sprintln(series, n)) || strings.Count(got, "{") != len(want) {
			r.t.Errorf("%s: metrics: got %s, want %v", r.Name, got, want)
		}
	}
}

func TestReaders(t *testing.T) {
	t.Parallel()
	r := newReaders(t)
	for _, s := range situation.All() {
		r.check(s)
	}
}

// TestReadersAfterRandomChanges compares with service.Select, which the zone cannot import. The larger
// cluster has enough members for patched record sets.
func TestReadersAfterRandomChanges(t *testing.T) {
	t.Parallel()
	for size, steps := range map[int]int{5: 1000, 70: 100} {
		rnd, r := rand.New(rand.NewPCG(1, 2)), newReaders(t)
		members := make([]api.Member, size)
		for i := range members {
			members[i] = randomMember(rnd, i)
		}
		for step := range steps {
			i := rnd.IntN(size)
			members[i] = randomMember(rnd, i)
			s := situation.Situation{Name: fmt.Sprint(size, " members, step ", step), Members: members, Confidence: api.Confidence{Synced: true}}
			s.Tag = []string{"", "v1"}[rnd.IntN(2)]
			decisions := service.Select(api.Candidates(members, service.Selector{Tags: strings.Fields(s.Tag)}))
			s.PrefersZone = service.CountZone(decisions, s.Zone()).Suffices()
			for _, d := range decisions {
				s.Want = append(s.Want, situation.Want{
					Node: d.Node.Name, ID: d.Instance.ID, Addr: netip.MustParseAddrPort(d.Node.Tags["ip"] + ":80"),
					State: d.State, Traffic: d.Traffic, Share: int(d.Instance.Share()),
					OtherZone: s.PrefersZone && !d.Node.InZone(s.Zone()),
				})
			}
			if r.check(s); t.Failed() {
				return
			}
		}
	}
}

func pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

func randomMember(rnd *rand.Rand, i int) api.Member {
	ip := fmt.Sprint("10.0.0.", i+1)
	m := pick(rnd, api.Member{}, api.Member{}, api.Member{Damped: true},
		api.Member{Status: api.StatusFailed}, api.Member{Status: api.StatusFailed, Held: true})
	m.Name, m.Addr, m.Tags = fmt.Sprintf("n%02d", i), net.ParseIP(ip), map[string]string{"ip": ip, service.TagZone: pick(rnd, "a", "b")}
	m.Status, m.DelegateMax = cmp.Or(m.Status, api.StatusAlive), view.GossipVersion
	m.Registered = []service.Instance{{
		ID: "web", Name: "web", Port: 80, Tags: []string{pick(rnd, "v1", "v2")},
		Weight: pick[uint16](rnd, 0, 50, 100, 100, 200), Priority: pick[uint16](rnd, 0, 0, 1, math.MaxUint16),
		Status:   pick(rnd, service.Passing, service.Passing, service.Critical),
		Flapping: rnd.IntN(3) == 0, KeepCritical: rnd.IntN(2) == 0,
		Meta: map[string]string{service.MetaPreferZone: pick(rnd, "1", "1", "1", "1", "2", "")},
	}}
	return m
}
