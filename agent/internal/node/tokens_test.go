package node_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// tokenFleet has hosts with cluster_tokens.
type tokenFleet struct{ clustertest.Fleet }

func withTokenFleet(t *testing.T, test func(*testing.T, tokenFleet)) {
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) { test(t, tokenFleet{f}) })
}

func (f tokenFleet) start(seed int, hosts ...int) {
	for _, i := range hosts {
		f.Start(inmemory.Name(i), inmemory.Addr(i), func(cfg *agent.Config) {
			cfg.DataDir, cfg.ClusterTokens, cfg.KVTombstoneTTL = f.Dir, true, time.Hour
			cfg.RetryJoin = []string{inmemory.Addr(seed).String()}
		})
	}
}

func (f tokenFleet) operator(host int) backend.Session {
	return f.Nth(host).Parts().Backend.As(access.Caller{Level: access.Operate})
}

func (f tokenFleet) create(host int, name string) (secret string) {
	f.T.Helper()
	resp, err := f.operator(host).TokenNew(f.T.Context(), api.Token{Name: name, Level: "read"})
	if err != nil || resp.Incomplete != "" {
		f.T.Fatalf("got %+v, %v", resp, err)
	}
	return resp.Secret
}

func (f tokenFleet) revoke(host int, name string) api.TokenResponse {
	f.T.Helper()
	resp, err := f.operator(host).TokenRemove(f.T.Context(), api.TokenRemoveRequest{Name: name})
	f.Must(err)
	return resp
}

// verdict returns "read", "none" or "unchecked".
func (f tokenFleet) verdict(host int, secret string) string {
	guard, err := access.New(access.Config{Cluster: f.Nth(host).Parts().Backend.Tokens})
	f.Must(err)
	if c := guard.Caller(access.Client{Token: secret}); !c.Unchecked {
		return c.Level.String()
	}
	return "unchecked"
}

func (f tokenFleet) expect(when, secret, want string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		if got := f.verdict(i, secret); got != want {
			f.T.Errorf("%s: the token is %s on host %d, want %s", when, got, i, want)
		}
	}
}

func (f tokenFleet) cut(host int) {
	f.Net.Drop(func(from, to netip.AddrPort) bool {
		return (from == inmemory.Addr(host)) != (to == inmemory.Addr(host))
	})
}

func (f tokenFleet) heal() { f.Net.Drop(func(_, _ netip.AddrPort) bool { return false }) }

func TestRevokedTokenDoesNotReturnWithAHost(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.start(0, 0, 1, 2)
		time.Sleep(10 * time.Second)
		old, kept := f.create(2, "ci"), f.create(2, "kept")
		f.expect("created", old, "read", 0, 1, 2)
		backup, err := f.operator(0).TokenExport(t.Context(), api.TokenExportRequest{})
		f.Must(err)
		f.Down(2)
		time.Sleep(time.Minute)
		_, err = f.Nth(0).Session().KVFreeze(t.Context(), api.KVFreezeRequest{Frozen: true})
		f.Must(err)
		if resp := f.revoke(0, "ci"); resp.Incomplete != "" || !strings.Contains(strings.Join(resp.Warnings, ""), inmemory.Name(2)) {
			t.Errorf("got %+v", resp)
		}
		f.expect("revoked in a freeze", old, "none", 0, 1)
		renewed := f.create(1, "ci")
		time.Sleep(90 * time.Minute)
		f.start(0, 2)
		for range 1000 {
			if f.verdict(2, old) == "read" || f.verdict(2, renewed) == "none" {
				t.Fatal("the returning host uses its outdated tokens")
			}
			time.Sleep(5 * time.Millisecond)
		}
		f.revoke(2, "ci")
		_, err = f.operator(2).TokenImport(t.Context(), api.TokenImportRequest{Records: backup.Records})
		f.Must(err)
		time.Sleep(time.Minute)
		f.expect("after a restore", old, "none", 0, 1, 2)
		f.expect("after a restore", kept, "read", 0, 1, 2)
	})
}

