// Package browser tests the web page of the agent in Chromium.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// patience is far more than anything takes.
const patience = 30 * time.Second

// browser starts Chromium once for all tests.
var browser = sync.OnceValues(func() (context.Context, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, err
	}
	options := []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.Headless, chromedp.UserDataDir(filepath.Join(scratch, "profile")), chromedp.StartTimeout(patience),
		chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1"),
	}
	for _, flag := range []string{
		"disable-gpu", "disable-quic", "no-first-run", "disable-background-networking", "disable-component-update", "disable-sync",
		"disable-extensions", "hide-scrollbars", "disable-dev-shm-usage", "no-proxy-server",
	} {
		options = append(options, chromedp.Flag(flag, true))
	}
	if os.Getuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}
	allocator, _ := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, cancel := chromedp.NewContext(allocator)
	stopBrowser = func() {
		_ = chromedp.Cancel(ctx) // closes the browser and waits for it
		cancel()
	}
	return ctx, chromedp.Do(ctx)
})

var (
	scratch     string // directory for the profile
	stopBrowser = func() {}
)

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "gossip-ui"); err != nil {
		panic(err)
	}
	code := m.Run()
	stopBrowser()
	_ = os.RemoveAll(scratch)
	os.Exit(code)
}

// tab is a tab of the browser with the page.
type tab struct {
	t   testing.TB
	ctx context.Context

	mu     sync.Mutex
	errors []string // of the page
}

// open opens the page of an agent in a new session.
func open(t testing.TB, url string, setup ...chromedp.Action[chromedp.Void]) *tab {
	t.Helper()
	harnesstest.Need(t, "chromium")
	parent, err := browser()
	if err != nil {
		t.Skipf("start Chromium: %v", err)
	}
	ctx, cancel := chromedp.NewContext(parent, chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	return attach(ctx, t, url, setup...)
}

// another opens a further window that shares the connections of a tab.
func (p *tab) another(url string) *tab {
	p.t.Helper()
	ctx, cancel := chromedp.NewContext(p.ctx)
	p.t.Cleanup(cancel)
	return attach(ctx, p.t, url)
}

// attach opens a page in a context of the browser. Errors in the page fail the test.
func attach(ctx context.Context, t testing.TB, url string, setup ...chromedp.Action[chromedp.Void]) *tab {
	t.Helper()
	p := &tab{t: t, ctx: ctx}
	messages := chromedp.Console(ctx)
	go func() {
		for m, err := range messages {
			// The page asks for its level by requests that may be denied, and tries to reach agents that have stopped.
			if err == nil && (m.IsException() || m.Type == "error" && m.Source != "network") {
				p.mu.Lock()
				p.errors = append(p.errors, m.String())
				p.mu.Unlock()
			}
		}
	}()
	t.Cleanup(func() {
		if t.Failed() {
			p.shot("failed-" + strings.ReplaceAll(t.Name(), "/", "-"))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.errors) > 0 {
			t.Errorf("errors in the page:\n%s", strings.Join(p.errors, "\n"))
		}
	})
	p.run(append(append([]chromedp.Action[chromedp.Void]{chromedp.EmulateViewport(1280, 860)}, setup...), chromedp.Navigate(url))...)
	return p
}

func (p *tab) run(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		p.t.Fatal(err)
	}
}

// eval returns the value of an expression.
func eval[T any](p *tab, js string) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[T](js))
	if err != nil {
		p.t.Fatalf("%s: %v", js, err)
	}
	return value
}

// do runs a statement.
func (p *tab) do(js string) {
	p.t.Helper()
	eval[chromedp.Void](p, js)
}

// holds reports whether an expression is true. It is not while the browser replaces the page.
func (p *tab) holds(js string) bool {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+js+")"))
	if err != nil && !strings.Contains(err.Error(), "target navigated") {
		p.t.Fatalf("%s: %v", js, err)
	}
	return err == nil && value
}

// until waits for an expression to be true.
func (p *tab) until(js string) {
	p.t.Helper()
	for end := time.Now().Add(patience); !p.holds(js); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatalf("timeout: %s; the page shows:\n%s", js, eval[string](p, "document.body.innerText"))
		}
	}
}

// sees waits for texts in the page.
func (p *tab) sees(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.until(fmt.Sprintf("(document.body?.innerText ?? '').replace(/\\s+/g, ' ').includes(%q)", text))
	}
}

// visit goes to another view.
func (p *tab) visit(hash string) {
	p.t.Helper()
	p.do(fmt.Sprintf("location.hash = %q", hash))
}

// click clicks the first link or button with a text, when it is enabled. One expression finds and
// clicks it, because the page can replace it between two.
func (p *tab) click(text string) {
	p.t.Helper()
	p.until("(n => n && !n.matches(':disabled, [aria-disabled=true]') && (n.click(), true))(" + control(text) + ")")
}

// control returns an expression for the first visible link or button with a text.
func control(text string) string {
	return fmt.Sprintf("[...document.querySelectorAll('a, button')].find(n => n.checkVisibility() && "+
		"[n.textContent.trim(), n.querySelector('.name')?.textContent].includes(%q))", text)
}

// lacks waits until the page does not have a text.
func (p *tab) lacks(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf("!document.body.innerText.includes(%q)", text))
}

// onEachPage runs a script before those of each page.
func onEachPage(js string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: js})
		return err
	})
}

// fill writes into a field as a user does, when it takes the focus. Fields are locked until the
// page knows its level.
func (p *tab) fill(selector, text string) {
	p.t.Helper()
	p.until(fmt.Sprintf("(f => f && !f.readOnly && (f.focus(), f.select(), document.activeElement === f))(document.querySelector(%q))", selector))
	p.run(chromedp.KeyEvent(text))
}

// shot writes a screenshot into the directory GOSSIP_SCREENSHOTS, if it is set.
func (p *tab) shot(name string) {
	dir := os.Getenv("GOSSIP_SCREENSHOTS")
	if dir == "" {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	image, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		p.t.Logf("screenshot %s: %v", name, err)
		return
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), image, 0o600); err != nil {
		p.t.Error(err)
	}
}

// colours selects the light or the dark mode.
func colours(scheme string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	})
}
