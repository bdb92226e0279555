package browser

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// rollOut starts a rollout to the members with the tag role=web.
func (a agent) rollOut(t *testing.T, key, value, watch string, args ...string) {
	t.Helper()
	run(t, append([]string{
		"rollout", "start", key, value, "-rpc-addr=" + a.host + ":7373", "-tag=role=web", "-waves=1,100%", "-drain=0s", "-detach", "-watch=" + watch,
	}, args...)...)
}

func (p *tab) lacksButtons(texts ...string) {
	p.t.Helper()
	p.until(`![...document.querySelectorAll('button')].some(b => b.checkVisibility() && /^(` + strings.Join(texts, "|") + `)$/.test(b.textContent))`)
}

func TestRollouts(t *testing.T) {
	const key, stable = "app/<b>conf", "port 80\nworkers 4\nlog info\n"
	agents := start(t, []string{"web-1", "web-2", malicious}, "-tag=role=web", "-event-handler=entry:app/=! grep broken")
	agents[0].put(t, "kv/app/%3Cb%3Econf", stable)
	p := open(t, agents[1].url()+"ui/#/rollouts")
	p.sees("No deploys")

	agents[0].rollOut(t, key, strings.Replace(stable, "4", "<i>broken</i>", 1), "0s")
	p.sees(key + " rolled-back (27 bytes) → (39 bytes) ended in wave 1 of 2")
	p.click(key)
	p.sees("Wave 1", "returned "+malicious, "Wave 2", "skipped web-1", "-workers 4 +workers <i>broken</i>", malicious+" failed: handler")
	p.lacksButtons("Pause", "Resume", "Abort")
	p.shot("rollout-rolled-back")

	p.click("Deploys")
	agents[0].rollOut(t, key, strings.Replace(stable, "4", "8", 1), "1h")
	p.sees(key+" running (27 bytes) → (27 bytes) wave 1 of 2, 1 of 3 updated", "Watching wave 1") // the last revision
	p.shot("rollouts")
	p.click(key)
	p.sees("updated "+malicious, "waiting web-1", "+workers 8", "Watching wave 1")
	p.until(`!document.querySelector('main :is(b, i, img, script)')`)
	p.shot("rollout-running")

	// Without a change, the page sends no request. It updates itself every five seconds.
	p.do(`{performance.clearResourceTimings(); setTimeout(() => { window.waited = true; }, 5500)}`)
	p.until(`window.waited`)
	if n := eval[int](p, `performance.getEntriesByType('resource').length`); n > 0 {
		t.Errorf("got %d requests without a change, want none", n)
	}

	p.click("Pause")
	p.sees(key+" paused", "paused on web-2")
	p.visit("#/")
	p.sees("warn The rollout of " + key + " is paused")
	p.click("The rollout of " + key + " is paused")
	p.click("Resume")
	p.sees(key + " running")

	p.do(`window.confirm = text => { window.asked = text; return false; }`)
	p.click("Abort")
	p.until(`window.asked?.includes('Abort the rollout of ` + key + `')`)
	p.click("Pause") // which an aborted rollout would refuse
	p.sees(key + " paused")
	p.do(`window.confirm = () => true`)
	p.click("Abort")
	p.sees(key+" rolled-back", "aborted on web-2", "returned "+malicious)

	p.run(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	if width := eval[int](p, "document.documentElement.scrollWidth"); width > 360 {
		t.Errorf("a rollout is %d pixels wide, want 360 at most", width)
	}
	p.shot("phone-rollout")
	p.visit("#/rollouts/unknown")
	p.sees("This agent has no rollout with this ID")
}

func TestRolloutNeedsTheLevelWrite(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "deploy", "-level=write", "-tokens-file="+file)
	agents := start(t, []string{"a"}, "-tag=role=web", "-tokens-file="+file, "-default-level=read")
	agents[0].rollOut(t, "release", "v1", "1h", "-force", "-rpc-auth="+token)
	p := open(t, agents[0].url()+"ui/#/rollouts")
	p.click("release")
	p.sees("The key did not exist before", "(no value) → v1", "by deploy on a", "Watching wave 1", "This session may not change rollouts")
	p.lacksButtons("Pause", "Resume", "Abort", "Promote now")
	p.click("Sign in")
	p.sees("Use a token that allows more")
	p.fill("#token", token+kb.Enter)
	p.click("Pause")
	p.sees("paused on a")
}

