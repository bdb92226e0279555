package browser

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

// malicious is the name of a member. It must appear as text.
const malicious = `<script>alert(1)</script><img src=x onerror=alert(2)>`

// agent is a running agent.
type agent struct {
	host string
	stop func()
}

var hosts int // so that each agent has an address of its own

// start runs agents that know each other. args are further options of each.
func start(t testing.TB, names []string, args ...string) []agent {
	t.Helper()
	return startWith(t, names, args, func(options []string) *harness.Process { return background(t, nil, "gossip", options...) })
}

// startWith is start with a function that runs the program.
func startWith(t testing.TB, names, args []string, launch func(options []string) *harness.Process) []agent {
	t.Helper()
	var agents []agent
	for i, name := range names {
		hosts++
		host := fmt.Sprintf("127.86.%d.%d", os.Getpid()%250+1, hosts)
		options := append([]string{
			"agent", "-node=" + name, "-bind=" + host, "-rpc-addr=" + host + ":7373", "-http-addr=" + host + ":8500", "-dns-addr=" + host + ":8600",
			"-data-dir=" + t.TempDir(), "-profile=local", "-log-level=err",
		}, args...)
		if i > 0 {
			options = append(options, "-join="+agents[0].host)
		}
		agents = append(agents, agent{host, launch(options).Kill})
		eventually(t, func() error {
			_, err := harness.GetPath(t.Context(), host+":8500", "/ui/")
			return err
		})
	}
	if len(agents) > 1 { // an agent answers before it has joined
		for _, a := range agents {
			a.awaitMembers(t, len(agents))
		}
	}
	return agents
}

// awaitMembers waits until the agent sees n members alive.
func (a agent) awaitMembers(t testing.TB, n int) {
	t.Helper()
	eventually(t, func() error {
		if list := run(t, "members", "-status=alive", "-rpc-addr="+a.host+":7373"); strings.Count(list, ":7946") != n {
			return fmt.Errorf("want %d members on %s, got:\n%s", n, a.host, list)
		}
		return nil
	})
}

// startRestartable runs one agent. restart kills it, and starts it again at the same address.
func startRestartable(t *testing.T, args ...string) (a agent, restart func()) {
	t.Helper()
	var options []string
	var process *harness.Process
	a = startWith(t, []string{"a"}, args, func(all []string) *harness.Process {
		options = all
		process = background(t, nil, "gossip", options...)
		return process
	})[0]
	return a, func() {
		process.Kill()
		process = background(t, nil, "gossip", options...)
	}
}

func (a agent) url() string { return "http://" + a.host + ":8500/" }

func (a agent) put(t testing.TB, path, body string) {
	t.Helper()
	r := load.Request{Method: http.MethodPut, URL: a.url() + "v1/" + path, Body: body}.Send(t.Context(), http.DefaultClient)
	if r.Err != nil {
		t.Fatalf("PUT %s: %v %s", path, r.Err, r.Body)
	}
}

