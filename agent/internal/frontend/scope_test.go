package frontend_test

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	tokens "github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frontend/consulapi"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/frontend/webapi"
)

// Each route and command of the agent's own tables is tried inside and outside a scope.
func TestEveryRouteAndCommand(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	for _, name := range bothNames {
		f.check(f.agent.Session().UserEvent(name, nil, false))
		f.roll(name+"/rolled", name, name)
	}
	agenttest.Poll(t, "both events are listed", func() bool {
		return strings.Count(f.http(f.reader, "GET", "/v1/event/list", "").text, `"Name"`) == len(bothNames)
	}, func() string { return "" })
	f.tryAll(httpRoutes(), httpRules, f.sendHTTP)
	f.tryAll(rpc.Commands(), rpcRules, f.sendRPC)
}

// httpRoutes returns the routes of the agent's own tables, such as "GET /v1/kv/".
func httpRoutes() []string {
	routes := []string{"GET /metrics"}
	for prefix, table := range map[string][]string{consulapi.Prefix: consulapi.Routes(), webapi.Prefix: webapi.Routes()} {
		for _, route := range table {
			routes = append(routes, strings.Replace(route, " ", " "+prefix, 1))
		}
	}
	return routes
}

func (f *fixture) sendHTTP(route string, r rule, token, name string) result {
	method, path, _ := strings.Cut(route, " ")
	rest, _ := r.request.(string)
	return f.http(token, method, path+strings.ReplaceAll(rest, "NAME", name), strings.ReplaceAll(r.body, "NAME", name))
}

func (f *fixture) sendRPC(command string, r rule, token, name string) result {
	var body any
	if r.request != nil {
		body = r.request.(func(string) any)(name)
	}
	return f.rpc(token, command, body)
}

func (f *fixture) tryAll(table []string, rules map[string]rule, send func(route string, r rule, token, name string) result) {
	for route := range maps.Keys(rules) {
		if !slices.Contains(table, route) {
			f.Errorf("%s has a rule, but does not exist", route)
		}
	}
	for _, route := range slices.Sorted(slices.Values(table)) {
		r, ok := rules[route]
		if !ok {
			f.Errorf("%s has no rule; add one to rules_test.go", route)
			continue
		}
		f.reset()
		if r.access == named || r.access == whole {
			got, log := send(route, r, f.scoped, "other"), f.takeLog()
			if !got.refused || strings.Count(log, "\n") != 1 || !strings.Contains(log, "refused: caller=team") || strings.Contains(log, "secret") {
				f.Errorf("%s outside the scope: got %+v with the log %q", route, got, log)
			}
		}
		if r.access != whole {
			f.checkInside(route, r, send(route, r, f.scoped, "mine"), f.takeLog())
		}
		if r.access == listed && !strings.Contains(send(route, r, f.reader, "mine").text, "other") {
			f.Errorf("%s: the test proves nothing, because a token without a scope does not see the other name either", route)
		}
		// RPC rejects an expired token once, at its command auth.
		if !strings.Contains(route, " ") {
			continue
		}
		if got := send(route, r, f.expired, "mine"); !got.refused || !strings.Contains(got.text+got.failure, "the token has expired at") {
			f.Errorf("%s with an expired token: got %+v", route, got)
		}
	}
}

func (f *fixture) checkInside(route string, r rule, got result, log string) {
	if got.refused || (got.failure == "") != (r.fails == "") || !strings.Contains(got.failure, r.fails) {
		f.Errorf("%s inside the scope: got %+v", route, got)
	}
	if text := strings.ReplaceAll(got.text, "another", ""); strings.Contains(text, "other-") || strings.Contains(text, "other/") ||
		strings.Contains(text, `other"`) || r.access == listed && !strings.Contains(text, "mine") {
		f.Errorf("%s shows the wrong names: %s", route, got.text)
	}
	logged := strings.Count(log, "\n") == 1 && strings.Contains(log, "caller=team") && strings.Contains(log, "operation="+r.logs+" ")
	warned := strings.Count(log, "\n") == 1 && strings.Contains(log, "refused: ") && strings.Contains(log, r.warns)
	if r.logs+r.warns == "" && log != "" || r.warns != "" && !warned || r.logs != "" && !logged || strings.Contains(log, "secret") || strings.Contains(log, f.scoped) {
		f.Errorf("%s: want the operation %q in the log, got %q", route, r.logs, log)
	}
}

