package frontend_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

func withClusterTokens(cfg *agent.Config) { cfg.ClusterTokens, cfg.HTTPAddr = true, "127.0.0.1:0" }

func (f *fixture) newToken(token api.Token) string {
	f.Helper()
	resp, err := f.dial("").TokenNew(f.Context(), token)
	if err != nil || resp.Incomplete != "" {
		f.Fatalf("got %+v, %v", resp, err)
	}
	return resp.Secret
}

// hold opens an RPC connection, a stream of the page and a blocking query. The channel gets the time at
// which each has ended.
func (f *fixture) hold(token string) <-chan time.Time {
	ended, c := make(chan time.Time, 3), f.dial(token)
	go func() {
		<-c.Done()
		ended <- time.Now()
	}()
	for _, path := range []string{"/v1/catalog/services?index=1&wait=5m", "/v1/gossip/events"} {
		if strings.Contains(path, "index") {
			resp, err := http.DefaultClient.Do(f.get(token, "/v1/catalog/services"))
			f.check(err)
			f.check(resp.Body.Close())
			path = "/v1/catalog/services?wait=5m&index=" + resp.Header.Get("X-Consul-Index")
		}
		req, begun := f.get(token, path), make(chan struct{})
		go func() {
			resp, err := http.DefaultClient.Do(req)
			if close(begun); err == nil {
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
			ended <- time.Now()
		}()
		if !strings.Contains(path, "index") {
			<-begun
		}
	}
	return ended
}

func (f *fixture) get(token, path string) *http.Request {
	req, err := http.NewRequestWithContext(f.Context(), http.MethodGet, "http://"+f.agent.HTTPAddr().String()+path, nil)
	f.check(err)
	req.Header.Set("X-Consul-Token", token)
	req.Close = true
	return req
}

// awaitEnd returns when the last connection of hold has ended.
func (f *fixture) awaitEnd(ended <-chan time.Time, since time.Time) (after time.Duration) {
	f.Helper()
	for range cap(ended) {
		select {
		case at := <-ended:
			if at.Before(since) {
				f.Error("a connection has ended early")
			}
			after = max(after, at.Sub(since))
		case <-time.After(30 * time.Second):
			f.Fatal("a connection stays open")
		}
	}
	return after
}

func TestRevocationOnAllAgents(t *testing.T) {
	t.Parallel()
	var hosts []*fixture
	for _, a := range nodetest.Cluster(t, "n", 5, func(_ int, cfg *agent.Config) { withClusterTokens(cfg) }) {
		f := &fixture{T: t, agent: a}
		agenttest.Poll(t, "readiness", func() bool { return f.http("", "GET", "/readyz", "").failure == "" }, a.RPCAddr)
		hosts = append(hosts, f)
	}
	secret := hosts[0].newToken(api.Token{Name: "ci", Level: "operate"})
	var held []<-chan time.Time
	for _, f := range hosts {
		held = append(held, f.hold(secret))
	}
	own := hosts[1].dial(secret) // it must get its answer, although it revokes itself
	start := time.Now()
	if resp, err := own.TokenRemove(t.Context(), api.TokenRemoveRequest{Name: "ci"}); err != nil || resp.Incomplete != "" || len(resp.Warnings) > 0 {
		t.Errorf("got %+v, %v", resp, err)
	}
	confirmed, closed := time.Since(start), time.Duration(0)
	for i, f := range hosts {
		_, err := client.Dial(t.Context(), client.Config{Addr: f.agent.RPCAddr(), AuthKey: secret})
		if r := f.http(secret, "GET", "/metrics", ""); !r.refused || !errors.Is(err, client.ErrAuth) {
			t.Errorf("agent %d: got %+v, %v", i, r, err)
		}
		closed = max(closed, f.awaitEnd(held[i], start))
	}
	if _, err := own.TokenList(t.Context()); err == nil {
		t.Error("the connection that has revoked its token still works")
	}
	t.Logf("confirmed after %v, all connections closed after %v", confirmed, closed)
}

func TestOnlyOperatorsReachTokens(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withClusterTokens)
	secret := f.newToken(api.Token{Name: "victim", Level: "operate", Expires: time.Now().Add(time.Hour)})
	wide := f.newToken(api.Token{Name: "wide", Level: "operate", Scope: &api.TokenScope{KeyPrefixes: []string{"*"}, Services: []string{"*"}}})
	const key = "_token/victim"
	hash, root := fmt.Sprintf("%x", sha256.Sum256([]byte(secret))), f.newToken(api.Token{Name: "root", Level: "operate"})
	before, err := f.dial("").TokenExport(t.Context(), api.TokenExportRequest{})
	f.check(err)
	position, err := f.agent.Session().KVWatch(t.Context(), api.KVWatchRequest{})
	f.check(err)
	line := "new operate " + hash
	for name, token := range map[string]string{"read": f.reader, "write": f.writer, "scoped": wide, "operate": root} {
		shown := ""
		for _, request := range []string{
			"GET /v1/kv/" + key, "GET /v1/kv/" + key + "?raw", "GET /v1/kv/?recurse", "GET /v1/kv/_?recurse", "GET /v1/kv/_tok?keys", "GET /v1/kv/_token/?recurse",
			"GET /v1/gossip/entries?prefix=_", "GET /v1/gossip/entries?prefix=_token/", "GET /v1/gossip/history?key=" + key, "GET /v1/gossip/replication?key=" + key,
			"PUT /v1/kv/_token/new", "PUT /v1/kv/" + key, "DELETE /v1/kv/" + key, "DELETE /v1/kv/_token/?recurse", "DELETE /v1/kv/_?recurse", "DELETE /v1/kv/?recurse",
			"POST /v1/gossip/entries/put?key=_token/new", "POST /v1/gossip/entries/delete?key=" + key,
		} {
			method, path, _ := strings.Cut(request, " ")
			if r := f.http(token, method, path, line); r.failure == "" && !r.refused {
				shown += r.text
			}
		}
		for command, bodies := range map[string][]any{
			api.CommandKVList: {
				api.KVListRequest{Key: key}, api.KVListRequest{Key: "_", Prefix: true}, api.KVListRequest{Key: "_token/", Prefix: true, Stale: true},
				api.KVListRequest{Prefix: true, Export: true},
			},
			api.CommandKVWatch: {
				api.KVWatchRequest{Prefix: "_", Agent: position.Agent, Wait: time.Millisecond}, api.KVWatchRequest{Prefix: "_token/", Agent: position.Agent},
			},
			api.CommandKVHistory: {api.KVHistoryRequest{Key: key}},
			api.CommandKVStatus:  {api.KVStatusRequest{Key: key}},
			api.CommandKVWrite: {
				api.KVWriteRequest{Writes: []api.KVWrite{{Key: "_token/new", Value: []byte(line)}}, Force: true},
				api.KVWriteRequest{Writes: []api.KVWrite{{Key: key, Delete: true}}}, api.KVWriteRequest{Writes: []api.KVWrite{{Key: "_t", Delete: true, Prefix: true}}},
			},
			api.CommandKVProtect:    {api.KVProtectRequest{Key: key}},
			api.CommandRolloutStart: {api.RolloutStartRequest{Key: key, Value: []byte(line)}},
			api.CommandTokenList:    {api.TokenListRequest{}},
			api.CommandTokenExport:  {api.TokenExportRequest{}},
		} {
			for _, body := range bodies {
				if r := f.rpc(token, command, body); r.failure == "" && !r.refused {
					shown += r.text
				}
			}
		}
		if strings.Contains(shown, "victim") != (name == "operate") || strings.Contains(shown, hash) != (name == "operate") {
			t.Errorf("%s sees %s", name, shown)
		}
		after, err := f.dial("").TokenExport(t.Context(), api.TokenExportRequest{})
		protected, _ := f.dial("").KVProtected(t.Context(), api.KVProtectedRequest{Prefix: "_"})
		if err != nil || !slices.Equal(before, after) || len(protected) > 0 {
			t.Fatalf("%s has changed the tokens to %q and protected %q: %v", name, after, protected, err)
		}
	}
	metrics := f.http(f.reader, "GET", "/metrics", "").text
	if !strings.Contains(metrics, `gossip_credential_expiry_timestamp_seconds{setting="cluster_tokens"}`) || !strings.Contains(metrics, "gossip_credential_faults 0\n") {
		t.Errorf("want the expiry in the metrics, and no fault for a short life:\n%s", metrics)
	}
	if log := f.takeLog(); !strings.Contains(log, "operation=token-new name=victim") || strings.Contains(log, secret) || strings.Contains(log, hash) {
		t.Errorf("the log is:\n%s", log)
	}
}

