//go:build long

package journeys

import (
	"fmt"
	"testing"
	"time"
)

// baselineTime is the time before a deploy whose requests show whether the service is healthy:
// 15 s, whose counts can be 2 s old. If an earlier deploy has ended in that time, the agent instead
// counts for 4 s, and this load is then too small to tell one sick host from a sick service.
const baselineTime = 17 * time.Second

func TestSickHosts(t *testing.T) {
	runJourney(t, apps([]appCase{
		{"stuck host", "prices", []string{web1, web2}, (*app).stuckHost},
		{"fix that is worse", "basket", []string{web1, web2}, (*app).worseFix},
	}))
}

// failingService is webService with one release that fails a percentage of its pages.
func failingService(release string, percent int) string {
	return webService + fmt.Sprintf(`
    command: [sh, -c, "[ $$VERSION != %s ] || echo %d >/errors; exec serve"]`, release, percent)
}

// failPages makes the present containers of hosts fail a percentage of their pages.
func (a *app) failPages(percent int, hosts ...string) {
	a.Helper()
	for _, host := range hosts {
		a.on(host, fmt.Sprintf("docker exec {name}-web-1 sh -c 'echo %d >/errors'", percent))
	}
}

// awaitSickBaseline waits until all requests that a deploy would count are from after failPages.
func (a *app) awaitSickBaseline() {
	a.Helper()
	list := a.load.until(time.Now().Add(baselineTime))
	if len(list.where(request.failed)) == 0 {
		a.Fatalf("none of these has failed: %s", list)
	}
}

// stuckHost has a host that any new container cures. There, the bad release looks like a repair.
// It goes first, because a drain of the other would leave no host that works.
func (a *app) stuckHost() {
	a.setUp(failingService("v2", 30))
	a.skipSmokeTest()
	a.balance("")
	for _, stuck := range []struct {
		host    string
		percent int
	}{{web1, 100}, {web2, 50}} {
		a.failPages(stuck.percent, stuck.host)
		a.awaitSickBaseline()
		a.deploy(1, "v2", "wave 1: "+stuck.host, "healthy at the start", "keeps v1")
		a.contains("v1", "web")
	}

	a.load.excuse("one host was stuck, and then v2 failed")
	a.runs("v1", "web")
}

// worseFix begins with so many errors that their share cannot double.
func (a *app) worseFix() {
	a.setUp(failingService("v2", 100))
	a.skipSmokeTest()
	a.balance("")
	a.failPages(58, a.hosts...)
	a.awaitSickBaseline()

	untouched := a.untouched(a.name, web2)
	a.deploy(1, "v2", "failing at the start", "keeps v1", "web-1 failed")
	untouched()

	a.failPages(0, web2)
	a.load.excuse("the step has broken both hosts")
	a.runs("v1", "web")
}
