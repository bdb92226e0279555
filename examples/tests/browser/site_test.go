package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// serveSite returns the URL of the result of "make site", below a prefix.
func serveSite(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	harnesstest.Need(t, "mdbook", filepath.Join(cache, "gossip", "mdbook", "bin", "mdbook"))
	const root = "../../.."
	if out, err := exec.CommandContext(t.Context(), "make", "-C", root, "site").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server := httptest.NewServer(http.StripPrefix("/a/prefix", http.FileServer(http.Dir(filepath.Join(root, "bin/site")))))
	t.Cleanup(server.Close)
	return server.URL + "/a/prefix/"
}

// search types a query, and returns the pages of the results, as paths of the repository.
func (p *tab) search(query string) []string {
	p.t.Helper()
	p.until(`document.readyState === 'complete'`) // the button does nothing before its script has run
	p.do(`document.querySelector('#mdbook-searchbar').checkVisibility() || document.querySelector('#mdbook-search-toggle').click()`)
	p.fill("#mdbook-searchbar", query)
	p.until(fmt.Sprintf(`document.querySelector('#mdbook-searchresults-header').textContent.includes(%q)`, query))
	return eval[[]string](p, `[...document.querySelectorAll('#mdbook-searchresults a')].map(a =>
		a.pathname.replace('/a/prefix/', '').replace('index.html', 'README.html').replace(/html$/, 'md'))`)
}

// inWindow is an expression that holds if a reader sees a link without a click or scrolling.
func inWindow(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].some(a => {
		const box = a.getBoundingClientRect()
		return a.textContent === %q && document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === a
	})`, selector, text)
}

func TestSite(t *testing.T) {
	site := serveSite(t)
	p := open(t, site)
	p.sees("Service discovery without servers", "Discovery", "Deploys", "Reference")
	p.shot("site-home")
	p.until(inWindow("#mdbook-sidebar a", "Install"))
	version, err := os.ReadFile("../../../agent/x/buildinfo/VERSION")
	must(t, err)
	p.sees("gossip " + strings.TrimSpace(string(version)))

	p.click("Operations")
	p.until(`[...document.querySelectorAll('#mdbook-sidebar a')].some(a => a.checkVisibility() && a.textContent === 'Upgrade')`)
	p.shot("site-group")
	p.run(chromedp.Navigate(site + "docs/reference/terraform/cluster.html"))
	p.click("gossip_join")
	p.sees("gossip_join (Resource)", "min_contacted")

	p.click("Three hosts")
	p.sees("Give the program a name")
	p.shot("site-guide")

	for query, want := range map[string]string{
		"rotate the encryption key":              "docs/reference/agent/encryption.md",
		"run a script when a service goes down":  "docs/guide/recipes.md",
		"how do I register exporters":            "docs/reference/agent/monitoring.md",
		"drain an agent in a container":          "docs/reference/agent/containers.md",
		"does metadata or the member's tag win?": "docs/reference/lbsync/templates.md",
		"forward the zone with dnsmasq":          "docs/reference/dns/resolvers.md",
		"sticky sessions":                        "docs/reference/lbsync/backend-options.md",
	} {
		found := p.search(query)
		if first := found[:min(3, len(found))]; !slices.Contains(first, want) {
			t.Errorf("%q finds %q first, want %s", query, first, want)
		}
	}
	p.shot("site-search")
	wrong := eval[[]string](p, fmt.Sprintf(`performance.getEntriesByType('resource')
		.filter(r => r.name.startsWith('http') && (!r.name.startsWith(%q) || r.responseStatus >= 400)).map(r => r.name)`, site))
	if len(wrong) > 0 {
		t.Errorf("these requests have failed, or have left the site: %q", wrong)
	}

	for name, page := range map[string]string{"home": "", "guide": "docs/guide/three-hosts.html", "table": "docs/reference/agent/settings.html"} {
		phone := open(t, site+page, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
		phone.until(`document.querySelector('main h1')`)
		phone.until(inWindow("#shortcuts a", "Install"))
		phone.fitsPhone("site-" + name)
	}
}