// These requests reach other names without naming them in the usual place.
func TestIndirectRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *agent.Config) { cfg.EnableScriptChecks = true })
	id := f.roll("other/rolled", "other", "v")
	const register = "PUT /v1/agent/service/register "
	for _, request := range []string{
		"DELETE /v1/kv/?recurse ", "DELETE /v1/kv/mine?recurse ", "GET /v1/kv/_?recurse ", "GET /v1/kv/_service/n1/other-1 ",
		"GET /v1/event/list?name=other ", "GET /v1/catalog/nodes?node-meta=role:other-role ", "GET /v1/kv/other/?keys ",
		"GET /v1/gossip/replication ", "GET /v1/gossip/rollouts/diff?id=" + id + " ", "POST /v1/gossip/rollouts/abort?id=" + id + " ",
		`POST /v1/gossip/rollouts/start {"key": "mine/key", "options": {"members": ["n1"]}}`,
		`PUT /v1/agent/check/register {"Name": "of the node", "TTL": "1h"}`,
		register + `{"ID": "mine-1", "Name": "other"}`,
		register + `{"Name": "mine", "Check": {"Args": ["true"], "Interval": "1h"}}`,
		register + `{"Name": "mine", "Check": {"AliasService": "other-1"}}`,
	} {
		if parts := strings.SplitN(request, " ", 3); !f.http(f.scoped, parts[0], parts[1], parts[2]).refused {
			t.Errorf("allowed: %s", request)
		}
	}
	if !f.rpc(f.scoped, api.CommandKVList, api.KVListRequest{Prefix: true, Export: true}).refused {
		t.Error("an incomplete export is allowed")
	}
	// The agent itself would be allowed to read the entry, and the output of the check shows the answer.
	f.http(f.scoped, "PUT", "/v1/agent/service/register",
		fmt.Sprintf(`{"Name": "mine-proxy", "Check": {"HTTP": "http://%s/v1/kv/other/key", "Interval": "1s"}}`, f.agent.HTTPAddr()))
	var got result
	agenttest.Poll(t, "the check is refused", func() bool {
		got = f.http(f.scoped, "GET", "/v1/agent/checks", "")
		return strings.Contains(got.text, "403")
	}, func() string { return got.text })
}

func (f *fixture) token(name string, scope tokens.Scope) string {
	secret, err := tokens.AddToken(f.tokensFile, tokens.Token{Name: name, Level: tokens.Write, Scope: &scope})
	f.check(err)
	agenttest.Poll(f, "the agent knows the token", func() bool { return !f.http(secret, "GET", "/v1/status/leader", "").refused }, func() string { return "" })
	return secret
}

func TestTokenForOneKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	token := f.token("one", tokens.Scope{ExactKeys: []string{"release/web"}})
	f.write(api.KVWrite{Key: "release/webshop"})
	for _, tc := range [][3]string{
		{"PUT", "kv/release/web", "true"}, {"GET", "kv/release/?keys", `["release/web"]`}, {"DELETE", "kv/release/web", "true"},
		{"PUT", "kv/release/webshop"}, {"GET", "kv/release/webshop"}, {"DELETE", "kv/release/web?recurse"},
		{"GET", "catalog/services"}, {"GET", "health/state/critical"}, {"GET", "gossip/targets?tag=metrics"},
	} {
		if got := f.http(token, tc[0], "/v1/"+tc[1], ""); got.refused != (tc[2] == "") || !got.refused && got.text != tc[2] {
			t.Errorf("%v: got %+v", tc, got)
		}
	}
	c := f.dial(token)
	f.check(c.CheckEntries(t.Context(), "release/web", false))
	if err := c.CheckEntries(t.Context(), "release/web", true); !errors.Is(err, client.ErrAuth) {
		t.Errorf("the key as a prefix: got %v", err)
	}
	if !f.rpc(token, api.CommandKVList, api.KVListRequest{Key: "release/web", Prefix: true, Export: true}).refused {
		t.Error("an incomplete export is allowed")
	}
}

func TestTargetsByTagStayInTheScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	for _, name := range bothNames {
		definition := `{"name": "` + name + `", "port": 81, "tags": ["metrics"]}`
		_, err := f.dial(f.writer).ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
		f.check(err)
	}
	for token, want := range map[string]int{f.reader: 2, f.scoped: 1} {
		if got := f.http(token, "GET", "/v1/gossip/targets?tag=metrics", ""); strings.Count(got.text, `"targets"`) != want {
			t.Errorf("got %+v, want %d targets", got, want)
		}
	}
}

func TestScopeIgnoresCaseOfServices(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	c := f.dial(f.token("orders", tokens.Scope{Services: []string{"OrderApi"}}))
	_, err := c.FailoverSet(t.Context(), api.FailoverRule{Service: "OrderApi"})
	f.check(err)
	if list, err := c.FailoverList(t.Context()); err != nil || len(list.Rules) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
}

