package frontend_test

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// The secrets that the tests plant. All are short enough to be shown as the name of a release.
const (
	secretValue       = "planted-value"
	secretEarlier     = "planted-earlier"
	secretRolled      = "planted-rolled"
	secretCandidate   = "planted-candidate"
	secretPayload     = "planted-payload"
	secretPassingPage = "planted-passing"
	secretFailingPage = "planted-failing"
	secretNodePage    = "planted-node"
	secretScript      = "planted-script"
	secretVerifyPage  = "planted-verify"
	secretWatchPage   = "planted-watch"
)

var (
	secretsOfReaders = []string{secretValue, secretEarlier, secretRolled, secretCandidate, secretPayload}
	secretsOfChecks  = []string{
		secretPassingPage, secretFailingPage, secretNodePage, secretScript, secretVerifyPage, secretWatchPage,
	}
)

// secretsIn returns the secrets that a text has, as they are or in base64.
func secretsIn(text string) []string {
	return slices.DeleteFunc(slices.Concat(secretsOfReaders, secretsOfChecks), func(secret string) bool {
		return !strings.Contains(text, secret) && !strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(secret)))
	})
}

// page returns the URL of a page with a secret. It answers 500 while fails returns true.
func (f *fixture) page(secret string, fails func() bool) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if fails() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = w.Write([]byte(secret))
	}))
	f.Cleanup(server.Close)
	return server.URL
}

func never() bool { return false }

type object = map[string]any

func httpCheck(name, url string) object { return object{"name": name, "http": url, "interval": "1s"} }

// register adds a service with the ID NAME-1.
func (f *fixture) register(name string, checks ...object) {
	definition, err := json.Marshal(object{"id": name + "-1", "name": name, "port": 80, "checks": checks})
	f.check(err)
	_, err = f.agent.Session().ServiceRegister(f.Context(), api.ServiceRegisterRequest{Definition: definition, ReplaceChecks: true})
	f.check(err)
}

// awaitText waits until the answer of a route to a writer has all texts.
func (f *fixture) awaitText(path string, texts ...string) {
	var got string
	agenttest.Poll(f, fmt.Sprintf("%q in %s", texts, path), func() bool {
		got = f.http(f.writer, "GET", path, "").text
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) })
	}, func() string { return got })
}

// failRollout rolls out a value that makes the page of a service fail, as soon as it has the phase.
// Meanwhile, the rollout must show no page to a client without a token.
func (f *fixture) failRollout(name, secret string, phase api.RolloutPhase) {
	var fails atomic.Bool
	key := "mine/" + name
	url := f.page(secret, func() bool {
		list, err := f.agent.Session().KVList(f.Context(), api.KVListRequest{Key: key})
		hasCandidate := err == nil && len(list.Entries) > 0
		return hasCandidate && (phase == api.PhaseVerifying || fails.Load())
	})
	f.register(name, httpCheck("page", url))
	f.awaitText("/v1/health/service/"+name+"?passing", name+"-1")

	c := f.dial(f.writer)
	options := api.RolloutOptions{Service: name, NoDrain: true, Timeout: api.Duration(3 * time.Second), Watch: new(api.Duration(time.Minute))}
	options.Force = true // the key is new, and has no handler
	r, err := c.RolloutStart(f.Context(), api.RolloutStartRequest{Key: key, Value: []byte("bad"), Options: options})
	for err == nil && !r.State.Ended() {
		fails.Store(fails.Load() || r.Unchanged > 0) // it has passed, and has no handler for the key
		if got := f.http("", "GET", "/v1/gossip/rollouts/status?key="+key, "").text; strings.Contains(got, secret) {
			f.Errorf("the running rollout shows the page: %s", got)
		}
		r, err = c.RolloutStatus(f.Context(), api.RolloutStatusRequest{ID: r.ID, After: r.Revision, Wait: time.Second})
	}
	f.check(err)

	if r.State != api.RolloutRolledBack || !strings.Contains(r.Reason, secret) {
		f.Errorf("the writer does not learn why the rollout has failed: %s, %s", r.State, r.Reason)
	}
	if got := f.http("", "GET", "/v1/gossip/rollouts/status?key="+key, "").text; !strings.Contains(got, "500 Internal Server Error") {
		f.Errorf("the public reason lacks the status: %s", got)
	}
}

