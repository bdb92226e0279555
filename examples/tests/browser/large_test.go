package browser

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

type object = map[string]any

// zones with their distance from the first in milliseconds, in two directions.
var zones = []struct {
	name string
	x, y float64
}{{"eu-central", 0, 0}, {"eu-west", 12, 9}, {"us-east", 60, -50}, {"ap-south", -70, -35}}

// cluster is a large cluster that exists only in its answers.
type cluster struct {
	rng      *rand.Rand
	members  []object
	coords   []object
	changes  []object
	pause    time.Duration // between two changes
	doubt    string        // why the list may be wrong
	problems []object
	deploys  object // the message "rollouts"
}

func newCluster(n int, pause time.Duration) *cluster {
	c := &cluster{rng: rand.New(rand.NewPCG(1, 2)), pause: pause, changes: []object{}, problems: []object{}}
	roles := []struct {
		name string
		port int
	}{{"web", 8080}, {"web", 8080}, {"api", 9000}, {"worker", 0}, {"db", 5432}, {"cache", 6379}}
	count := map[string]int{}
	for i := range n {
		role, zone := roles[i%len(roles)], zones[min(i*5/n, i%len(zones))]
		count[role.name]++
		m := object{
			"name": fmt.Sprintf("%s-%d", role.name, count[role.name]), "addr": fmt.Sprintf("10.%d.%d.%d:7946", i%4, i/250, i%250+1), "status": "alive",
			"version": "v0.7.0",
			"tags":    object{"zone": zone.name, "release": fmt.Sprintf("2.%d", i%3)},
			"services": []object{{"id": role.name, "name": role.name, "port": role.port, "weight": 100, "status": "passing",
				"state": "serving", "traffic": "active", "share": 100,
				"since": time.Now().Add(-time.Hour * 30), "tags": []string{"v2"}}},
		}
		c.members = append(c.members, m)
		vector := make([]float64, 8)
		for d := range vector {
			vector[d] = c.rng.NormFloat64() * 0.0006
		}
		vector[0] += zone.x / 1000
		vector[1] += zone.y / 1000
		c.coords = append(c.coords, object{"Node": m["name"], "Coord": object{"Vec": vector, "Height": 0.0002, "Error": 0.1, "Adjustment": 0}})
	}
	return c
}

// set changes a member as if it had happened some time ago.
func (c *cluster) set(i int, status, text string, ago time.Duration) {
	m, at := c.members[i], time.Now().Add(-ago)
	switch status {
	case "failed":
		m["status"], m["note"], m["since"] = status, text, at
		s := m["services"].([]object)[0]
		s["state"], s["traffic"], s["reason"] = "down", "none", "its member has failed"
		c.changes = append(c.changes, object{"name": m["name"], "kind": "failed", "text": text, "last": at})
	case "join", "update", "leave":
		c.changes = append(c.changes, object{"name": m["name"], "kind": status, "text": text, "last": at})
	default:
		s := m["services"].([]object)[0]
		s["status"], s["output"], s["since"] = status, text, at
		if s["state"] = status; status != "warning" {
			s["traffic"] = "none"
		}
	}
}

// warn adds a problem.
func (c *cluster) warn(check, title, text, remedy string) {
	c.problems = append(c.problems, object{"check": check, "level": "warn", "title": title, "text": text, "remedy": remedy})
}

const forceLeave = "start its agent, or remove it with `gossip force-leave NAME`"