func TestViews(t *testing.T) {
	agents := start(t, []string{"web-1", "web-2", malicious}, "-tag=zone=<b>eu</b>", "-event-handler=user:deploy=echo to stdout; exit 3")
	for _, a := range agents[:2] {
		a.put(t, "agent/service/register", `{"Name": "web", "Port": 8080, "Tags": ["v2"], "Check": {"TTL": "1h", "Status": "passing"}}`)
	}
	p := open(t, agents[0].url()) // which leads to /ui/
	p.sees("All 3 members are alive, all services are available", "As seen by web-1", "Live")

	agents[1].put(t, "agent/check/update/service:web", `{"Status": "critical", "Output": "503 <i>no backend</i>"}`)
	p.sees("Service web is degraded", "web on web-2", "503 <i>no backend</i>")
	agents[1].put(t, "agent/check/update/service:web", `{"Status": "passing"}`)
	p.sees("all services are available")

	p.click("Members")
	p.sees("3 members", malicious, ":7946 "+version(t))
	p.fill("input[type=search]", "script")
	p.sees("1 of 3 members")
	p.click(malicious)
	p.sees("As observed by web-1", "joined", "zone=<b>eu</b>", "the name is too long", "Since ", "gossip "+version(t)+", protocol 5")
	p.click("Ask all agents")
	p.sees("As observed by 3 agents", "seen by web-2")
	p.until(`!document.body.innerText.includes('join-intent')`)
	p.click("Test the connection")
	p.sees("The test took")
	p.shot("member")

	p.visit("#/members/web-2")
	p.sees("web-2.node.gossip")

	p.visit("#/members/removed")
	p.sees("knows no member with this name", "As observed by web-1")

	p.visit("#/services")
	p.sees("web 2 of 2")
	p.click("web")
	p.sees("web.service.gossip", "dig +short @"+agents[0].host+" -p 8600 web.service.gossip SRV", "2 of 2 instances can get requests", "v2")
	p.click("Copy")
	p.until(`/Copied|Press Ctrl/.test(document.body.innerText)`)

	p.visit("#/map")
	p.until(`document.querySelectorAll('.map circle').length === 3`)
	p.until(`[...document.querySelectorAll('.map .label text')].map(n => n.textContent).sort().join() === '<script>alert(1)</scrip…,web-1 (this agent),web-2'`)
	p.shot("map")

	p.visit("#/events")
	p.sees("No event has arrived")
	p.fill("#event", "deploy")
	p.fill("#payload", "v<1>")
	p.do(`window.confirm = text => { window.asked = text; return false; }`)
	p.click("Send")
	p.until(`window.asked?.includes('"deploy" with the payload "v<1>" to 3 members')`)
	p.do(`window.confirm = () => true`)
	p.click("Send")
	p.sees("3 members did not handle the event", "exit status 3", "v<1>", "Received")
	p.shot("event")
	later := open(t, agents[1].url()+"ui/#/events")
	later.sees("deploy v<1>")
	later.until(`document.querySelectorAll('li.event').length === 1`) // the event that was not confirmed is not there

	p.visit("#/entries/" + "app%2Ftimeout")
	p.sees("There is no entry with this key")
	p.fill("#value", "10 s")
	p.click("Save")
	p.sees("All 3 members have this version", "4 bytes")
	agents[1].put(t, "kv/app/timeout", "20 s") // another user
	p.until(`document.querySelector('#value').value === '20 s'`)
	p.fill("#value", "30 s")
	agents[1].put(t, "kv/app/timeout", "40 s")
	p.sees("This entry has changed since you began to edit")
	p.click("Discard changes")
	p.until(`document.querySelector('#value').value === '40 s'`)
	p.sees("(present value) 40 s", "Edit this version 20 s")
	p.shot("entry")
	p.click("Entries")
	p.sees("app/timeout", "1 entry")
	p.visit("#/entries/app%2Ftimeout")
	p.do(`window.confirm = () => true`)
	p.click("Delete")
	p.sees("There is no entry with this key", "deleted by web-1")

	// A member fails while the page is open, and then the agent of the page.
	p.visit("#/")
	p.sees("All 3 members")
	agents[1].stop()
	p.sees("1 member has failed", "gossip force-leave", "1 down 1 serving", "web-2 failed")
	p.shot("failed-member")
	agents[0].stop()
	p.sees("The agent does not answer", "This page shows the state at")
	p.shot("no-agent")
}

func TestOverviewOfEntries(t *testing.T) {
	agents := start(t, []string{"web-1", "web-2"}, "-event-handler=entry:app/=grep good")
	agents[0].put(t, "kv/app/%3Cb%3Ex", "bad")
	p := open(t, agents[0].url())
	p.sees("The handler of app/<b>x fails", `web-1, web-2: the handler of the entry "app/<b>x" fails`)
	p.shot("failing")
	p.do(`document.querySelector('a.problem').click()`)
	p.sees("All 2 members have this version", "A handler fails on 2 members")
	p.until(`!document.body.innerText.includes('differ')`)
	p.visit("#/")
	agents[0].put(t, "kv/app/%3Cb%3Ex", "good")
	p.sees("All 2 members are alive")
}

// version returns the version of the program.
func version(t *testing.T) string {
	t.Helper()
	return strings.Fields(run(t, "version"))[1]
}

// The headline and the card count the same members.
func TestMemberThatLeft(t *testing.T) {
	agents := start(t, []string{"a", "b", "c"})
	p := open(t, agents[0].url())
	p.sees("All 3 members are alive", "Members 3 with gossip "+version(t))
	run(t, "leave", "-rpc-addr="+agents[2].host+":7373")
	p.sees("All 2 members are alive", "Members 2 with gossip "+version(t), "2 alive 1 left")
}

// The overview lists the versions of agents by this order.
func TestOrderOfVersions(t *testing.T) {
	p := open(t, start(t, []string{"a"})[0].url())
	p.sees("Members 1")
	p.do(`import('./model.js').then(m => { window.sorted = ['v0.10.0', 'v0.9.1', 'v0.9.0'].sort(m.compare).join() })`)
	p.until(`window.sorted === 'v0.9.0,v0.9.1,v0.10.0'`)
}

func TestIPv6AddressWithPort(t *testing.T) {
	a := start(t, []string{"a"})[0]
	a.put(t, "agent/service/register", `{"Name": "web", "Address": "fd00::1", "Port": 80}`)
	open(t, a.url()+"ui/#/services/web").sees("[fd00::1]:80")
	open(t, a.url()+"ui/#/members/a").sees("[fd00::1]:80")
}