func TestTokensInAPartition(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.start(0, 0, 1, 2)
		time.Sleep(10 * time.Second)
		a, b := f.create(0, "a"), f.create(0, "b")
		f.cut(2)
		if resp := f.revoke(0, "a"); !strings.Contains(resp.Incomplete, "not confirmed it: "+inmemory.Name(2)) {
			t.Errorf("beside a silent member: got %+v", resp)
		}
		time.Sleep(time.Minute)
		c := f.create(0, "c")
		f.expect("isolated", b, "read", 2)
		f.expect("isolated", c, "unchecked", 2)
		_, errNew := f.operator(2).TokenNew(t.Context(), api.Token{Name: "c", Level: "read"})
		_, errExport := f.operator(2).TokenExport(t.Context(), api.TokenExportRequest{})
		if resp := f.revoke(2, "b"); resp.Incomplete == "" || errNew == nil || errExport == nil {
			t.Errorf("isolated: got %+v, %v, %v", resp, errNew, errExport)
		}
		// A writer whose clock is a month ahead has missed the revocation, and writes the token again.
		ahead := *f.Nth(2).Parts().KV.Stored(kv.TokenPrefix + "a")
		list, err := f.Nth(2).Session().KVList(t.Context(), api.KVListRequest{Key: ahead.Key, Stale: true})
		f.Must(err)
		written, err := kv.New(kv.Config{Writer: "ahead"}).WriteReserved(time.Now().AddDate(0, 1, 0), kv.Write{Key: ahead.Key, Value: list.Entries[0].Value})
		f.Must(err)
		f.Nth(2).Parts().KV.Admission().Entries().Merge(time.Now(), written...)
		f.heal()
		time.Sleep(2 * time.Minute)
		if e := f.Nth(0).Parts().KV.Stored(ahead.Key); e.Writer != "ahead" {
			t.Errorf("the later write has not won: %+v", e)
		}
		for secret, want := range map[string]string{a: "none", b: "none", c: "read"} {
			f.expect("healed", secret, want, 0, 1, 2)
		}
	})
}

func TestConcurrentTokensWithOneName(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.start(0, 0, 1, 2)
		time.Sleep(10 * time.Second)
		f.Put(0, "a=1")
		var wg sync.WaitGroup
		var resps [3]api.TokenResponse
		var errs [3]error
		for i := range resps {
			wg.Go(func() { resps[i], errs[i] = f.operator(i).TokenNew(t.Context(), api.Token{Name: "ci", Level: "read"}) })
		}
		wg.Wait()
		printed := 0
		for i, resp := range resps {
			if errs[i] == nil {
				printed++
				f.expect("printed", resp.Secret, "read", 0, 1, 2)
			}
		}
		if printed != 1 {
			t.Errorf("%d tokens were printed: %v", printed, errors.Join(errs[:]...))
		}
	})
}

// Tokens are the only entries of both clusters, so these stores must not count as blank.
func TestTokensOfAnotherStore(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.start(0, 0, 1)
		f.start(3, 3, 4)
		time.Sleep(10 * time.Second)
		prod, stage := f.create(0, "prod"), f.create(3, "stage")
		f.Down(3, 4)
		f.start(0, 4)
		time.Sleep(time.Minute)
		if f.Nth(4).Parts().KV.Conflict() == nil {
			t.Fatal("the moved host is not in conflict")
		}
		f.expect("in conflict", stage, "unchecked", 4)
		f.expect("in conflict", prod, "unchecked", 4)
		f.expect("beside the conflict", stage, "none", 0, 1)
		_, err := f.operator(4).ClusterAdopt(t.Context(), api.ClusterRequest{})
		f.Must(err)
		time.Sleep(10 * time.Second)
		f.expect("adopted", stage, "none", 0, 1, 4)
		f.expect("adopted", prod, "read", 0, 1, 4)
	})
}

func TestRevocationWithLostPushes(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.start(0, 0, 1, 2)
		time.Sleep(10 * time.Second)
		secret := f.create(0, "ci")
		time.Sleep(10 * time.Minute)
		f.cut(2)
		time.AfterFunc(200*time.Millisecond, f.heal)
		start := time.Now()
		if resp := f.revoke(0, "ci"); resp.Incomplete != "" || time.Since(start) > time.Second {
			t.Errorf("got %+v after %v", resp, time.Since(start))
		}
		f.expect("confirmed", secret, "none", 0, 1, 2)
	})
}

func TestRevocationInAFullStore(t *testing.T) {
	withTokenFleet(t, func(t *testing.T, f tokenFleet) {
		f.Start(inmemory.Name(0), inmemory.Addr(0), func(cfg *agent.Config) { cfg.ClusterTokens = true })
		time.Sleep(10 * time.Second)
		secret, value := f.create(0, "ci"), make([]byte, kv.MaxValue)
		for i := 0; len(value) > 0; i++ {
			if f.Nth(0).Parts().KV.WriteReserved(kv.Write{Key: fmt.Sprint("_later/", i), Value: value}) != nil {
				value = value[:len(value)/2]
			}
		}
		if resp, err := f.operator(0).TokenNew(t.Context(), api.Token{Name: "more", Level: "read"}); err == nil || resp.Secret != "" {
			t.Errorf("got %+v, %v", resp, err)
		}
		f.revoke(0, "ci")
		f.expect("revoked", secret, "none", 0)
	})
}