// plantSecrets puts each secret where the requests of the rules look for the name "mine".
func (f *fixture) plantSecrets() {
	f.write(api.KVWrite{Key: "mine/key", Value: []byte(secretEarlier)})
	f.write(api.KVWrite{Key: "mine/key", Value: []byte(secretValue)})
	f.write(api.KVWrite{Key: "deploy/mine/release", Value: []byte("v1")})
	f.write(api.KVWrite{Key: "deploy/mine/release-notes", Value: []byte(secretValue)})
	f.check(f.agent.Session().UserEvent("mine", []byte(secretPayload), false))
	f.roll("mine/rolled", "mine", secretRolled)
	f.failRollout("verified", secretVerifyPage, api.PhaseVerifying)
	f.failRollout("watched", secretWatchPage, api.PhaseUpdated)

	// This rollout stays in its watch.
	f.register("running", httpCheck("page", f.page("", never)))
	f.awaitText("/v1/health/service/running?passing", "running-1")
	_, err := f.dial(f.writer).RolloutStart(f.Context(), api.RolloutStartRequest{
		Key: "mine/rolled", Value: []byte(secretCandidate),
		Options: api.RolloutOptions{Service: "running", NoDrain: true, Watch: new(api.Duration(time.Hour))},
	})
	f.check(err)
	f.awaitText("/v1/gossip/rollouts/status?key=mine/rolled", `"unchanged":1`)

	script := []string{"sh", "-c", "echo " + secretScript + "; exit 2"}
	if runtime.GOOS == "windows" {
		script = []string{"cmd", "/c", "echo " + secretScript + "& exit 2"}
	}
	f.register("mine",
		httpCheck("failing", f.page(secretFailingPage, func() bool { return true })),
		httpCheck("passing", f.page(secretPassingPage, never)),
		object{"name": "script", "args": script, "interval": "1s"})
	nodeCheck := fmt.Sprintf(`{"Name": "node", "HTTP": %q, "Interval": "1s", "Status": "passing"}`, f.page(secretNodePage, never))
	f.http(f.writer, "PUT", "/v1/agent/check/register", nodeCheck)

	f.awaitText("/v1/agent/checks", secretFailingPage, secretPassingPage, secretScript, secretNodePage)
	f.awaitText("/v1/health/service/mine", "500 Internal Server Error")
	f.awaitText("/v1/event/list", `"mine"`)
}

// readEverything sends each route and command of the agent's own tables, and then the requests whose
// options ask for more than those of the rules. It returns the answers by their requests. The token
// must allow no change.
func (f *fixture) readEverything(token string) map[string]string {
	answers := map[string]string{}
	for _, route := range httpRoutes() {
		r, ok := httpRules[route]
		if !ok {
			f.Fatalf("%s has no rule; add one to rules_test.go", route)
		}
		answers[route] = f.sendHTTP(route, r, token, "mine").text
	}
	for _, command := range rpc.Commands() {
		r, ok := rpcRules[command]
		if !ok {
			f.Fatalf("%s has no rule; add one to rules_test.go", command)
		}
		answers[command] = f.sendRPC(command, r, token, "mine").text
	}
	maps.Copy(answers, f.readMore(token))
	return answers
}