func TestServiceWithoutDeploys(t *testing.T) {
	agents := start(t, []string{"a", "b"})
	serve(t, "web", agents[0])
	agents[1].put(t, "agent/service/register", `{"Name": "web", "Port": 80, "Check": {"Name": "<b>up</b>", "TTL": "1h", "Status": "passing"}}`)
	p := open(t, agents[0].url()+"ui/#/services/web")
	p.sees("2 of 2 instances", "passing <b>up</b> ttl 1h", "No health check", "State Instance Requests")
	p.until(`!/Runs|not known|Assigned|The first/.test(document.querySelector('main').innerText)`)
	p.fitsPhone("service-checks")

	for n := range 10 {
		agents[1].put(t, "agent/service/register", fmt.Sprintf(`{"ID": "w%d", "Name": "web", "Port": 80}`, n))
	}
	p.sees("12 of 12 instances", "The first 10 instances show their checks")
	const tenRows = `document.querySelectorAll('li.instance .check, li.instance .detail').length === 10`
	p.until(tenRows)

	// Nine of these rows belong to b. The page repeats a query after 10 s.
	p = open(t, agents[0].url()+"ui/#/services/web")
	p.until(tenRows)
	queries := eval[int](p, `performance.getEntriesByType('resource')
		.filter(r => r.name.endsWith('checks?node=b') && r.startTime < 10000).length`)
	if queries > 1 {
		t.Errorf("the page has asked b %d times for its checks", queries)
	}
}

func TestSingleChecks(t *testing.T) {
	agents := start(t, []string{"a", "b"})
	b := agents[1]
	b.put(t, "agent/service/register", `{"Name": "db", "Port": 5432, "Checks": [
		{"CheckID": "role", "Name": "<b>role</b>", "TTL": "1h"}, {"CheckID": "lag", "Name": "lag", "TTL": "1h", "Status": "passing"}]}`)
	b.put(t, "agent/check/register", `{"Name": "disk", "TTL": "2h", "Status": "passing"}`)
	b.put(t, "agent/check/update/role", `{"Status": "critical", "Output": "a <i>replica</i> `+strings.Repeat("long ", 800)+`"}`)
	for _, a := range agents {
		p := open(t, a.url()+"ui/#/members/b")
		p.sees("critical <b>role</b> ttl 1h", "a <i>replica</i>", "lag ttl 1h", "passing disk ttl 2h0m0s, for all services")
		b.put(t, "agent/check/update/lag", `{"Status": "warning", "Output": "behind `+a.host+`"}`) // the instance stays critical
		p.sees("warning lag", "behind "+a.host)
		p.shot("checks")
	}
	b.put(t, "agent/service/register", `{"ID": "<b>订单</b> #1", "Name": "web", "Port": 80, "Meta": {"m": "<i>a</i>\tb"}}`)
	p := open(t, agents[0].url()+"ui/#/members/b")
	p.sees("<b>订单</b> #1") // the page shows no meta
}

func TestAccess(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "oncall", "-level=read", "-tokens-file="+file)
	agents := start(t, []string{"a"}, "-tokens-file="+file, "-default-level=none")
	p := open(t, agents[0].url())
	p.sees("This agent requires a token")
	p.fill("#token", "wrong"+kb.Enter)
	p.sees("The agent rejects this token")
	p.shot("login")
	p.fill("#token", token+kb.Enter)
	p.sees("Read-only", "This agent is the only member")
	p.visit("#/events")
	p.sees("This session may not send events")
	p.until(`document.querySelector('fieldset').disabled`)
	p.visit("#/entries/a")
	p.sees("There is no entry with this key")
	p.until(`document.querySelector('#value').readOnly && ![...document.querySelectorAll('button')].some(b => b.checkVisibility() && b.textContent === 'Save')`)
	p.click("Sign out")
	p.sees("This agent requires a token")
}

func TestKeyboard(t *testing.T) {
	agents := start(t, []string{"a", "b"})
	p := open(t, agents[0].url()+"ui/")
	p.sees("All 2 members are alive")
	press := func(keys ...string) {
		for _, key := range keys {
			p.run(chromedp.KeyEvent(key))
		}
	}
	press(kb.Tab)
	p.until(`document.activeElement.textContent === 'Skip to content'`)
	press(kb.Tab, kb.Tab, kb.Tab, kb.Enter)
	p.sees("Round trip")
	press("/", kb.Backspace, "b", kb.ArrowDown) // the test types the slash into the field, a keyboard does not
	p.until(`document.activeElement.matches('a.row')`)
	press(kb.Enter)
	p.sees("As observed by a")
	p.until(`document.activeElement.id === 'main'`)
}