// serve answers like an agent with these members. The page itself is that of a real agent.
func (c *cluster) serve(t testing.TB, real agent) string {
	t.Helper()
	home, err := url.Parse(real.url())
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/ui/", httputil.NewSingleHostReverseProxy(home))
	answer := func(path string, body any) {
		mux.HandleFunc("/v1/"+path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) })
	}
	answer("gossip/recent", c.changes)
	answer("gossip/info", object{"dns": object{"addr": "127.0.0.1:8600", "zone": "gossip."}})
	answer("gossip/attention", object{"level": "warn", "attention": c.problems})
	answer("gossip/balancers", []object{})
	answer("gossip/requests", object{})
	mux.Handle("/v1/gossip/dns-label", httputil.NewSingleHostReverseProxy(home))
	answer("gossip/deploys", object{"services": []object{}})
	mux.HandleFunc("/v1/gossip/checks", func(w http.ResponseWriter, r *http.Request) {
		i := slices.IndexFunc(c.members, func(m object) bool { return m["name"] == r.FormValue("node") })
		s := c.members[i]["services"].([]object)[0]
		check := object{"id": "health", "type": "http", "target": "/health", "status": s["status"]}
		_ = json.NewEncoder(w).Encode(object{s["id"].(string): []object{check}})
	})
	answer("gossip/level/", object{})
	answer("coordinate/nodes", c.coords)
	mux.HandleFunc("/v1/gossip/events", func(w http.ResponseWriter, r *http.Request) {
		send := func(kind string, members []object) bool {
			data, err := json.Marshal(object{"node": c.members[0]["name"], "revision": 1, "doubt": c.doubt, "members": members})
			if err != nil {
				return false
			}
			_, err = fmt.Fprintf(w, "event: %s\ndata: %s\n\n", kind, data)
			return err == nil && http.NewResponseController(w).Flush() == nil
		}
		if data, err := json.Marshal(c.deploys); err == nil && c.deploys != nil {
			fmt.Fprintf(w, "event: rollouts\ndata: %s\n\n", data)
		}
		if !send("view", c.members) {
			return
		}
		for tick := time.NewTicker(cmp.Or(c.pause, time.Second)); ; {
			select {
			case <-tick.C:
			case <-r.Context().Done():
				return
			}
			if c.pause == 0 {
				send("idle", nil) // the page ignores it, but reports a silent stream
				continue
			}
			i := 100 + c.rng.IntN(len(c.members)-100) // tests set the first members
			if c.members[i]["status"] == "alive" {
				c.set(i, "failed", "suspicion timeout reached", 0)
			} else {
				c.members[i]["status"], c.members[i]["note"] = "alive", ""
			}
			if !send("change", c.members[i:i+1]) {
				return
			}
		}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL + "/ui/"
}

// largeCluster returns the address of a page with 1,000 members and 10 changes a second.
func largeCluster(t testing.TB, real agent) string {
	c := newCluster(1000, 100*time.Millisecond)
	c.set(14, "failed", "suspicion timeout reached", 3*time.Minute)
	c.set(30, "critical", "HTTP GET http://localhost:8080/health: 503 Service Unavailable", time.Minute)
	c.warn("members", "1 member has failed", "1 of 1000 members has failed: api-3", forceLeave)
	return c.serve(t, real)
}

// watch opens a view of a large cluster, and waits until ten more members have failed. It returns
// the number of new rows for each failure.
func (p *tab) watch(view string) float64 {
	p.t.Helper()
	p.visit("#/" + view)
	p.until(fmt.Sprintf(`document.querySelector('nav [aria-current]').hash === '#/%s' && document.querySelector('main .list > li')`, view))
	p.do(`window.rows = 0; window.failed = parseInt(document.title); window.observer?.disconnect();
		window.observer = new MutationObserver(all => all.forEach(m => m.addedNodes.forEach(n => { rows += n.nodeName === 'LI'; })));
		observer.observe(document.querySelector('main'), {childList: true, subtree: true})`)
	p.until(`parseInt(document.title) >= failed + 10`)
	return eval[float64](p, "rows / (parseInt(document.title) - failed)")
}

var largeViews = []string{"members", "services", "map", ""}

// The page changes only the rows that have changed.
func TestLargeCluster(t *testing.T) {
	p := open(t, largeCluster(t, start(t, []string{"real"})[0]))
	p.sees("Needs attention", "1 of 1000 members has failed")
	for _, view := range largeViews {
		if rows := p.watch(view); rows > 10 {
			t.Errorf("view %q: %.0f new rows for each change", view, rows)
		}
		switch view {
		case "members": // the first members never fail
			p.fill("input[type=search]", "alive cache-")
			p.until(`[...document.querySelectorAll('.member .name')].slice(8, 11).map(n => n.textContent).join() === 'cache-9,cache-10,cache-11'`)
		case "map":
			p.until(`document.querySelectorAll('.map circle').length === 1000 && document.querySelector('.map circle.failed')`)
		}
		p.shot("large-" + cmp.Or(view, "overview"))
	}
	p.run(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile), colours("dark"))
	p.sees("1 of 1000 members has failed")
	p.shot("large-phone-overview")
	p.do(`document.querySelector('a.problem').click()`)
	p.sees("1,000 members")
	p.shot("large-phone-members")
}