func TestReloadOfAccess(t *testing.T) {
	t.Parallel()
	var cfg agent.Config
	f := newFixture(t, func(c *agent.Config) {
		withClusterTokens(c)
		c.RPCAuth, c.DefaultLevel = "auth", "operate"
		cfg = *c
	})
	secret, other := f.newToken(api.Token{Name: "ci", Level: "read"}), f.dial("auth")
	for _, step := range []struct {
		token  string
		change func()
	}{
		{"", func() { cfg.DefaultLevel = "none" }},
		{secret, func() { cfg.ClusterTokens = false }},
		{f.reader, func() { cfg.TokensFile = "" }},
		{"auth", func() { cfg.RPCAuth = "another" }},
	} {
		_, err := other.Stats(t.Context())
		f.check(err)
		ended, start := f.hold(step.token), time.Now()
		step.change()
		_, err = f.agent.Reload(cfg)
		f.check(err)
		if f.awaitEnd(ended, start); !f.http(step.token, "GET", "/metrics", "").refused {
			t.Errorf("%q is still accepted", step.token)
		}
	}
	cfg.TokensFile, cfg.RPCAuth = filepath.Join(t.TempDir(), "missing"), "third"
	if _, err := f.agent.Reload(cfg); err == nil || !strings.Contains(err.Error(), "cluster_tokens = true") || f.http("another", "GET", "/metrics", "").refused {
		t.Errorf("with a missing file: got %v", err)
	}
	cfg.TokensFile = ""
	for _, pending := range []bool{true, false} {
		next := cfg
		if pending {
			next.KVLimit++
		}
		_, err := f.agent.Reload(next)
		f.check(err)
		resp, err := f.agent.Session().Doctor(t.Context(), api.DoctorRequest{})
		if named := slices.ContainsFunc(resp.Local, func(f api.Finding) bool { return strings.HasSuffix(f.Text, ": kv_limit") }); err != nil || named != pending {
			t.Errorf("pending is %t: got %+v, %v", pending, resp.Local, err)
		}
	}
}

