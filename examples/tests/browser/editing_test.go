package browser

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// holdBack delays the next request whose address has a text, until release is called in the page.
func (p *tab) holdBack(text string) {
	p.t.Helper()
	p.do(fmt.Sprintf(`{
		const original = window.fetch;
		window.release = undefined;
		window.fetch = async (url, options) => {
			if (url.includes(%q)) {
				window.fetch = original;
				await new Promise(resolve => { window.release = resolve; });
			}
			return original(url, options);
		};
	}`, text))
}

// hasValue waits for a text in the field of an entry.
func (p *tab) hasValue(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`document.querySelector('#value')?.value === %q`, text))
}

// awaitValue waits until the key "k" has a value on the agent.
func (a agent) awaitValue(t *testing.T, want string) {
	t.Helper()
	eventually(t, func() error {
		if got := run(t, "kv", "get", "k", "-rpc-addr="+a.host+":7373"); got != want {
			return fmt.Errorf("the value is %q, want %q", got, want)
		}
		return nil
	})
}

// The other change arrives after the click, so no message of the stream can prevent the request.
func TestTwoUsersEditOneKey(t *testing.T) {
	a := start(t, []string{"a"})[0]
	p := open(t, a.url()+"ui/#/entries/k")
	p.sees("There is no entry with this key")

	for _, other := range []string{"<b>created</b>", "<b>changed</b>"} {
		p.fill("#value", "mine")
		p.holdBack("entries/put")
		p.click("Save")
		p.until("window.release")
		a.put(t, "kv/k", other)
		p.do("release()")
		p.sees("This entry has changed since you began to edit", "The other value, by a: "+other, "(present value) "+other)
		p.hasValue("mine")
		a.awaitValue(t, other)
		p.shot("entry-conflict")
		p.fitsPhone("entry-conflict")

		p.click("Keep my text")
		p.click("Save")
		a.awaitValue(t, "mine")
		p.sees("(present value) mine")
		p.lacksButtons("Discard changes")
		a.put(t, "kv/k", "next")
		p.hasValue("next")
	}

	p.do(`window.confirm = () => true`)
	p.holdBack("entries/delete")
	p.click("Delete")
	p.until("window.release")
	a.put(t, "kv/k", "still needed")
	p.do("release()")
	p.sees("the entry has changed in the meantime")
	p.hasValue("still needed")
	a.awaitValue(t, "still needed")
	p.click("Delete")
	p.sees("There is no entry with this key")
}

func TestTextStays(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "editor", "-level=write", "-tokens-file="+file)
	a := start(t, []string{"a"}, "-tokens-file="+file, "-default-level=write")[0]
	a.put(t, "kv/k", "old")
	p := open(t, a.url()+"ui/#/entries/k")
	p.hasValue("old")

	p.fill("#value", "draft")
	p.click("Members")
	p.sees("Round trip")
	p.visit("#/entries/k")
	p.hasValue("draft")

	p.click("Sign in")
	p.fill("#token", token+kb.Enter)
	p.sees("Sign out")
	p.hasValue("draft")

	// The user types during a slow save, and even returns to the old value.
	p.holdBack("entries/put")
	p.click("Save")
	p.until("window.release")
	p.fill("#value", "old")
	p.do("release()")
	p.sees("(present value) draft")
	p.hasValue("old")
	p.click("Save")
	a.awaitValue(t, "old")
	p.lacksButtons("Discard changes")

	p.fill("#value", "secret")
	p.do(`window.confirm = text => { window.asked = text; return false; }`)
	p.click("Sign out")
	p.until(`window.asked?.includes('unsaved changes of k')`)
	p.hasValue("secret")
	p.do(`window.confirm = () => true`)
	p.click("Sign out")
	p.hasValue("old")
	p.until(`!JSON.stringify(sessionStorage).includes('secret')`)
}

func TestLargeFlagsStay(t *testing.T) {
	const flags = "3304740253564472345"
	a := start(t, []string{"a"}, "-event-handler=entry:k=cat")[0]
	a.put(t, "kv/k?flags="+flags, `"flags":1`)
	p := open(t, a.url()+"ui/#/entries/k")
	p.hasValue(`"flags":1`)
	for _, value := range []string{"one", "two"} {
		p.fill("#value", value)
		p.click("Save")
		p.sees("(present value) " + value)
		p.lacksButtons("Discard changes")
	}
	if history := run(t, "kv", "history", "k", "-format=json", "-rpc-addr="+a.host+":7373"); strings.Count(history, flags) != 3 {
		t.Errorf("want the flags %s in all three versions:\n%s", flags, history)
	}

	p.fill("#value", "three")
	p.do(`{
		const original = window.fetch;
		window.fetch = (url, options) => {
			if (url.includes('rollouts/start')) window.request = options.body;
			return original(url, options);
		};
	}`)
	p.click("Show the plan")
	p.until(`window.request?.includes('"flags":` + flags + `,')`)
}

