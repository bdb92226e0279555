package browser

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

const checkedWeb = `{"Name": "web", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}`

func (p *tab) sendEvent(name string) {
	p.t.Helper()
	p.do(`window.confirm = () => true`)
	p.fill("#event", name)
	p.click("Send")
}

// The handler ends after the default wait of the agent.
func TestSlowHandler(t *testing.T) {
	a := start(t, []string{"a"}, "-event-handler=user:slow=sleep 14; printf 'too %s' late; exit 3")[0]
	p := open(t, a.url()+"ui/#/events")
	p.sees("Live")
	p.sendEvent("slow")
	p.sees("Handlers still run on 1 member")
	p.sees("1 member did not handle the event", "exit status 3", "too late", "The results are from")
}

func TestRefusedEventListsNoMembers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	run(t, "token", "new", "oncall", "-level=read", "-tokens-file="+file)
	p := open(t, start(t, []string{"a"}, "-tokens-file="+file, "-default-level=read")[0].url()+"ui/#/events")
	p.sees("may not send events")
	// The level of a session can fall between the click and the request.
	p.do(`window.confirm = () => true; document.querySelector('#event').value = 'deploy';
		document.querySelector('form').dispatchEvent(new Event('submit', {cancelable: true}))`)
	p.sees("Permission denied")
	if p.holds(`document.body.innerText.includes('pending')`) {
		t.Error("members wait for an event that was refused")
	}
}

func TestServiceShowsThePresentOutput(t *testing.T) {
	agents := start(t, []string{"a", "b"})
	agents[1].put(t, "agent/service/register", checkedWeb)
	p := open(t, agents[0].url()+"ui/#/services/web")
	agents[1].put(t, "agent/check/update/service:web", `{"Status": "critical", "Output": "no database"}`)
	p.sees("no database")
	agents[1].put(t, "agent/check/update/service:web", `{"Status": "critical", "Output": "disk full"}`)
	p.sees("disk full")
	p.lacks("no database")
}

func TestOrderOfChanges(t *testing.T) {
	a := start(t, []string{"a"})[0]
	a.put(t, "agent/service/register", checkedWeb)
	p := open(t, a.url())
	p.sees("1 serving")
	newest := func(status string) {
		t.Helper()
		p.until(fmt.Sprintf(`[...document.querySelectorAll('li.change')].map(n => n.textContent)
			.find(text => text.includes('web is'))?.includes('web is %s on a')`, status))
	}
	for _, status := range []string{"critical", "passing", "critical"} {
		a.put(t, "agent/check/update/service:web", fmt.Sprintf(`{"Status": %q}`, status))
		newest(status)
	}

	// A tab keeps what it has seen while it is hidden, and lists nothing twice.
	const failures = `[...document.querySelectorAll('li.change')].filter(n => n.textContent.includes('is critical')).length`
	p.do(hiddenTab(true))
	p.sees("Paused")
	p.do(hiddenTab(false))
	p.sees("Live")
	p.until(failures + " === 2")

	p.run(chromedp.Reload())
	newest("critical")
	p.sees("Members: the last hour", "Instances: since", "earlier changes may be missing")
}

func TestInstanceIsDownSinceItsMemberFailed(t *testing.T) {
	agents := start(t, []string{"a", "b", "c"})
	for _, a := range agents {
		a.put(t, "agent/service/register", checkedWeb)
	}
	p := open(t, agents[0].url()+"ui/#/services/web")
	p.sees("3 of 3 instances")
	killed := time.Now()
	agents[2].stop()
	sinceFailure := fmt.Sprintf(`[...document.querySelectorAll('li.instance')].some(n =>
		n.textContent.startsWith('down') && Date.parse(n.querySelector('time')?.dateTime) >= %d)`, killed.UnixMilli())
	p.until(sinceFailure)
	p.visit("#/members/c")
	p.sees("Services and checks")
	p.until(sinceFailure)
}

func TestReplicationFollowsTheMembers(t *testing.T) {
	agents := start(t, []string{"a", "b", "c"})
	agents[0].put(t, "kv/k", "1")
	p := open(t, agents[0].url()+"ui/#/entries/k")
	p.sees("All 3 members have this version")
	agents[2].stop()
	p.sees("All 2 members have this version", "1 failed member is not compared")
}

// A request that hangs ends with an error. Until then, the page says how old the last answer is.
func TestOldAnswerShowsItsTime(t *testing.T) {
	p := open(t, start(t, []string{"a"})[0].url())
	p.sees("This agent is the only member")
	p.lacks("Asking the members")
	p.do(`{
		const original = window.fetch;
		window.fetch = (url, options) => !url.includes('gossip/attention') ? original(url, options)
			: new Promise((_, reject) => options.signal?.addEventListener('abort', reject));
	}`)
	p.sees("Some details were read at")
	p.sees("Unknown: The agent does not answer")
}