// A stream that was opened with the level read must not go on to deliver values and events.
func TestLoweringToDiscoverEndsOpenStreams(t *testing.T) {
	t.Parallel()
	var cfg agent.Config
	f := newFixture(t, func(c *agent.Config) {
		c.DefaultLevel = "read"
		cfg = *c
	})
	c := f.dial("")
	_, err := c.Stream(t.Context(), "user")
	f.check(err)
	cfg.DefaultLevel = "discover"
	_, err = f.agent.Reload(cfg)
	f.check(err)
	select {
	case <-c.Done():
	case <-time.After(30 * time.Second):
		t.Error("the connection stays open")
	}
}

func TestTokenAtAnAgentThatIsNotReady(t *testing.T) {
	t.Parallel()
	f := &fixture{T: t, agent: nodetest.Start(t, "n1", func(cfg *agent.Config) {
		withClusterTokens(cfg)
		cfg.RetryJoin = []string{loopback.Addr(t)}
	})}
	_, err := client.Dial(t.Context(), client.Config{Addr: f.agent.RPCAddr(), AuthKey: "unknown", Timeout: time.Second})
	if !errors.Is(err, api.ErrTokenUnchecked) || errors.Is(err, client.ErrAuth) {
		t.Errorf("RPC: got %v", err)
	}
	if r := f.http("unknown", "GET", "/metrics", ""); !strings.HasPrefix(r.failure, "503") {
		t.Errorf("HTTP: got %+v", r)
	}
	if resp, err := f.dial("").TokenNew(t.Context(), api.Token{Name: "ci", Level: "read"}); err == nil {
		t.Errorf("got %+v", resp)
	}
}
