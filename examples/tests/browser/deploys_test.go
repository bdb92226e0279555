package browser

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// serve registers a passing instance of a service on each agent.
func serve(t *testing.T, name string, agents ...agent) {
	t.Helper()
	for _, a := range agents {
		a.put(t, "agent/service/register", fmt.Sprintf(`{"Name": %q, "Port": 8080}`, name))
	}
}

// deploy starts a rollout of release/SERVICE when the agent knows the number of its instances.
func (a agent) deploy(t *testing.T, p *tab, service string, instances int, value string, args ...string) {
	t.Helper()
	p.do(fmt.Sprintf(`{window.known = false; (async () => {
		while ((await (await fetch('../v1/catalog/service/%s')).json()).length < %d) await new Promise(requestAnimationFrame);
		window.known = true;
	})(); null}`, service, instances))
	p.until(`window.known`)
	run(t, append([]string{
		"rollout", "start", "release/" + service, value, "-rpc-addr=" + a.host + ":7373", "-service=" + service,
		"-waves=1,100%", "-drain=0s", "-watch=0s", "-detach",
	}, args...)...)
}

// instance waits for the row of a member on the page of a service.
func (p *tab) instance(member, end string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`[...document.querySelectorAll('li.instance')].some(n =>
		n.querySelector('a').textContent === %q && n.lastChild.innerText.replace(/\s+/g, ' ').trim() === %q)`, member, end))
}

func (p *tab) fitsPhone(name string) {
	p.t.Helper()
	p.run(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	if width := eval[int](p, "document.documentElement.scrollWidth"); width > 360 {
		p.t.Errorf("%s is %d pixels wide, want 360 at most", name, width)
	}
	p.shot("phone-" + name)
	p.run(chromedp.EmulateViewport(1180, 800))
}

// One rollout runs, and another one was just rolled back.
func TestDeploys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "ci", "-level=write", "-tokens-file="+file)
	agents := start(t, []string{"web-1", "web-2", "web-3", "db-1"},
		"-tokens-file="+file, "-default-level=write", "-event-handler=entry:release/=! grep broken")
	first := agents[0]
	serve(t, "web", agents[:3]...)
	serve(t, "db", agents[3])
	serve(t, "cache", agents[1])
	first.put(t, "kv/release/web", "v1")
	first.put(t, "kv/release/db", "15.2")
	p := open(t, first.url(), chromedp.EmulateViewport(1180, 800))
	p.sees("All 4 members are alive")
	p.until(`!document.querySelector('main').innerText.includes('Deploys') && !document.querySelector('nav .badge')`)

	first.deploy(t, p, "db", 1, "<b>broken</b>")
	first.deploy(t, p, "web", 3, "v3", "-watch=10m", "-rpc-auth="+token)
	p.sees("All 4 members are alive", "Rollout of release/db was rolled back", "Deploys release/web running v1 → v3 wave 1 of 2, 1 of 3 updated", "by ci on web-1",
		"release/db rolled-back 15.2 → <b>broken</b>", "Rollout of release/web started")
	p.until(`document.querySelector('nav a[href="#/rollouts"] .badge.bad')?.textContent === '2' && !document.querySelector('main b')`)
	p.until(`/Watching wave 1: 9:5[0-8] left|Watching wave 1: 9:[0-4]\d left/.test(document.body.innerText)`)

	// The cause of a failure comes at the end of a long text.
	agents[1].put(t, "agent/check/register", `{"Name": "http", "ServiceID": "cache", "TTL": "1h"}`)
	agents[1].put(t, "agent/check/update/http",
		`{"Status": "critical", "Output": "HTTP GET http://localhost:8080/`+strings.Repeat("health/", 12)+`: 503 Service Unavailable"}`)
	p.until(`[...document.querySelectorAll('.problem .detail')].some(n =>
		n.textContent.includes('503') && n.scrollWidth <= n.clientWidth && n.scrollHeight <= n.clientHeight)`)
	p.shot("deploys-overview")
	p.fitsPhone("deploys-overview")
	p.click("Deploys2")
	p.sees("release/web running v1 → v3", "release/db rolled-back 15.2 → <b>broken</b>")
	p.shot("deploys-list")

	p.visit("#/services/db")
	p.sees("Deploys release/db rolled-back")
	p.instance("db-1", "15.2")
	p.visit("#/services/web")
	p.sees("Deploys release/web running v1 → v3")
	p.instance("web-1", "v3 candidate")
	p.instance("web-2", "v1")
	p.until(`!/release\/db|Failover/.test(document.body.innerText)`)
	p.shot("deploys-service")
	p.fitsPhone("deploys-service")

	p.click("release/web")
	p.sees("release/web v1 → v3 running", "by ci on web-1", "Watching wave 1")
	p.until(`!/No newline|Driver/.test(document.body.innerText)`)
	p.lacksButtons("Approve", "Promote now", "Undo", "Retry")
	p.shot("deploys-rollout")
	p.fitsPhone("deploys-rollout")
	p.do(`window.confirm = () => true`)
	p.click("Skip the watch")
	p.sees("Watching wave 2")
	p.click("Promote now")
	p.sees("v1 → v3 promoted")
	p.visit("#/services/web")
	p.sees("Deploys release/web promoted v3 3 of 3 updated")
	p.instance("web-3", "v3")

	// A plain write ends the alarm of the failed rollout, and its handlers fail on the instances.
	first.put(t, "kv/release/db", "broken")
	p.visit("#/services/db")
	p.sees("release/db written broken without a rollout")
	p.instance("db-1", "broken update failed")
	p.until(`!document.querySelector('nav a[href="#/rollouts"] .badge')`)
}

