package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/antientropy"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// offering returns a view with one member, which has these services.
func offering(services ...string) *view.Store {
	tags := map[string]string{}
	for _, name := range services {
		tags[service.TagPrefix+name] = "80"
	}
	store := view.NewStore("a")
	store.Publish([]*view.Member{{Name: "a", Status: view.StatusAlive, Tags: tags}})
	return store
}

func TestCachedViewIsForOneScopeAndSite(t *testing.T) {
	t.Parallel()
	bySite := map[string]*view.Store{"": offering("db1", "web1"), "us": offering("db2", "web2")}
	b := &Backend{cfg: Config{View: bySite[""]}}
	web := &access.Scope{Services: []string{"web*"}}

	// The level is not in the key, so a caller who may read nothing must not fill the cache.
	if _, err := b.As(access.Caller{Scope: web}).View(); !access.Denied(err) {
		t.Fatalf("a caller without a level: got %v", err)
	}

	for _, tt := range []struct {
		scope      *access.Scope
		site, want string
	}{
		{web, "", "[svc:web1]"},
		{web, "us", "[svc:web2]"},
		{&access.Scope{Services: []string{"db*"}}, "us", "[svc:db2]"},
		{nil, "us", "[svc:db2 svc:web2]"},
		{&access.Scope{}, "us", "[]"},
	} {
		s := b.As(access.Caller{Level: access.Read, Scope: tt.scope})
		visible := s.scoped(tt.site, bySite[tt.site])
		if got := fmt.Sprint(slices.Sorted(maps.Keys(visible.Load().Members[0].Tags))); got != tt.want {
			t.Errorf("scope %q in site %q: got %s, want %s", tt.scope, tt.site, got, tt.want)
		}
		if s.scoped(tt.site, bySite[tt.site]) != visible {
			t.Errorf("scope %q in site %q: the view is not cached", tt.scope, tt.site)
		}
	}
}

func TestCachedSampleFollowsTheMembers(t *testing.T) {
	t.Parallel()
	var sample siteSample
	store := view.NewStore("a")
	for _, name := range []string{"a", "b"} {
		roster := store.Publish([]*view.Member{{Name: name, Status: view.StatusAlive}})
		got := sample.of(roster)
		if want := record.Sample(roster.Members); !slices.Equal(got, want) {
			t.Fatalf("member %s: got %v, want %v", name, got, want)
		}
		if again := sample.of(roster); &again[0] != &got[0] {
			t.Errorf("member %s: the sample is not cached", name)
		}
	}
}

// noMembers is a network without other members.
type noMembers struct{}

func (noMembers) PushEntry([]byte, bool)     {}
func (noMembers) PushEntries([][]byte, bool) {}
func (noMembers) DirectPeers() int           { return 0 }
func (noMembers) Overloaded()                {}
func (noMembers) EntryRoom() int             { return 1000 }

func TestCachedTokensFollowTheStore(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(b *Backend, hash string) error
		want   access.State
	}{
		"revoked": {func(b *Backend, hash string) error { return b.writeTokens(access.Revocation("ci", hash)...) }, access.Revoked},
		"deleted": {func(b *Backend, _ string) error {
			return b.cfg.Entries.WriteReserved(kv.Write{Key: kv.TokenPrefix + "ci", Delete: true})
		}, access.Unknown},
		"the store of another cluster": {func(b *Backend, _ string) error {
			store := b.cfg.Entries.Admission().Entries()
			store.Replace(store.Scratch(time.Now()), kv.ID{Name: "other"})
			return nil
		}, access.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			b := &Backend{cfg: Config{Entries: emptyEntries(t)}}
			b.FollowTokens()
			token, hash, _, err := b.tokens.latest().Create(access.Token{Name: "ci", Level: access.Read})
			if err != nil {
				t.Fatal(err)
			}
			if err := b.writeTokens(token); err != nil || b.tokens.present.Load().State(hash) != access.Valid {
				t.Fatalf("the new token is not valid: %v", err)
			}

			if err := tt.change(b, hash); err != nil {
				t.Fatal(err)
			}
			if got := b.tokens.latest().State(hash); got != tt.want {
				t.Errorf("the token is %q, want %q", got, tt.want)
			}
		})
	}
}

func emptyEntries(t *testing.T) *entries.Store {
	t.Helper()
	store, _, err := entries.Open(t.Context(), entries.Config{
		Self: "a", Limit: 1 << 20, WriteRate: 1000, TombstoneTTL: time.Hour, View: offering(), Network: noMembers{},
		Repairs: antientropy.NewRepairer[string](), Now: time.Now, Log: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	store.Admission().Entries().SetID(kv.ID{Name: "store"})
	store.Start(entries.Start{})
	t.Cleanup(func() { _ = store.Stop(context.Background()) })
	return store
}
