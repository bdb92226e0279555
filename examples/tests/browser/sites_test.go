package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// gateway starts an agent that joins a, and follows the site us at an agent.
func (a agent) gateway(t *testing.T, name string, us agent) agent {
	t.Helper()
	file := filepath.Join(t.TempDir(), "agent.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, `site "us" { addresses = ["%s:7373"] }`, us.host), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, []string{name}, "-datacenter=eu", "-join="+a.host, "-config-file="+file)[0]
}

func TestSites(t *testing.T) {
	const web = `{"Name": "web", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}`
	us, eu := start(t, []string{"us-1"}, "-datacenter=us")[0], start(t, []string{"eu-1"}, "-datacenter=eu")[0]
	us.put(t, "agent/service/register", web)
	eu.put(t, "agent/service/register", web)
	p := open(t, eu.url())
	p.sees("This agent is the only member, all services are available")
	p.until(`!/site/i.test(document.body.innerText)`)

	// The first site appears while the page is open.
	eu.gateway(t, malicious, us)
	p.click("Sites")
	p.sees("This is the site eu", "us up", "Copy current", "Instances 1", malicious, "writes the copy", us.host+":7373", "There are no rules")
	p.until(`/Round trip\s+[\d.]+ ms/.test(document.body.innerText)`)
	run(t, "failover", "set", "-rpc-addr="+eu.host+":7373", "-to=us,ap", "-return-after=0s", "web")
	run(t, "failover", "set", "-rpc-addr="+eu.host+":7373", "-to=nearest", "-min-healthy=2", "*")
	p.sees("web fails over to us, ap", "at least 1 healthy instance", "All other services fail over to the nearest site", "returns after 30 s")

	p.sees("us would take over with 1 healthy instance", "no gateway follows ap")
	run(t, "failover", "set", "-rpc-addr="+eu.host+":7373", "-to=us", "db")
	p.sees("This rule cannot work", "us does not export db")
	run(t, "failover", "delete", "-rpc-addr="+eu.host+":7373", "db")
	run(t, "failover", "set", "-rpc-addr="+eu.host+":7373", "-to=us", "-return-after=0s", "web")

	eu.put(t, "agent/check/fail/service:web", "")
	p.sees("web is in us", "1 healthy there, 0 here")
	p.shot("sites")
	p.click("web")
	p.sees("Instances", "Failover web is in us", "web fails over to us A site needs at least 1 healthy instance")
	p.shot("service-failover")
	p.visit("#/services/other")
	p.sees("Failover All other services fail over to the nearest site")
	p.until(`!document.body.innerText.includes('is in us')`)
	p.click("Overview")
	p.sees("Service web is down, and 3 more problems", "Service web has failed over to us", "the clients of web get the instances in us",
		"every user of this host can", "the link has no token")
	eu.put(t, "agent/check/pass/service:web", "")
	p.sees("All 2 members are alive, all services are available")

	us.stop()
	p.sees("Site us is stale, and 3 more problems", "A failover rule has a problem", "gateway "+malicious)
	p.shot("sites-overview")
	p.click("Site us is stale")
	p.sees("us stale", "Copy from ", "Instances 1", us.host+":7373: ")
	p.shot("sites-stale")
	p.until(`document.title.startsWith('1 site not up') && document.querySelector('nav [aria-current] .badge').textContent === '1'`)
	p.run(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	if width := eval[int](p, "document.documentElement.scrollWidth"); width > 360 {
		t.Errorf("the view is %d pixels wide, want 360 at most", width)
	}
	p.shot("phone-sites")
	if n := eval[int](p, `performance.getEntriesByType('resource').filter(r => /gossip\/(sites|failover)$/.test(r.name)).length`); n != 0 {
		t.Errorf("the page sent %d requests about sites, want only its stream", n)
	}
}