// BenchmarkLargeCluster measures the time from the navigation to the first frame with data, with
// an empty cache. It also measures the longest task while the views open and change. On a busy
// machine, only its processor time is meaningful.
func BenchmarkLargeCluster(b *testing.B) {
	real := start(b, []string{"real"})[0]
	observe := chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `
			new MutationObserver((_, self) => {
				if (!document.querySelector('main .list > li')) return;
				self.disconnect();
				requestAnimationFrame(() => setTimeout(() => { window.shown = performance.now(); }));
			}).observe(document, {childList: true, subtree: true})`})
		time.Sleep(2 * time.Second) // the processes of a new session are still starting
		return err
	})
	var first, elapsed, cpu []float64
	for b.Loop() {
		p := open(b, largeCluster(b, real), observe, chromedp.Func(startTrace))
		p.until("window.shown")
		first = append(first, eval[float64](p, "shown"))
		for _, view := range largeViews {
			p.watch(view)
		}
		e, c := p.longestTask()
		elapsed, cpu = append(elapsed, e), append(cpu, c)
		p.run(chromedp.Navigate("about:blank"))
	}
	for unit, times := range map[string][]float64{"ms/first-view": first, "ms/longest-task": elapsed, "cpu-ms/longest-task": cpu} {
		b.Logf("%s: %.0f", unit, times)
		slices.Sort(times)
		b.ReportMetric(times[len(times)/2], unit)
	}
}

// An isolated agent marks all others as failed. The page must not present that as the truth.
func TestIsolatedAgent(t *testing.T) {
	c := newCluster(40, 0)
	c.doubt = "the agent appears isolated: 12 members vanished within a minute"
	for i := range 12 {
		c.members[i+8]["tags"].(object)["zone"] = "us-east"
		c.set(i+8, "failed", "no answer to probes", time.Duration(i)*time.Second)
	}
	p := open(t, c.serve(t, start(t, []string{"real"})[0]))
	p.sees("This list may be wrong", "12 members vanished", "All failed members have the tag zone=us-east (12 of", "Its list may be wrong")
	p.shot("isolated")
}

// The pictures of the documentation.
func TestScreenshots(t *testing.T) {
	if os.Getenv("GOSSIP_SCREENSHOTS") == "" {
		t.Attr("skip", "expected")
		t.Skip("set GOSSIP_SCREENSHOTS to a directory")
	}
	c := newCluster(120, 0)
	for _, m := range c.members {
		m["version"] = version(t)
	}
	for i := range 9 {
		c.set(i*7, "join", "back after it was gone for 41s", time.Duration(50-i)*time.Minute)
	}
	c.set(55, "update", `tag release="2.1", was "2.0"`, 22*time.Minute)
	c.set(8, "failed", "suspicion timeout reached", 6*time.Minute)
	c.set(21, "warning", "disk 91% full", 14*time.Minute)
	c.set(43, "critical", "HTTP GET http://localhost:8080/health: 503 Service Unavailable", 4*time.Minute)
	c.warn("members", "1 member has failed", "1 of 120 members has failed: api-2", forceLeave)
	c.warn("services", "service web is degraded",
		"web on web-16: a check is critical: HTTP GET http://localhost:8080/health: 503 Service Unavailable", "run `gossip why -service web`")
	c.warn("services", "service worker is degraded", "worker on worker-4: a check has a warning: disk 91% full", "run `gossip why -service worker`")
	c.deploys = object{
		"deployed": []object{
			{"key": "deploy/api/release", "release": object{"name": "2.0"}, "later_rollout": "1"},
			{"key": "deploy/worker/release", "release": object{"name": "1.8"}, "rollout": "2"},
		},
		"rollouts": []object{{
			"id": "1", "key": "deploy/api/release", "state": "running", "from": object{"name": "2.0"}, "to": object{"name": "2.1"},
			"options": object{}, "wave": 2, "waves": 3, "updated": 5, "total": 20, "reason": "watching", "watch_ends": time.Now().Add(7 * time.Minute),
			"started": time.Now().Add(-15 * time.Minute), "started_by": "ci", "started_on": "web-1",
		}, {
			"id": "2", "key": "deploy/worker/release", "state": "promoted", "options": object{}, "updated": 20, "total": 20,
			"started": time.Now().Add(-5 * time.Hour), "started_by": "ci", "started_on": "web-1",
		}},
	}
	home := c.serve(t, start(t, []string{"real"})[0])
	p := open(t, home, chromedp.EmulateViewport(1180, 800))
	p.sees("1 member has failed", "2.0 → 2.1")
	p.shot("web-overview")
	p.visit("#/members")
	p.sees("120 members", "ms")
	p.shot("web-members")
	p.visit("#/services/web")
	p.sees("web.service.gossip", "passing health http /health")
	p.shot("web-service")
	p.visit("#/map?tag=zone")
	p.sees("Farthest members", "us-east")
	p.until(`document.querySelectorAll('.map circle').length === 120 && document.querySelectorAll('.map .label.group').length === 4`)
	p.shot("web-map")
	dark := open(t, home, chromedp.EmulateViewport(1180, 800), colours("dark"))
	dark.sees("1 member has failed")
	dark.shot("dark-overview")
	dark.visit("#/map?tag=zone")
	dark.sees("us-east")
	dark.shot("dark-map")
}