func TestPlanBeforeTheStart(t *testing.T) {
	agents := start(t, []string{"web-1", "db-1"}, "-event-handler=entry:app/=cat")
	run(t, "tags", "-set=role=web", "-rpc-addr="+agents[0].host+":7373")
	agents[0].put(t, "kv/app/conf", "old")
	p := open(t, agents[0].url()+"ui/#/entries/app%2Fconf")
	p.sees("All 2 members have this version")
	p.fill("#value", "new é")
	p.fill("#tag", "role=web")
	p.lacksButtons("Start the rollout")
	p.click("Show the plan")
	const warning = "Warning: members that are not selected have a handler"
	p.sees(warning, "db-1", "Wave 1: web-1", "Start the rollout")
	p.shot("plan")
	if list := run(t, "rollout", "ls", "-format=json", "-rpc-addr="+agents[0].host+":7373"); strings.Contains(list, "app/conf") {
		t.Errorf("the plan has started a rollout: %s", list)
	}
	p.fill("#value", "newer é")
	p.lacksButtons("Start the rollout") // the plan was for another value
	p.click("Show the plan")
	p.click("Start the rollout")
	p.sees("Coordinated by web-1", warning, "old → newer é")
}

func TestEntryShowsItsRollout(t *testing.T) {
	agents := start(t, []string{"web-1", "web-2"}, "-tag=role=web", "-event-handler=entry:app/=cat")
	agents[0].put(t, "kv/app/conf", "v1")
	p := open(t, agents[0].url()+"ui/#/entries/app%2Fconf")
	p.sees("All 2 members have this version")
	agents[0].rollOut(t, "app/conf", "v2", "1h")
	p.sees("is running: wave 1 of 2", "1 of 2 members have its candidate", "candidate web-1")
	p.until(`!document.body.innerText.includes('have this version')`)

	p.click("Protect")
	p.sees("This key is protected")
	p.fill("#value", "v3")
	p.do(`window.confirm = text => { window.asked = text; return true; }`)
	p.click("Save")
	p.sees("gossip rollout start app/conf VALUE")
	p.until(`!window.asked`)
	p.shot("entry-protected")
	p.click("Entries")
	p.sees("protected, rollout running")
	p.click("app/conf")
	p.click("Remove the protection")
	p.lacksButtons("Remove the protection")

	p.fill("#value", "v3")
	p.do(`window.confirm = text => { window.asked = text; return false; }`)
	p.click("Save")
	p.until(`window.asked?.includes('This ends the running rollout')`)
	if value := run(t, "kv", "get", "app/conf", "-rpc-addr="+agents[1].host+":7373"); value != "v1" {
		t.Errorf("after no to the question: got %q, want v1", value)
	}
	p.do(`window.confirm = () => true`)
	p.click("Save")
	p.sees("This change has ended the rollout", "All 2 members have this version")
	p.fill("#value", "v4")
	p.click("Save")
	p.sees("Warning: all members get this change at once")
}

func TestApproveAndUndo(t *testing.T) {
	agents := start(t, []string{"web-1", "web-2"}, "-tag=role=web", "-event-handler=entry:app/=cat")
	agents[0].put(t, "kv/app/conf", "v1")
	p := open(t, agents[0].url()+"ui/#/entries/app%2Fconf")
	p.sees("All 2 members have this version")
	p.fill("#value", "v2")
	p.fill("#tag", "role=web")
	p.do(`document.querySelector('details').open = true`)
	p.fill("#max-errors", "5%")
	p.click("Show the plan")
	p.sees("max-errors requires the name of the service")
	p.shot("plan-options")

	agents[0].rollOut(t, "app/conf", "v2", "0s", "-pause-after=1")
	p.until(`document.querySelector('.reason a')?.click() ?? location.hash.includes('rollouts')`)
	p.sees("Approval after wave 1", "continues when you approve it")
	p.lacksButtons("Resume", "Undo")
	p.shot("rollout-approval")
	p.click("Approve")
	p.sees("app/conf v1 → v2 promoted")
	p.do(`window.confirm = () => true`)
	p.click("Undo")
	p.sees("v2 → v1 promoted", "It undoes rollout") // without an approval

	agents[0].rollOut(t, "app/new", "v1", "1h")
	p.click("Deploys")
	p.click("app/new")
	p.sees("The key did not exist before")
	p.do(`window.confirm = text => { window.asked = text; return true; }`)
	p.click("Abort")
	p.until(`window.asked?.includes('no stable value')`)
	p.sees("app/new (no value) → v1 rolled-back", "members may still run the candidate")
}
