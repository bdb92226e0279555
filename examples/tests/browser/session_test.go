package browser

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// hiddenTab is a script that makes a tab appear to be in the background. Headless windows never are.
func hiddenTab(hidden bool) string {
	return fmt.Sprintf(`Object.defineProperty(document, 'hidden', {value: %t, configurable: true});
		document.dispatchEvent(new Event('visibilitychange'))`, hidden)
}

func TestFormAppearsAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "oncall", "-level=write", "-tokens-file="+file)
	run(t, "token", "new", "other", "-level=read", "-tokens-file="+file)
	a, restart := startRestartable(t, "-tokens-file="+file, "-default-level=read")
	p := open(t, a.url())
	p.click("Sign in")
	p.sees("Use a token that allows more")
	p.do(`new MutationObserver(() => { window.lost ||= document.body.dataset.link === 'lost'; }).observe(document.body, {attributes: true})`)
	a.stop()
	p.until("window.lost")
	restart()
	p.sees("Live", "Use a token that allows more")

	p.click("Members")
	p.sees("1 member")
	p.click("Sign in")
	p.fill("#token", " "+token+" "+kb.Enter) // as it may be pasted
	p.sees("Read and write", "1 member")

	p.do(hiddenTab(true))
	p.sees("Paused")
	run(t, "token", "rm", "oncall", "-tokens-file="+file)
	restart()
	for range 2 {
		p.do(hiddenTab(false))
		p.sees("The agent rejects this token", "Signed out")
		p.do(hiddenTab(true))
	}
}

func TestFormSuggestsTheNeededLevel(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	run(t, "token", "new", "oncall", "-level=read", "-tokens-file="+file)
	p := open(t, start(t, []string{"a"}, "-tokens-file="+file, "-default-level=discover")[0].url())
	for _, tc := range []struct{ view, text, level string }{
		{"members", "1 member", "read"},
		{"entries", "may not change entries. Sign in with a token of the level write", "write"},
		{"entries/k", "Permission denied", "read"},
		{"rollouts", "No deploys", "write"},
		{"events", "may not send events", "operate"},
	} {
		p.visit("#/" + tc.view)
		p.sees(tc.text)
		p.click("Sign in")
		p.sees("token new NAME -level " + tc.level)
	}
}

func TestManyTabs(t *testing.T) {
	a := start(t, []string{"a"})[0]
	url := a.url() + "ui/#/entries/k"
	tabs := []*tab{open(t, url)}
	tabs[0].sees("Live")
	for range 6 {
		next := tabs[0].another(url)
		next.sees("Live")
		tabs = append(tabs, next)
	}

	first, last := tabs[0], tabs[6]
	last.fill("#value", "saved")
	last.click("Save")
	last.sees("(present value) saved")
	first.sees("Paused", "Other tabs need the connections", "This page shows the state at")
	first.shot("paused")
	first.click("Continue here")
	first.sees("Live", "(present value) saved")
}

func TestHiddenTabHoldsNoStream(t *testing.T) {
	a := start(t, []string{"a"})[0]
	const record = `window.streams = [];
		const original = window.fetch;
		window.fetch = (url, options) => {
			if (url.includes('gossip/events')) streams.push(options.signal);
			return original(url, options);
		};`
	p := open(t, a.url()+"ui/#/entries", onEachPage(record+hiddenTab(true)))
	p.sees("Paused")
	p.until("streams.length === 0")

	p.do(hiddenTab(false))
	p.sees("Live", "0 entries")
	p.do(hiddenTab(true))
	p.until("streams.every(signal => signal.aborted)")
	a.put(t, "kv/meanwhile", "1")
	p.do(hiddenTab(false))
	p.sees("Live", "meanwhile")
}
