package consulapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// fixture is a server with everything behind it.
type fixture struct {
	*Server
	t       testing.TB
	view    *view.Store
	entries *entries.Store
	sites   *sites.Directory
	backend *backend.Backend
	members map[string]*view.Member
}

// session is the real backend without a cluster.
type session struct{ backend.Session }

// alone is a network without other members.
type alone struct{}

func (alone) Call(context.Context, string, uint8, []byte, peer.Options) (peer.Reply, error) {
	return peer.Reply{}, peer.ErrStock
}

func (alone) PushEntry([]byte, bool) {}

func (alone) PushEntries([][]byte, bool) {}

func (alone) DirectPeers() int { return 0 }
func (alone) Overloaded()      {}
func (alone) EntryRoom() int   { return 1000 }

func (session) FireEvent(_ context.Context, name string, payload []byte, audience event.Audience) (*event.User, error) {
	name, payload, err := audience.Wrap(name, payload)
	return (&event.User{Name: name, Payload: payload}).Unwrapped(), err
}

// RoundTrips places the members n1 to n8 on a line.
func (session) RoundTrips(from string) (func(string) (time.Duration, bool), error) {
	if from < "n1" || from > "n8" {
		return nil, nil //nolint:nilnil // as the backend
	}
	return func(to string) (time.Duration, bool) {
		return (time.Duration(to[1]) - time.Duration(from[1])).Abs(), to <= "n8"
	}, nil
}

func (session) Stats() (api.Stats, error) { return api.Stats{}, nil }

func (session) Coordinate(string) (api.CoordinateResponse, error) {
	return api.CoordinateResponse{}, nil
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, view: view.NewStore("n1"), members: map[string]*view.Member{}}
	f.synced(true)
	var own *view.Instances
	services := registry.New(registry.Config{Publish: func(changed []service.Instance, removed []string) {
		for _, id := range removed {
			own = own.With(service.Instance{ID: id})
		}
		own = own.With(changed...)
		f.view.RegisterLists(map[string]*view.Instances{"n1": own})
	}, Log: hclog.NewNullLogger()})
	checks := check.New(check.Config{Log: hclog.NewNullLogger(), Changed: func(string, check.Result) { services.Refresh() }})
	t.Cleanup(func() { _ = checks.Stop(context.Background()) })
	services.Start(checks)
	var err error
	f.entries, _, err = entries.Open(t.Context(), entries.Config{
		Self: "n1", Limit: 8 << 20, WriteRate: 1000, TombstoneTTL: time.Hour, View: f.view, Network: alone{}, Call: alone{}.Call, Repairs: antientropy.NewRepairer[string](),
		Now: time.Now, Log: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	f.entries.Admission().Entries().SetID(kv.ID{Name: "store"})
	f.entries.Start(entries.Start{})
	t.Cleanup(func() { _ = f.entries.Stop(context.Background()) })
	group := life.New(t.Context())
	t.Cleanup(func() { _ = group.Stop(context.Background()) })
	others := sites.Follow(group, sites.Config{Store: f.entries, View: f.view, Now: time.Now, Log: hclog.NewNullLogger()})
	f.view.SetDatacenter(inDC1())
	b := backend.New(t.Context(), backend.Config{Sites: others, View: f.view, Entries: f.entries, Registry: services, Logs: logs.New(logs.Options{})})
	f.sites = others
	f.backend = b
	open := func(access.Caller) Backend { return session{b.As(access.Caller{Level: access.Operate})} }
	f.Server = New(Config{Open: open, DNSAddr: func() string { return "127.0.0.1:8600" }, Version: "1", Datacenter: inDC1})
	f.member("n1", view.StatusAlive, nil)
	return f
}

// synced sets whether the agent has joined its cluster, from the next change on.
func (f *fixture) synced(yes bool) {
	f.view.SetAssessor(assessor(func() view.Assessment {
		return view.Assessment{Confidence: view.Confidence{Confidence: api.Confidence{Synced: yes}}}
	}))
}

// member adds or changes a member.
func (f *fixture) member(name string, status view.Status, tags map[string]string) {
	if tags == nil {
		tags = map[string]string{}
	}
	f.members[name] = &view.Member{Name: name, Addr: netip.MustParseAddr("10.0.0.1"), Port: 7946, Status: status, Tags: tags}
	var list []*view.Member
	for _, n := range slices.Sorted(maps.Keys(f.members)) {
		list = append(list, f.members[n])
	}
	f.view.Publish(list)
}

type response struct {
	code  int
	index uint64
	body  string
	head  http.Header
}

func (f *fixture) do(method, path, body string) response {
	r := httptest.NewRequestWithContext(f.t.Context(), method, "/v1/"+path, strings.NewReader(body))
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	text, _ := io.ReadAll(w.Body)
	index, _ := strconv.ParseUint(w.Header().Get("X-Consul-Index"), 10, 64)
	return response{w.Code, index, strings.TrimSpace(string(text)), w.Header()}
}

func (f *fixture) get(path string) response { return f.do(http.MethodGet, path, "") }

// Every answer about the cluster has an index that clients accept, and no null.
func TestIndexes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n2", view.StatusAlive, map[string]string{"role": "web", "port": "80"})
	for _, path := range []string{
		"catalog/nodes", "catalog/services", "catalog/service/web", "catalog/service/none", "catalog/node/n2", "health/service/web",
		"health/service/none", "health/checks/web", "health/checks/none", "health/node/n2", "health/node/none", "health/state/any",
		"health/state/critical", "kv/?recurse", "kv/missing", "kv/?keys",
	} {
		first, second := f.get(path), f.get(path)
		if first.index == 0 || first.index >= 1e14 || first.index != second.index || first.head.Get("X-Consul-Knownleader") != "true" {
			t.Errorf("%s: got indexes %d and %d", path, first.index, second.index)
		}
		if strings.Contains(first.body, "null") {
			t.Errorf("%s: got null in %s", path, first.body)
		}
	}
}

