package browser

import (
	"flag"
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
)

var runningPage = flag.String("page", "", "the URL of the page for BenchmarkRunningAgent")

// BenchmarkRunningAgent opens the views of an agent that 'make bench' has put into a large cluster.
func BenchmarkRunningAgent(b *testing.B) {
	if *runningPage == "" {
		b.Skip("run 'make bench ARGS=tools'")
	}
	for b.Loop() {
		p := open(b, *runningPage, chromedp.Func(startTrace))
		b.ReportMetric(p.shown(`document.querySelector('main .problem') || document.body.textContent.includes('Nothing needs attention')`), "ms/overview")
		for _, view := range []struct{ name, hash, selector string }{
			{"members", "#/members", `a[href^="#/members/"]`},
			{"services", "#/services", `a[href="#/services/web0"]`},
			{"service", "#/services/web0", `a[href^="#/members/"]`},
		} {
			began := eval[float64](p, fmt.Sprintf("window.previous = document.querySelector('main section'), location.hash = %q, performance.now()", view.hash))
			b.ReportMetric(p.shown(fmt.Sprintf("!previous.isConnected && document.querySelector(%q)", "main "+view.selector))-began, "ms/"+view.name)
		}
		elapsed, cpu := p.longestTask()
		b.ReportMetric(elapsed, "ms/longest-task")
		b.ReportMetric(cpu, "cpu-ms/longest-task")
	}
}

// shown returns the milliseconds from the navigation to the frame after an expression is true.
func (p *tab) shown(js string) float64 {
	p.t.Helper()
	p.until(js)
	p.do("window.drawn = 0; requestAnimationFrame(() => setTimeout(() => { drawn = performance.now(); }))")
	p.until("drawn")
	return eval[float64](p, "drawn")
}