// readMore sends requests that only read.
func (f *fixture) readMore(token string) map[string]string {
	answers := map[string]string{}
	paths := []string{
		"kv/mine/key?raw", "kv/?recurse", "kv/deploy/?recurse", "kv/deploy/mine/release?recurse", "kv/_?recurse",
		"kv/_service/n1/mine-1", "kv/_rollout/?recurse", "event/list?name=mine", "agent/checks", "gossip/history?key=mine/key",
	}
	for _, key := range []string{"mine/rolled", "mine/verified", "mine/watched"} {
		for _, route := range []string{"rollouts/status?values&", "rollouts/diff?", "releases?", "replication?", "history?"} {
			paths = append(paths, "gossip/"+route+"key="+key)
		}
	}
	for _, path := range paths {
		answers[path] = f.http(token, "GET", "/v1/"+path, "").text
	}

	position, err := f.agent.Session().KVWatch(f.Context(), api.KVWatchRequest{})
	f.check(err)
	for _, request := range []struct {
		command string
		body    any
	}{
		{api.CommandKVList, api.KVListRequest{Key: "mine/key", Stale: true, Stable: true}},
		{api.CommandKVList, api.KVListRequest{Key: "mine/key", Whole: true}},
		{api.CommandKVList, api.KVListRequest{Key: "deploy/mine/release", Prefix: true, Export: true}},
		{api.CommandKVList, api.KVListRequest{Prefix: true, NoData: true}},
		{api.CommandKVWatch, api.KVWatchRequest{Prefix: "mine/", Agent: position.Agent, Position: 1}},
		{api.CommandKVWatch, api.KVWatchRequest{Prefix: "deploy/mine/release", Agent: position.Agent, Position: 1}},
		{api.CommandRolloutStatus, api.RolloutStatusRequest{Key: "mine/rolled", Values: true}},
		{api.CommandGate, api.GateRequest{Nodes: []string{"n1"}, Service: "mine", Step: api.GateRead}},
		{api.CommandWatch, api.WatchRequest{AllServices: true}},
		{api.CommandMembersFiltered, api.MembersFilteredRequest{External: true}},
	} {
		answers[fmt.Sprintf("%s %+v", request.command, request.body)] = f.rpc(token, request.command, request.body).text
	}
	return answers
}

// readStreams returns what the streams of RPC and of the web page deliver of new secrets, and of
// those from before.
func (f *fixture) readStreams(token string) map[string]string {
	events, err := f.dial(token).Stream(f.Context(), "*")
	f.check(err)
	resp, err := http.DefaultClient.Do(f.get(token, "/v1/gossip/events?rollouts&sites&versions&past"))
	f.check(err)
	defer func() { _ = resp.Body.Close() }()
	limit := time.AfterFunc(time.Minute, func() { _ = resp.Body.Close() })
	defer limit.Stop()

	var page strings.Builder
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	awaitInPage := func(text string) {
		for !strings.Contains(page.String(), text) {
			if !lines.Scan() {
				f.Fatalf("the stream has ended without %q: %s", text, &page)
			}
			page.WriteString(lines.Text())
		}
	}
	awaitInPage("event: past")
	awaitInPage("event: rollouts")

	// The names of keys still arrive, and the tag marks the end.
	mark := fmt.Sprint("mark", time.Now().UnixNano())
	_, err = f.agent.Session().Query(f.Context(), api.QueryRequest{Name: "mine", Payload: []byte(secretPayload)})
	f.check(err)
	f.check(f.agent.Session().UserEvent(mark, []byte(secretPayload), false))
	f.awaitText("/v1/event/list", mark)
	f.write(api.KVWrite{Key: "new/" + mark, Value: []byte(secretValue)})
	awaitInPage("new/" + mark)
	f.check(f.agent.Session().UpdateTags(f.Context(), map[string]string{"end": mark}, nil))
	awaitInPage(`"end":"` + mark)

	var stream strings.Builder
	for !strings.Contains(stream.String(), `"end":"`+mark) {
		e, ok := <-events.C()
		if !ok {
			f.Fatal(events.Err())
		}
		f.check(json.NewEncoder(&stream).Encode(e))
	}
	return map[string]string{"the stream of RPC": stream.String(), "the stream of the page": page.String()}
}