// Readers that select from a list learn that the scope hides what they look for.
func TestSelectionOutsideTheScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	c, ctx := f.dial(f.scoped), t.Context()
	f.check(errors.Join(c.CheckServices(ctx, "mine", "mine-*"), c.CheckEntries(ctx, "mine/", true), f.dial(f.reader).CheckServices(ctx, "*")))
	_, byTag := c.MembersFiltered(ctx, api.MembersFilteredRequest{Tags: map[string]string{"role": "other-role"}})
	_, stream := c.Stream(ctx, "member-join,user:other")
	for i, err := range []error{byTag, stream, c.CheckServices(ctx, "other"), c.CheckServices(ctx, "mine*"), c.CheckEntries(ctx, "mine", true)} {
		if !errors.Is(err, client.ErrAuth) {
			t.Errorf("request %d: got %v", i, err)
		}
	}
}

// A page with only other keys does not end a list.
func TestListBehindOtherKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	for i := range 150 {
		f.write(api.KVWrite{Key: fmt.Sprint("a/", i), Value: make([]byte, 60<<10)})
	}
	if got := f.http(f.scoped, "GET", "/v1/kv/?keys", ""); got.text != `["mine/key"]` {
		t.Errorf("got %.200v", got)
	}
}

func TestStreams(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	events, err := f.dial(f.scoped).Stream(t.Context(), "*")
	f.check(err)
	position, err := f.agent.Session().KVWatch(t.Context(), api.KVWatchRequest{})
	f.check(err)
	f.check(f.agent.Session().UpdateTags(t.Context(), map[string]string{"svc:other-new": "1", "svc:mine-new": "1"}, nil))
	for _, name := range []string{"other", "mine"} {
		_, err := f.agent.Session().Query(t.Context(), api.QueryRequest{Name: name})
		f.check(errors.Join(err, f.agent.Session().UserEvent(name, nil, false)))
		f.write(api.KVWrite{Key: name + "/new"})
	}
	for seen := map[string]bool{}; !seen["user"] || !seen["query"] || !seen["member-update"]; {
		e, ok := <-events.C()
		if !ok {
			t.Fatal(events.Err())
		}
		text := fmt.Sprintf("%+v", e)
		if strings.Contains(text, "other") {
			t.Fatalf("got %s", text)
		}
		seen[e.EventType()] = seen[e.EventType()] || strings.Contains(text, "mine")
	}
	for command, request := range map[string]any{
		api.CommandKVWatch: api.KVWatchRequest{Agent: position.Agent, Position: position.Position},
		api.CommandWatch:   api.WatchRequest{AllServices: true},
	} {
		if got := f.rpc(f.scoped, command, request).text; strings.Contains(got, "other") || !strings.Contains(got, "mine") {
			t.Errorf("%s of all names: got %s", command, got)
		}
	}
	if _, err := client.Dial(t.Context(), client.Config{Addr: f.agent.RPCAddr(), AuthKey: f.expired}); !errors.Is(err, client.ErrAuth) ||
		!errors.Is(err, api.ErrInvalidToken) || !strings.Contains(err.Error(), "the token has expired at") {
		t.Errorf("with an expired token: got %v", err)
	}
}

func TestLevelReadHides(t *testing.T) {
	t.Parallel()
	failsFor1 := "exit $(cat)"
	if runtime.GOOS == "windows" {
		failsFor1 = "findstr 0"
	}
	f := newFixture(t, func(cfg *agent.Config) {
		cfg.EventHandlers = []string{"user:a=echo secret", "entry:failing=echo secret && exit 1", "entry:rolled=echo secret && " + failsFor1}
	})
	f.write(api.KVWrite{Key: "failing"})
	f.write(api.KVWrite{Key: "rolled", Value: []byte("0")})
	f.roll("rolled", "mine", "1")
	f.roll("deleted", "mine", "secret")
	f.write(api.KVWrite{Key: "again", Value: []byte("secret")})
	f.write(api.KVWrite{Key: "again", Delete: true})
	f.write(api.KVWrite{Key: "deleted", Delete: true})
	f.write(api.KVWrite{Key: "again", Value: []byte("one")})
	f.write(api.KVWrite{Key: "again", Value: []byte("two")})
	reveals := func(r result) bool { return strings.Contains(r.text, "secret") || strings.Contains(r.text, "c2VjcmV0") }
	for _, path := range []string{
		"gossip/info", "gossip/replication?key=failing", "gossip/rollouts", "gossip/rollouts/status?key=rolled", "gossip/events?rollouts",
		"gossip/history?key=deleted", "gossip/history?key=again", "gossip/rollouts/diff?key=deleted", "kv/_?recurse",
	} {
		agenttest.Poll(t, "the level write sees the secret", func() bool { return reveals(f.http(f.writer, "GET", "/v1/"+path, "")) }, func() string { return path })
		if got := f.http(f.reader, "GET", "/v1/"+path, ""); reveals(got) || got.refused {
			t.Errorf("%s: got %+v", path, got)
		}
	}
	if history, err := f.dial(f.reader).KVHistory(t.Context(), "again"); err != nil || len(history) != 2 {
		t.Errorf("want both values since the deletion, got %+v, %v", history, err)
	}
}