func TestHealthService(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n2", view.StatusAlive, map[string]string{"svc:web": "80"})
	f.member("n3", view.StatusFailed, map[string]string{"svc:web": "80"})
	f.member("n4", view.StatusLeft, map[string]string{"svc:web": "80"})
	f.member("n5", view.StatusAlive, map[string]string{"svc:web": "80,drain"})
	f.view.Register(map[string][]service.Instance{"n6": {{ID: "web-1", Name: "web", Port: 81, Tags: []string{"EU", "v2"}, Weight: 100, Status: service.Warning}}})
	f.member("n6", view.StatusAlive, nil)
	names := func(query string) (names []string) {
		r := f.get("health/service/web" + query)
		var list []healthShape
		if err := json.Unmarshal([]byte(r.body), &list); err != nil {
			t.Fatalf("%s: %v in %s", query, err, r.body)
		}
		for _, h := range list {
			names = append(names, h.Node.Node)
			checks := 2
			if h.Node.Node == "n5" {
				checks++ // for the drain
			}
			if h.Node.ID == "" || len(h.Checks) != checks || h.Checks[0].CheckID != "serfHealth" || h.Checks[1].ServiceID != h.Service.ID {
				t.Errorf("incomplete: %+v", h)
			}
		}
		return names
	}
	for query, want := range map[string][]string{
		"": {"n2", "n3", "n5", "n6"}, "?passing": {"n2"}, "?passing=1": {"n2"}, "?passing=false": {"n2", "n3", "n5", "n6"},
		"?tag=eu": {"n6"}, "?tag=eu&tag=v1": nil, "?node-meta=svc:web:80": nil,
	} {
		if got := names(query); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", query, got, want)
		}
	}
	if got := f.get("catalog/services").body; got != `{"web":["EU","v2"]}` {
		t.Errorf("catalog/services: got %s", got)
	}
}

