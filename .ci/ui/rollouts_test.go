package ui

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// run runs the gossip program, and returns its output.
func run(t testing.TB, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(os.Getenv("GOSSIP_BIN"), "gossip"), args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("gossip %q: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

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
	p.sees("No rollouts")

	agents[0].rollOut(t, key, strings.Replace(stable, "4", "<i>broken</i>", 1), "0s")
	p.sees(key + " rolled-back ended in wave 1 of 2")
	p.click(key)
	p.sees("Wave 1", "returned "+malicious, "Wave 2", "skipped web-1", "-workers 4 +workers <i>broken</i>", malicious+" failed: handler")
	p.lacksButtons("Pause", "Resume", "Abort")
	p.shot("rollout-rolled-back")

	p.click("Rollouts")
	agents[0].rollOut(t, key, strings.Replace(stable, "4", "8", 1), "1h")
	p.sees(key+" running wave 1 of 2, 1 of 3 updated", "watching wave 1") // the last revision
	p.shot("rollouts")
	p.click(key)
	p.sees("updated "+malicious, "waiting web-1", "+workers 8", "watching wave 1")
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
	p.sees("paused Rollout of " + key)
	p.click("Rollout of " + key)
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
	agents[0].rollOut(t, "release", "v1", "1h", "-rpc-auth="+token)
	p := open(t, agents[0].url()+"ui/#/rollouts")
	p.click("release")
	p.sees("The key did not exist before", "+v1", "This session may not pause, resume or abort rollouts")
	p.lacksButtons("Pause", "Resume", "Abort")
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
	p.sees("Driver", warning, "+newer é")
}
