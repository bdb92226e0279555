package consulapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func readAs(t *testing.T, s *Server, scope *access.Scope, path string) string {
	t.Helper()
	ctx := access.WithCaller(t.Context(), access.Caller{Level: access.Read, Scope: scope})
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/"+path, nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%s: %d, %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

func TestCachedCatalogIsForOneScopeAndSite(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.view.Publish([]*view.Member{{
		Name: "n1", Status: view.StatusAlive, DelegateMax: view.GossipVersion, Tags: map[string]string{"svc:db1": "80", "svc:web1": "80"},
	}})
	remote := record.Node{Addr: netip.MustParseAddr("10.0.0.2"), Status: "alive", Tags: map[string]string{"svc:db2": "80", "svc:web2": "80"}}
	link := record.Link{Since: 1, Complete: true, Confirmed: 1, StaleLimit: time.Minute, Sample: []uint32{1}}
	err := f.entries.WriteReserved(
		kv.Write{Key: record.NodeKey("us", "n2"), Value: record.Encode(remote)},
		kv.Write{Key: record.LinkKey("us", "n1"), Value: record.Encode(link)})
	if err != nil {
		t.Fatal(err)
	}
	f.sites.CatchUp()

	s := New(Config{Datacenter: inDC1, Open: func(c access.Caller) Backend { return session{f.backend.As(c)} }})
	web := &access.Scope{Services: []string{"web*"}}
	db := &access.Scope{Services: []string{"db*"}}
	for range 2 {
		for _, tt := range []struct {
			scope      *access.Scope
			site, want string
		}{
			{nil, "dc1", "[db1 web1]"}, {web, "dc1", "[web1]"}, {db, "dc1", "[db1]"},
			{nil, "us", "[db2 web2]"}, {web, "us", "[web2]"}, {db, "us", "[db2]"},
		} {
			var services map[string][]string
			if err := json.Unmarshal([]byte(readAs(t, s, tt.scope, "catalog/services?dc="+tt.site)), &services); err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(slices.Sorted(maps.Keys(services))); got != tt.want {
				t.Errorf("scope %q in %s: got %s, want %s", tt.scope, tt.site, got, tt.want)
			}
		}
	}
}

// A server that has cached an answer must give the same one as a new server after each change.
func TestCachedHealthFollowsEachInput(t *testing.T) {
	t.Parallel()
	type inputs struct {
		member   view.Member
		mark     view.Mark
		own, web service.Instance // of member
		rival    service.Instance // of web, on another member
		external view.External
	}
	held := func(in *inputs) {
		in.member.Status = view.StatusFailed
		in.mark.Held = true
	}
	backup := func(in *inputs) { in.web.Priority = 1 }
	indexes := regexp.MustCompile(`Index":\d+`)

	for name, tt := range map[string]struct{ setUp, change func(*inputs) }{
		"address":  {nil, func(in *inputs) { in.member.Addr = netip.MustParseAddr("10.0.0.9") }},
		"tags":     {nil, func(in *inputs) { in.member.Tags = map[string]string{"rack": "1"} }},
		"status":   {nil, func(in *inputs) { in.member.Status = view.StatusFailed }},
		"flapping": {nil, func(in *inputs) { in.mark.Suppressed = true }},
		"hold":     {held, func(in *inputs) { in.mark.Held = false }},
		"down":     {held, func(in *inputs) { in.mark.Down = view.NewIDs([]string{"web"}) }},
		"tagged address": {nil, func(in *inputs) {
			in.own.Detail = &service.Detail{TaggedAddresses: map[string]service.TaggedAddress{"wan": {Address: "192.0.2.1"}}}
		}},
		"port":             {nil, func(in *inputs) { in.web.Port++ }},
		"another instance": {backup, func(in *inputs) { in.rival.Priority = 1 }},
		"external node":    {nil, func(in *inputs) { in.external.Address = "new.example" }},
	} {
		t.Run(name, func(t *testing.T) {
			web := service.Instance{ID: "web", Name: "web", Port: 80, Weight: 1, Status: service.Passing}
			spare := web
			spare.Priority = 2
			in := inputs{
				member:   view.Member{Name: "n2", Addr: netip.MustParseAddr("10.0.0.2"), Status: view.StatusAlive},
				own:      service.Instance{Weight: 1, Status: service.Passing},
				web:      web,
				rival:    web,
				external: view.External{Address: "old.example"},
			}
			f := newFixture(t)
			f.view.SetAssessor(assessor(func() view.Assessment {
				synced := view.Confidence{Confidence: api.Confidence{Synced: true}}
				return view.Assessment{Confidence: synced, Marks: view.NewMarks(map[string]view.Mark{"n2": in.mark})}
			}))
			publish := func(change func(*inputs)) {
				old := in
				if change != nil {
					change(&in)
				}
				if onlyMark := in.mark != old.mark && in.member.Status == old.member.Status; onlyMark {
					f.view.Reassess()
					return
				}
				f.view.Register(map[string][]service.Instance{"n1": {in.rival}, "n2": {in.own, in.web}})
				f.view.Publish([]*view.Member{f.members["n1"], new(in.member)})
				f.view.SetExternal(map[string]*view.Member{
					"x": {Name: "x", Status: view.StatusAlive, External: new(in.external), Registered: []service.Instance{spare}},
				})
			}
			health := func(s *Server) string {
				return indexes.ReplaceAllString(readAs(t, s, nil, "health/service/web"), "")
			}

			publish(tt.setUp)
			before := health(f.Server)
			publish(tt.change)
			want := health(New(f.cfg))
			if want == before {
				t.Fatal("no client would see the change")
			}
			if got := health(f.Server); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestIndexOfAPreparedQueryIsForOneNameRouteAndList(t *testing.T) {
	t.Parallel()
	var indexes queryIndexes
	var last uint64
	for i, step := range []struct {
		name, site string
		source     uint64
		grows      bool
	}{{"web", "", 1, true}, {"web", "", 1, false}, {"web", "us", 1, true}, {"web", "us", 2, true}, {"db", "us", 2, true}} {
		index := indexes.index(step.name, failover.Route{Site: step.site}, step.source)
		if (index > last) != step.grows {
			t.Errorf("step %d: the index %d follows %d", i, index, last)
		}
		last = index
	}
}