// An index changes only with the content of its answer.
func TestIndexFollowsContent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n2", view.StatusAlive, map[string]string{"role": "web"})
	f.member("n3", view.StatusAlive, map[string]string{"role": "db"})
	web, db, all := f.get("health/service/web").index, f.get("health/service/db").index, f.get("catalog/services").index
	f.member("n2", view.StatusFailed, map[string]string{"role": "web"})
	if got := f.get("health/service/web").index; got <= web {
		t.Errorf("web after its change: got %d, want more than %d", got, web)
	}
	if got := f.get("health/service/db").index; got != db {
		t.Errorf("db without a change: got %d, want %d", got, db)
	}
	if got := f.get("catalog/services").index; got != all {
		t.Errorf("all services, without their health: got %d, want %d", got, all)
	}
	web = f.get("health/service/web").index
	delete(f.members, "n2")
	f.member("n3", view.StatusAlive, map[string]string{"role": "db"})
	if r := f.get("health/service/web"); r.index <= web || r.body != "[]" {
		t.Errorf("after the removal: got index %d, %s; want more than %d and []", r.index, r.body, web)
	}
}

// The first request for a service, or for all, finds what changed while no client asked.
func TestServicesAreAddedOnRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	tags := map[string]string{}
	for i := range maxFollowed + 2 {
		tags[fmt.Sprint("svc:s", i)] = "80"
	}
	f.get("health/service/s0")
	f.member("n2", view.StatusAlive, tags)
	first := f.get("health/service/s0")
	for i := range maxFollowed + 2 {
		if r := f.get(fmt.Sprint("health/service/s", i)); strings.Count(r.body, `"Service":{`) != 1 {
			t.Fatalf("s%d: got %s, want one instance", i, r.body)
		}
	}
	if r := f.get("health/service/s0"); r.index != first.index || r.body != first.body {
		t.Errorf("other requests changed the answer from %v to %v", first, r)
	}
}

// When a backup takes over, the answers about its own node change, too.
func TestBackupTakesOver(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.member("n3", view.StatusAlive, map[string]string{"svc:web": "80,p=1", "svc:db": "81,p=1"})
	var last response
	for _, primary := range []view.Status{view.StatusAlive, view.StatusFailed, view.StatusAlive, view.StatusLeft} {
		f.member("n2", primary, map[string]string{"svc:web": "80", "svc:db": "81"})
		r := f.get("health/node/n3")
		if r.index <= last.index || strings.Count(r.body, trafficID) != map[view.Status]int{view.StatusAlive: 2}[primary] {
			t.Errorf("primary %v: index %d after %d: %s", primary, r.index, last.index, r.body)
		}
		last = r
	}
}

func TestBlocking(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.member("n2", view.StatusAlive, map[string]string{"role": "web"})
		index := f.get("health/service/web").index
		for name, c := range map[string]struct {
			path        string
			change      func()
			least, most time.Duration
		}{
			"nothing happens": {fmt.Sprintf("health/service/web?index=%d&wait=8s", index), nil, 8 * time.Second, 9 * time.Second},
			"another service": {fmt.Sprintf("health/service/web?index=%d&wait=8s", index), func() {
				f.member("n3", view.StatusAlive, map[string]string{"role": "db"})
			}, 8 * time.Second, 9 * time.Second},
			"old index":        {fmt.Sprintf("health/service/web?index=%d", index-1), nil, 0, 0},
			"of another agent": {fmt.Sprintf("health/service/web?index=%d", index+1e9), nil, time.Second, time.Second},
			"a key appears": {"kv/new?index=1&wait=1m", func() {
				_, _ = f.entries.Write(f.t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: "other"}, {Key: "new", Value: []byte("x")}}})
			}, 3 * time.Second, 3 * time.Second},
		} {
			start := time.Now()
			if c.change != nil {
				go func() {
					time.Sleep(3 * time.Second)
					c.change()
				}()
			}
			r := f.get(c.path)
			if took := time.Since(start); r.code != http.StatusOK || took < c.least || took > c.most {
				t.Errorf("%s: got %d after %v, want an answer after %v to %v", name, r.code, took, c.least, c.most)
			}
		}
		start := time.Now()
		go func() {
			time.Sleep(time.Second)
			f.member("n2", view.StatusFailed, map[string]string{"role": "web"})
		}()
		if r := f.get(fmt.Sprintf("health/service/web?index=%d", index)); time.Since(start) != time.Second || r.index <= index {
			t.Errorf("a change: got index %d after %v, want more than %d after 1s", r.index, time.Since(start), index)
		}
	})
}