func TestRefusalEndsWithTheProtection(t *testing.T) {
	a := start(t, []string{"a"})[0]
	a.put(t, "kv/k", "old")
	p := open(t, a.url()+"ui/#/entries/k")
	p.hasValue("old")
	const refusal = "only rollouts may change a protected key"
	for _, unprotect := range []func(){
		func() { p.click("Remove the protection") },
		func() { p.do(`void fetch('../v1/gossip/entries/unprotect?key=k', {method: 'POST'})`) }, // as another user
	} {
		p.click("Protect")
		p.sees("This key is protected")
		p.fill("#value", "new")
		p.click("Save")
		p.sees(refusal)
		unprotect()
		p.lacks("This key is protected")
		p.lacks(refusal)
		p.hasValue("new")
	}
}

func TestSecondClickDoesNotResume(t *testing.T) {
	a := start(t, []string{"a"}, "-tag=role=web", "-event-handler=entry:k=cat")[0]
	a.put(t, "kv/k", "v1")
	a.rollOut(t, "k", "v2", "1h")
	p := open(t, a.url()+"ui/#/rollouts")
	p.click("k")
	p.sees("Watching wave 1")

	p.holdBack("rollouts/resume")
	p.do(`new MutationObserver((_, self) => {
		const resume = ` + control("Resume") + `;
		if (!resume) return;
		self.disconnect();
		resume.click();
		window.clicked = true;
	}).observe(document.body, {attributes: true, subtree: true})`)
	p.press("Pause")
	p.until("window.clicked")
	if p.holds("window.release") {
		t.Fatal("the second click has asked to resume")
	}
	p.hasFocus("Resume")

	p.press("Resume")
	p.until("window.release")
	p.do("release()")
	p.sees("v1 → v2 running")
	p.hasFocus("Pause")
}

// press is click for a user of the keyboard.
func (p *tab) press(text string) {
	p.t.Helper()
	p.until("(n => n && !n.matches(':disabled, [aria-disabled=true]') && (n.focus(), true))(" + control(text) + ")")
	p.run(chromedp.KeyEvent(kb.Enter))
}

func (p *tab) hasFocus(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf("document.activeElement.textContent === %q && document.activeElement.checkVisibility()", text))
}

func TestFocusStays(t *testing.T) {
	agents := start(t, []string{"a", "b", "c"})
	p := open(t, agents[0].url()+"ui/#/entries/k")
	p.fill("#value", "new")
	p.press("Save")
	p.sees("All 3 members have this version")
	p.hasFocus("Save")

	p.visit("#/members")
	p.press("3 alive")
	p.sees("3 of 3 members")
	p.hasFocus("3 alive")

	p.do(control("Members") + ".focus()")
	agents[2].stop()
	p.hasFocus("Members1") // with the badge of the failed member
}

func TestLongNamesOnAPhone(t *testing.T) {
	name, prefix := strings.Repeat("member", 10), strings.Repeat("prefix/", 10)
	agents := start(t, []string{name + "1", name + "2"}, "-tag=svc:web=80")
	agents[0].put(t, "kv/"+prefix+"one", "1")
	agents[0].put(t, "kv/"+prefix+"two", "2")
	p := open(t, agents[0].url(), chromedp.EmulateViewport(375, 740, chromedp.EmulateMobile))
	for view, text := range map[string]string{
		"": "joined", "members": "2 members", "members/" + name + "2": "As observed by", "services/web": "No health check",
		"entries": "2 entries", "entries/" + prefix + "one": "(present value)",
	} {
		p.visit("#/" + view)
		p.sees(text)
		if width := eval[int](p, "document.documentElement.scrollWidth"); width > 375 {
			t.Errorf("view %q is %d pixels wide, want 375 at most", view, width)
		}
		if p.holds(`[...document.querySelectorAll('.row .name')].some(n => n.scrollWidth > n.clientWidth)`) {
			t.Errorf("view %q cuts off the end of a name", view)
		}
	}
}