func TestNarrowScreen(t *testing.T) {
	agents := start(t, []string{"a-member-with-a-rather-long-name.example.com", malicious}, "-tag=svc:web=80")
	agents[0].put(t, "kv/a/rather/long/key/for/a/narrow/screen/of/a/phone", strings.Repeat("value ", 50))
	p := open(t, agents[0].url()+"ui/", chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	for _, view := range []string{
		"", "members", "members/a-member-with-a-rather-long-name.example.com", "services", "services/web", "map", "events", "entries", "rollouts",
		"entries/a%2Frather%2Flong%2Fkey%2Ffor%2Fa%2Fnarrow%2Fscreen%2Fof%2Fa%2Fphone",
	} {
		p.visit("#/" + view)
		p.sees("Live")
		p.until(`document.querySelector('main h1')`)
		if width := eval[int](p, "document.documentElement.scrollWidth"); width > 360 {
			t.Errorf("view %q is %d pixels wide, want 360 at most", view, width)
		}
		name, _, _ := strings.Cut(view, "/")
		p.shot("phone-" + name)
	}
}

// Both sides show both stores, and the remedy.
func TestTwoStores(t *testing.T) {
	prod, stage := start(t, []string{"prod-1", "prod-2"}), start(t, []string{"stage-1", "stage-2"})
	prod[0].put(t, "kv/db", "production")
	stage[0].put(t, "kv/db", "staging")
	run(t, "kv", "verify", "-rpc-addr="+prod[0].host+":7373", "-wait=1m")
	run(t, "kv", "verify", "-rpc-addr="+stage[0].host+":7373", "-wait=1m")
	run(t, "leave", "-rpc-addr="+stage[1].host+":7373")
	run(t, "join", "-force", "-rpc-addr="+stage[0].host+":7373", prod[0].host)
	p := open(t, prod[0].url())
	p.sees("1 member has a problem with entries", "stage-1: two stores", "(1 entry, last write", "gossip cluster adopt")
	p.shot("stores")
	run(t, "cluster", "adopt", "-rpc-addr="+stage[0].host+":7373")
	p.until(`!document.body.innerText.includes('two stores')`)
}

func TestStoreInConflict(t *testing.T) {
	dir := "-data-dir=" + t.TempDir()
	prod, moved := start(t, []string{"prod-1"})[0], start(t, []string{"moved"}, dir, "-cluster=staging")[0]
	prod.put(t, "kv/db", "production")
	moved.put(t, "kv/db", "staging")
	moved.stop()
	moved = start(t, []string{"moved"}, dir, "-join="+prod.host)[0]
	p := open(t, moved.url())
	p.sees("This agent is not ready", "conflict of two stores", "but prod-1 has", "gossip cluster merge", "2 alive")
	p.visit("#/entries")
	p.sees("conflict of two stores")
	run(t, "cluster", "adopt", "-rpc-addr="+moved.host+":7373")
	prod.put(t, "kv/after-the-adoption", "1")
	p.sees("after-the-adoption")
	p.visit("#/")
	p.sees("1 member has a problem with entries", "entries-other-cluster-")
}

func TestEachPageNamesTheCluster(t *testing.T) {
	agents := start(t, []string{"a"}, "-cluster=staging")
	p := open(t, agents[0].url())
	for _, view := range []string{"#/", "#/members/a", "#/services", "#/entries"} {
		p.visit(view)
		p.until(`document.title.startsWith('staging · ') && document.querySelector('header').innerText.includes('staging')`)
	}
	p.shot("cluster-name")

	p.run(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	if width := eval[int](p, "document.documentElement.scrollWidth"); width > 360 {
		t.Errorf("the view is %d pixels wide, want 360 at most", width)
	}
}

func TestServiceShowsEachFailingCheck(t *testing.T) {
	a := start(t, []string{"a"})[0]
	a.put(t, "agent/service/register", `{"Name": "web", "Port": 80, "Checks": [
		{"CheckID": "db", "Name": "db", "TTL": "1h"}, {"CheckID": "queue", "Name": "queue", "TTL": "1h"},
		{"CheckID": "disk", "Name": "disk", "TTL": "1h"}, {"CheckID": "port", "Name": "port", "TTL": "1h"}]}`)
	a.put(t, "agent/check/update/db", `{"Status": "critical", "Output": "no database"}`)
	a.put(t, "agent/check/update/queue", `{"Status": "critical", "Output": "no <i>queue</i>"}`)
	a.put(t, "agent/check/update/disk", `{"Status": "warning", "Output": "91% full"}`)
	a.put(t, "agent/check/update/port", `{"Status": "passing", "Output": "all is well"}`)

	p := open(t, a.url()+"ui/#/services/web")
	p.sees("passing port")
	row := eval[string](p, `document.querySelector('li.instance').innerText`)
	for output, want := range map[string]int{"no database": 1, "no <i>queue</i>": 1, "91% full": 1, "all is well": 0} {
		if strings.Count(row, output) != want {
			t.Errorf("want %q %d times in:\n%s", output, want, row)
		}
	}
	p.shot("failing-checks")
}