func TestRegistration(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	steps := []struct {
		method, path, body string
		code               int
		want               string // in the answer
	}{
		{"PUT", "agent/service/register", `{"ID":"web:1","Name":"web","Port":80,"Tags":["a=b\"c"],"Check":{"TTL":"15s"},"Newer":null}`, 200, ""},
		{"PUT", "agent/service/register", `{"Name":"x","Prot":80}`, 400, "Prot: unknown field"},
		{"PUT", "agent/service/register", `{"Name":"x","ID":"a@b/c #[订单]","Meta":{"a":"\t\u00a0","b":null},"Check":{},"Connect":{"Native":false}}`, 200, ""},
		{"GET", "agent/service/a@b/c%20%23[订单]", "", 200, `"b":""`},
		{"GET", "catalog/node-services/N1", "", 200, `"Services":[{"ID":"a@b/c #[订单]"`},
		{"GET", "health/service/x?peer=eu", "", 400, "?peer is not supported"},
		{"GET", "agent/services", "", 200, `"Weights":{"Passing":1,"Warning":1}`},
		{"GET", "health/service/web?passing", "", 200, `[]`},
		{"PUT", "agent/check/pass/service:web:1?note=a;b", "", 200, ""},
		{"GET", "agent/checks", "", 200, `"Output":"a;b"`},
		{"GET", "agent/health/service/id/web:1?format=text", "", 200, "passing"},
		{"PUT", "agent/check/update/service:web:1", `{"Status":"warning"}`, 200, ""},
		{"GET", "agent/health/service/name/web", "", 429, `"AggregatedStatus":"warning"`},
		{"PUT", "agent/check/update/service:web:1", `{"Status":"bad"}`, 400, "Invalid check status: 'bad'"},
		{"PUT", "agent/check/register", `{"Name":"disk","TTL":"10s","Status":"passing"}`, 200, ""},
		{"GET", "agent/checks", "", 200, `"disk":{`},
		{"PUT", "agent/check/deregister/disk", "", 200, ""},
		{"PUT", "agent/check/deregister/disk", "", 404, `Unknown check ID "disk"`},
		{"PUT", "agent/check/register", `{"Name":"x","ServiceID":"none","TTL":"10s"}`, 404, `ServiceID "none" does not exist`},
		{"PUT", "agent/check/pass/none", "", 404, `Unknown check ID "none"`},
		{"PUT", "agent/service/maintenance/web:1", "", 400, "Missing value for enable"},
		{"PUT", "agent/service/maintenance/web:1?enable=x", "", 400, `Invalid value for enable: "x"`},
		{"PUT", "agent/service/maintenance/web:1?enable=true&reason=new+disk", "", 200, ""},
		{"GET", "agent/health/service/id/web:1?format=text", "", 503, "maintenance"},
		{"GET", "agent/service/web:1", "", 200, `"ContentHash":"`},
		{"PUT", "agent/service/deregister/web:1", "", 200, ""},
		{"PUT", "agent/service/deregister/web:1", "", 404, `Unknown service ID "web:1". Ensure that the service ID is passed, not the service name.`},
		{"PUT", "agent/service/register", `{"Port":80}`, 400, "Missing service name"},
		{"PUT", "agent/service/register", `{`, 400, "Request decode failed"},
		{"PUT", "agent/service/register", `{"Name":"x","Check":{"Args":["id"],"Interval":"10s"}}`, 400, "Scripts are disabled on this agent from remote calls"},
		{"PUT", "agent/service/register", `{"Name":"x","Connect":{"SidecarService":{}}}`, 400, "mesh"},
	}
	for _, s := range steps {
		r := f.do(s.method, s.path, s.body)
		if r.code != s.code || !strings.Contains(r.body, s.want) || s.want == "" && r.body != "" {
			t.Errorf("%s %s %s: got %d %s, want %d with %q", s.method, s.path, s.body, r.code, r.body, s.code, s.want)
		}
	}
}

