package sites

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// reader is a Directory whose store is written by the test.
type reader struct {
	*Directory
	*kv.Store
	t     *testing.T
	local *view.Store

	unsynced bool
}

func (r *reader) Follow(prefix string, apply func([]*kv.Entry, bool)) func() {
	w := r.Store.Watch(prefix)
	return func() { apply(w.Poll()) }
}

func (r *reader) Watch(prefix string) *kv.Watcher { return r.Store.Watch(prefix) }

func (r *reader) Assess([]*view.Member) view.Assessment {
	return view.Assessment{Confidence: view.Confidence{Confidence: api.Confidence{Synced: !r.unsynced}}}
}

func withReader(t *testing.T, test func(r *reader)) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{Store: kv.New(kv.Config{Writer: "g1", TombstoneTTL: time.Hour, Limit: 1 << 20}), t: t, local: view.NewStore("me")}
		r.local.SetAssessor(r)
		r.gateways(view.StatusAlive, view.StatusAlive)
		group := life.New(t.Context())
		defer func() { _ = group.Stop(context.Background()) }()
		r.Directory = Follow(group, Config{Store: r, View: r.local, Now: time.Now, Log: hclog.NewNullLogger()})
		test(r)
	})
}

func (r *reader) gateways(first, second view.Status) {
	r.local.Publish([]*view.Member{
		{Name: "g1", Status: first, DelegateMax: view.GossipVersion}, {Name: "g2", Status: second, DelegateMax: view.GossipVersion},
	})
}

func (r *reader) put(key string, value []byte) {
	if _, err := r.WriteReserved(time.Now(), kv.Write{Key: key, Value: value}); err != nil {
		r.t.Fatal(err)
	}
	r.CatchUp()
}

func (r *reader) link(gateway string, l record.Link) {
	l.StaleLimit, l.Sample = time.Minute, []uint32{1}
	r.put(record.LinkKey("us", gateway), record.Encode(l))
}

func (r *reader) expect(state api.SiteState, writer string) {
	r.t.Helper()
	if site := r.Directory.Load().Site("us"); site.State != state || site.Writer != writer {
		r.t.Fatalf("%+v, want %s and the writer %q", site.Status, state, writer)
	}
}

func TestOldestLinkWrites(t *testing.T) {
	t.Parallel()
	withReader(t, func(r *reader) {
		r.link("g1", record.Link{Since: 2, Complete: true, Confirmed: 1})
		r.link("g2", record.Link{Since: 1, Complete: true, Confirmed: 1})
		r.expect(api.SiteUp, "g2")
		r.gateways(view.StatusAlive, view.StatusFailed)
		r.expect(api.SiteUp, "g1")
		r.gateways(view.StatusLeft, view.StatusFailed)
		r.expect(api.SiteStale, "")
		snap, newer := r.Directory.Load().Site("us").View.Watch()
		start := time.Now()
		<-newer // without a reader of the directory
		if r.expect(api.SiteDown, ""); time.Since(start).Round(time.Second) != time.Minute || !snap.Confidence.Isolated {
			t.Errorf("stale for %v: %+v", time.Since(start), snap.Confidence)
		}
	})
}

// The link can overtake the entries that made the copy complete. The list would be too short.
func TestUpOnlyWithTheWholeCopy(t *testing.T) {
	t.Parallel()
	withReader(t, func(r *reader) {
		r.link("g1", record.Link{Since: 1, Complete: true, Confirmed: time.Now().UnixMilli(), CatchUp: record.Writes{Count: 2}})
		node := record.Encode(record.Node{Addr: netip.MustParseAddr("10.0.0.1"), Status: "alive", Tags: map[string]string{"svc:web": "80"}})
		r.put(record.NodeKey("us", "a"), node)
		r.expect(api.SiteDown, "g1")
		r.put(record.NodeKey("us", "b"), node)
		if r.expect(api.SiteUp, "g1"); r.Directory.Load().Site("us").Healthy("web") != 2 {
			t.Errorf("%+v", r.Directory.Load().Site("us").Snapshot.Members)
		}
	})
}

// A gateway that is killed and returns without its sites leaves its link behind.
func TestLinkExpires(t *testing.T) {
	t.Parallel()
	withReader(t, func(r *reader) {
		r.link("g1", record.Link{Since: 1, Complete: true, Confirmed: 1})
		for range 3 {
			r.link("g2", record.Link{Since: 2, Complete: true, Confirmed: time.Now().UnixMilli()})
			r.expect(api.SiteUp, "g1")
			<-time.After(record.Renewal)
		}
		r.expect(api.SiteUp, "g2")
	})
}

func TestHostNamesOfOtherSites(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"db.service.gossip": "db.service.us.gossip", "A.Node.Consul.": "a.node.us.consul", "db.service.ap.gossip": "db.service.ap.gossip",
		"db.example.com": "db.example.com", "service.notgossip": "service.notgossip", "10.0.0.1": "10.0.0.1", "": "",
	} {
		if got := qualify(host, "us", []string{"gossip.", "consul"}); got != want {
			t.Errorf("%q: %q, want %q", host, got, want)
		}
	}
}

// A gateway that has lost its data does not know that there was a copy.
func TestLastCopyOutlastsItsGateway(t *testing.T) {
	t.Parallel()
	withReader(t, func(r *reader) {
		r.link("g1", record.Link{Since: 1, Complete: true, Confirmed: 1})
		r.link("g1", record.Link{})
		r.expect(api.SiteStale, "")
	})
}

// An agent that was alone is not ready for a moment when its members return with their instances.
func TestReturnWaitsAcrossUnreadiness(t *testing.T) {
	t.Parallel()
	withReader(t, func(r *reader) {
		web := map[string]string{"svc:web": "80"}
		r.put(record.NodeKey("us", "a"), record.Encode(record.Node{Addr: netip.MustParseAddr("10.0.0.1"), Status: "alive", Tags: web}))
		r.link("g1", record.Link{Since: 1, Complete: true, Confirmed: time.Now().UnixMilli()})
		r.put(kv.FailoverPrefix+"web", []byte(`{"service": "web", "return_after_seconds": 30}`))
		for i, step := range []struct {
			pause         time.Duration
			synced, local bool
			want          string
		}{{0, true, false, "us"}, {0, false, true, ""}, {3 * time.Second, true, true, "us"}, {29 * time.Second, true, true, "us"}, {time.Second, true, true, ""}} {
			time.Sleep(step.pause)
			members := []*view.Member{{Name: "g1", Status: view.StatusAlive, DelegateMax: view.GossipVersion}}
			if r.unsynced = !step.synced; step.local {
				members[0].Tags = web
			}
			r.local.Publish(members)
			if got := r.Directory.Load().Route("web").Site; got != step.want {
				t.Errorf("step %d: web is in %q, want %q", i, got, step.want)
			}
		}
	})
}