func TestRetryAndGoBack(t *testing.T) {
	agents := start(t, []string{"web-1"}, "-event-handler=entry:release/=! grep broken")
	a := agents[0]
	serve(t, "web", a)
	a.put(t, "kv/release/web", "v1")
	p := open(t, a.url()+"ui/#/rollouts")
	p.sees("No deploys")
	for _, step := range [][2]string{{"v2", "promoted v1 → v2"}, {"v3", "promoted v2 → v3"}, {"broken", "rolled-back v3 → broken"}} {
		a.deploy(t, p, "web", 1, step[0])
		p.sees(step[1])
	}
	show := func(change string) {
		p.visit("#/rollouts")
		p.until(fmt.Sprintf(`(n => n && (n.click(), true))([...document.querySelectorAll('a.rollout .release')].find(n => n.textContent === %q))`, change))
		p.sees("release/web " + change)
	}
	show("v3 → broken")
	p.lacksButtons("Undo", "Go back to this release")
	p.shot("deploys-failed")
	p.do(`window.before = location.hash; window.confirm = text => { window.asked = text; return true; }`)
	p.click("Retry")
	p.until(`location.hash !== before && asked.includes('Roll out broken to release/web again') && asked.includes('It replaces v3')`)
	p.sees("v3 → broken rolled-back")

	show("v1 → v2")
	p.lacksButtons("Undo", "Retry")
	p.meanwhile("PUT", "kv/release/web", "v4")
	p.click("Go back to this release")
	p.sees("has changed in the meantime")
	p.shot("deploys-refused")
	p.visit("#/")
	p.sees("release/web written v4")
	show("v1 → v2")
	p.do(`window.confirm = () => true`)
	p.click("Go back to this release")
	p.sees("v4 → v2 promoted")
}

// meanwhile makes a request while the next question is open, as another user could, and answers yes.
func (p *tab) meanwhile(method, path, body string) {
	p.t.Helper()
	p.do(fmt.Sprintf(`window.confirm = () => {
		const request = new XMLHttpRequest();
		request.open(%q, '../v1/' + %q, false);
		request.send(%q);
		return true;
	}`, method, path, body))
}

// A button that the agent refuses disappears with the state that offered it, but its error stays.
func TestButtonForAnOutdatedRollout(t *testing.T) {
	a := start(t, []string{"web-1"}, "-event-handler=entry:release/=cat")[0]
	serve(t, "web", a)
	p := open(t, a.url()+"ui/#/rollouts")
	p.sees("No deploys")
	a.deploy(t, p, "web", 1, "v1", "-watch=1h")
	p.click("release/web")
	p.meanwhile("POST", "gossip/rollouts/pause?key=release/web", "")
	p.click("Promote now")
	p.sees("v1 paused", "nothing was changed")
	p.lacksButtons("Promote now")
}