func TestKVListInParts(t *testing.T) {
	t.Parallel()
	f, value := newFixture(t), strings.Repeat("x", kv.MaxValue)
	for _, key := range strings.Fields("a b c d e") {
		f.do("PUT", "kv/"+key, value)
	}
	var list []kvShape
	if err := json.Unmarshal([]byte(f.get("kv/?recurse").body), &list); err != nil || len(list) != 5 {
		t.Fatalf("got %d entries, %v", len(list), err)
	}
	if e := list[4]; e.Key != "e" || string(e.Value) != value || e.ModifyIndex == 0 {
		t.Errorf("the last entry is %q, with %d bytes and the index %d", e.Key, len(e.Value), e.ModifyIndex)
	}
}

func TestKV(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	large := strings.Repeat("x", kv.MaxValue+1)
	for _, s := range []struct {
		method, path, body string
		code               int
		want               string
	}{
		{"PUT", "kv/app/a?flags=7", "one", 200, "true"},
		{"PUT", "kv/app/b/c", "", 200, "true"},
		{"PUT", "kv/app%2Fb%2Fd", "x", 200, "true"},
		{"GET", "kv/app/a", "", 200, `"Flags":7,"Value":"b25l"`},
		{"GET", "kv/app/b/c", "", 200, `"Value":null`},
		{"GET", "kv/app/a?raw", "", 200, "one"},
		{"GET", "kv/app/?keys&separator=/", "", 200, `["app/a","app/b/"]`},
		{"GET", "kv/app?keys", "", 200, `["app/a","app/b/c","app/b/d"]`},
		{"GET", "kv/none?recurse", "", 404, ""},
		{"GET", "kv/none", "", 404, ""},
		{"GET", "kv/app/a?recurse&keys", "", 200, `["app/a"]`},
		{"GET", "kv/", "", 400, "Missing key name"},
		{"PUT", "kv/a?cas=0", "", 501, "need a leader"},
		{"PUT", "kv/a?acquire=s", "", 501, "need a leader"},
		{"DELETE", "kv/a?cas=1", "", 501, "need a leader"},
		{"PUT", "kv/big", large, 413, "too large"},
		{"PUT", "kv/_service/n1/x", "", 400, "reserved"},
		{"DELETE", "kv/none", "", 200, "true"},
		{"DELETE", "kv/app/?recurse", "", 200, "true"},
		{"GET", "kv/?keys", "", 200, "[]"},
	} {
		r := f.do(s.method, s.path, s.body)
		if r.code != s.code || !strings.Contains(r.body, s.want) || s.want == "" && r.body != "" {
			t.Errorf("%s %s: got %d %.200s, want %d with %q", s.method, s.path, r.code, r.body, s.code, s.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for path, want := range map[string]string{
		"PUT session/create": "501 sessions and locks need a leader", "PUT txn": "501 transactions", "GET query": "501 prepared",
		"GET acl/tokens":             "401 ACL support disabled",
		"GET agent/connect/ca/roots": "501 service mesh", "GET health/connect/web": "501 service mesh", "GET operator/raft": "404 Invalid URL path",
		"GET nothing": "404 Invalid URL path", "DELETE catalog/nodes": "405 method DELETE not allowed", "GET agent/check/pass/x": "405 method GET not allowed",
		"GET catalog/nodes?dc=other": "500 No path to datacenter", "GET catalog/nodes?ns=team": "400 Invalid query parameter",
		"GET catalog/nodes?index=x": "400 Invalid index", "GET catalog/nodes?index=-1": "400 Invalid index", "GET catalog/nodes?wait=x": "400 Invalid wait time",
		"GET catalog/nodes?stale&consistent": "400 Cannot specify ?stale with ?consistent", "GET catalog/nodes?filter=a": "400 Failed to create boolean expression evaluator",
		"GET health/state/bad": "400 Invalid state", "GET health/service/web?passing=maybe": "400 Invalid value for ?passing",
		"PUT event/fire/deploy?node=(": "400 Invalid node filter", "PUT event/fire/deploy?tag=x": "400 Cannot provide tag filter",
	} {
		method, target, _ := strings.Cut(path, " ")
		r := f.do(method, target, "")
		if got := fmt.Sprint(r.code, " ", r.body); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
	for _, path := range []string{"catalog/nodes?dc=dc1&ns=default&partition=default&consistent&token=x&cached", "status/leader", "catalog/datacenters", "agent/self", "agent/members", "coordinate/nodes"} {
		if r := f.get(path); r.code != http.StatusOK {
			t.Errorf("%s: got %d %s", path, r.code, r.body)
		}
	}
}

// While this agent is probably isolated, clients do not lose all servers.
func TestIsolated(t *testing.T) {
	t.Parallel()
	now := time.Now()
	store := view.NewStore("n1")
	isolated := false
	store.SetAssessor(assessor(func() view.Assessment {
		return view.Assessment{
			Confidence: view.Confidence{Confidence: api.Confidence{Isolated: isolated}, LastContact: now},
			Marks:      view.NewMarks(map[string]view.Mark{"new": {Since: now, Held: isolated}, "old": {Since: now.Add(-time.Hour)}}),
		}
	}))
	c := newCatalog(inDC1)
	c.follow("web")
	members := []*view.Member{
		{Name: "new", Status: view.StatusFailed, Tags: map[string]string{"role": "web"}},
		{Name: "old", Status: view.StatusFailed, Tags: map[string]string{"role": "web"}},
	}
	for _, isolated = range []bool{true, false, true} {
		store.Publish(members)
		c.update(store.Load())
		for _, i := range c.service("web").list {
			if want := isolated && i.node.shape.Node == "new"; i.state.Usable() != want || (i.node.check.Status == service.Passing) != want {
				t.Errorf("isolated %v, %s: got passing %v, want %v", isolated, i.node.shape.Node, i.state.Usable(), want)
			}
		}
	}
}

type assessor func() view.Assessment

func (a assessor) Assess([]*view.Member) view.Assessment { return a() }

// BenchmarkHealthService measures the request that load balancers repeat: 20 instances among 1,000 members.
func BenchmarkHealthService(b *testing.B) {
	f := newFixture(b)
	for i := range 1000 {
		f.members[fmt.Sprint("m", i)] = &view.Member{Name: fmt.Sprintf("m%03d", i), Addr: netip.MustParseAddr("10.0.0.1"), Status: view.StatusAlive, Tags: map[string]string{"role": "other" + strconv.Itoa(i/20)}}
	}
	f.member("n1", view.StatusAlive, nil)
	r := httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/v1/health/service/other7?passing", http.NoBody)
	w := &discard{header: http.Header{}}
	for b.Loop() {
		f.ServeHTTP(w, r)
	}
	if w.bytes/b.N < 10_000 {
		b.Errorf("got %d bytes in an answer, want 20 instances", w.bytes/b.N)
	}
}

// discard is a client that reads at once.
type discard struct {
	header http.Header
	bytes  int
}

func (d *discard) Header() http.Header { return d.header }
func (*discard) WriteHeader(int)       {}
func (d *discard) Write(p []byte) (int, error) {
	d.bytes += len(p)
	return len(p), nil
}

// BenchmarkCatalog10000 measures the first request in a cluster where 10,000 members offer the same service.
func BenchmarkCatalog10000(b *testing.B) {
	store := view.NewStore("m00000")
	members := make([]*view.Member, 10_000)
	for i := range members {
		members[i] = &view.Member{Name: fmt.Sprintf("m%05d", i), Addr: netip.MustParseAddr("10.0.0.1"), Status: view.StatusAlive, Tags: map[string]string{"role": "web"}}
	}
	snap := store.Publish(members)
	for b.Loop() {
		c := newCatalog(inDC1)
		c.follow("web")
		c.update(snap)
	}
}

func inDC1() string { return "dc1" }