// A client without a token gets no secret from an agent with the level that init and join write. A
// token of the level read gets values and payloads, but no page. A writer shows that all are there.
func TestNoRouteOrCommandRevealsASecret(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *agent.Config) { cfg.DefaultLevel, cfg.EnableScriptChecks = "discover", true })
	f.plantSecrets()

	for _, tt := range []struct {
		name, token string
		read        func(token string) map[string]string
		want        []string
	}{
		{"no token", "", f.readEverything, nil},
		{"read", f.reader, f.readEverything, secretsOfReaders},
		{"write", f.writer, f.readMore, slices.Concat(secretsOfReaders, secretsOfChecks)},
	} {
		answers := tt.read(tt.token)
		maps.Copy(answers, f.readStreams(tt.token))
		missing := slices.Clone(tt.want)
		for _, request := range slices.Sorted(maps.Keys(answers)) {
			for _, secret := range secretsIn(answers[request]) {
				if !slices.Contains(tt.want, secret) {
					t.Errorf("%s: %s reveals %s", tt.name, request, secret)
				}
				missing = slices.DeleteFunc(missing, func(s string) bool { return s == secret })
			}
		}
		if len(missing) > 0 {
			t.Errorf("%s: no request shows %q", tt.name, missing)
		}
	}
}

func TestWhatDiscoverReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *agent.Config) { cfg.DefaultLevel = "discover" })
	f.write(api.KVWrite{Key: "deploy/mine/release", Value: []byte("v1")})
	f.roll("mine/rolled", "mine", "four")
	f.takeLog()
	for path, want := range map[string]string{
		"/metrics":                            "gossip_members",
		"/v1/gossip/targets?service=mine":     ":80",
		"/v1/health/service/mine?passing":     "mine-1",
		"/v1/kv/mine/?keys":                   "mine/key",
		"/v1/kv/deploy/mine/release?raw":      "v1",
		"/v1/gossip/entries":                  "mine/key",
		"/v1/gossip/attention":                `"level"`,
		"/v1/gossip/deploys?service=mine":     `"release":"v1"`,
		"/v1/gossip/releases?key=mine/rolled": `"role":"stable"`,
		"/v1/gossip/rollouts":                 "mine/rolled",
	} {
		if got := f.http("", "GET", path, ""); !strings.Contains(got.text, want) || got.refused {
			t.Errorf("%s: got %+v, want %s", path, got, want)
		}
	}
	if log := f.takeLog(); log != "" {
		t.Errorf("the agent has refused a part: %s", log)
	}

	// A template must not conclude that keys are empty, or deleted.
	for _, path := range []string{"kv/mine/key", "kv/missing", "kv/deploy/?recurse", "event/list"} {
		if got := f.http("", "GET", "/v1/"+path, ""); !got.refused || !strings.Contains(got.text, "has the level discover, and needs read") {
			t.Errorf("%s: got %+v", path, got)
		}
	}
}

// Only its member has the page of a check, and the reports of other agents ask it.
func TestPageOfAnotherMember(t *testing.T) {
	t.Parallel()
	web := newFixture(t, func(cfg *agent.Config) { cfg.EventHandlers = []string{"entry:deploy/mine/release=exit 0"} })
	web.write(api.KVWrite{Key: "deploy/mine/release", Value: []byte("v1")})
	web.register("mine", httpCheck("page", web.page(secretFailingPage, func() bool { return true })))
	f := &fixture{T: t, reader: web.reader, writer: web.writer, agent: nodetest.Start(t, "n2", func(cfg *agent.Config) {
		cfg.HTTPAddr, cfg.TokensFile, cfg.StartJoin = "127.0.0.1:0", web.tokensFile, []string{web.agent.GossipAddr()}
	})}

	// For a writer, n2 asks n1. A reader gets what n1 has published, which can arrive later.
	const status = "500 Internal Server Error"
	f.awaitText("/v1/health/service/mine", status)
	for _, path := range []string{"why/n1", "attention", "checks?node=n1", "deploys?service=mine"} {
		f.awaitText("/v1/gossip/"+path, status, secretFailingPage)
		if got := f.http(f.reader, "GET", "/v1/gossip/"+path, "").text; !strings.Contains(got, status) || strings.Contains(got, secretFailingPage) {
			t.Errorf("%s with the level read: got %s", path, got)
		}
	}
	for _, path := range []string{"health/service/mine", "gossip/view"} {
		if got := f.http(f.writer, "GET", "/v1/"+path, "").text; strings.Contains(got, secretFailingPage) {
			t.Errorf("%s: the page was published: %s", path, got)
		}
	}
}
