package promises

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// badDay is one command for hosts that run v2 and are sick already. An undo installs v1, and a deploy v3.
type badDay struct {
	hosts             string  // the ailment of each host, or a dot
	stable, candidate string  // the ailments of the releases
	command           string  // deploy, undo, forced undo, restart or repair
	rate              float64 // requests a second for each host
	lateCounts        time.Duration

	// These times count from the start of the command.
	outageAt, outage time.Duration // when the database fails by itself, and for how long
	secondAt         time.Duration // when a second job starts
	second           string        // what it deploys: nothing, v3, or v4, which has no ailment
}

func generateBadDay(seed uint64) badDay {
	random := rand.New(rand.NewPCG(seed, 0))
	one := func(values ...string) string { return values[random.IntN(len(values))] }
	day := badDay{
		stable: one("", "", "", "p", "p", "w", "c", "pw"), candidate: one("", "", "", "p", "p", "w", "c"),
		command: one("deploy", "deploy", "deploy", "deploy", "undo", "undo", "restart", "repair"), rate: []float64{0.5, 3, 50}[random.IntN(3)],
	}
	for range 1 + random.IntN(6) {
		day.hosts += one(".", ".", ".", ".", ".", ".", failsCheck, failsPages, failsWorker, fullDisk)
	}
	return day
}

// dayResult is the end of a command.
type dayResult struct {
	client.DeployResult
	err     error
	ended   time.Time
	running []string // the release of each host at that time
}

func (a *application) command(t *testing.T, command, release string) dayResult {
	req := client.DeployRequest{Service: "web", Undo: strings.HasSuffix(command, "undo")}
	req.Options = api.RolloutOptions{Timeout: api.Duration(30 * time.Second), Force: strings.HasPrefix(command, "forced"), Restart: command == "restart"}
	if command == "repair" {
		req.Release = "v2"
	} else if strings.HasSuffix(command, "deploy") {
		req.Release = release
	}
	result, err := client.Deploy(t.Context(), a.rpc, req)

	a.mu.Lock()
	defer a.mu.Unlock()
	return dayResult{result, err, time.Now(), a.running()}
}

// running returns the release of each host. The caller holds mu.
func (a *application) running() (releases []string) {
	for _, h := range a.hosts {
		releases = append(releases, h.order["release"])
	}
	return releases
}

// runJobs runs the command of a day beside its outage and its second job, until both jobs have ended.
func (day badDay) runJobs(t *testing.T, a *application) *dayVerdict {
	v := &dayVerdict{badDay: day, app: a, before: a.serving()}
	a.mu.Lock()
	a.databaseAway = span[time.Time]{after(day.outageAt), after(day.outageAt + day.outage)}
	a.mu.Unlock()

	var second sync.WaitGroup
	if day.second != "" {
		second.Go(func() {
			time.Sleep(day.secondAt)
			v.secondJob = a.command(t, "deploy", day.second)
		})
	}
	v.firstJob = a.command(t, day.command, "v3")
	second.Wait()

	time.Sleep(time.Second) // for the end of the last drain to reach the load balancer
	v.after = a.serving()
	return v
}

// live runs the command of a day, checks the promise, and calls then.
func (day badDay) live(t *testing.T, then func(*testing.T, *application, dayResult)) {
	synctest.Test(t, func(t *testing.T) {
		a := new(application)
		defer a.start(t.Context(), day)()
		cl := must(client.Dial(t.Context(), a.rpc))
		defer cl.Close()
		must(cl.KVWrite(t.Context(), api.KVWrite{Key: api.DeployKey("web"), Value: []byte("v1")}))
		time.Sleep(10 * time.Second)
		if r := a.command(t, "deploy", "v2"); r.err != nil {
			t.Fatal(r.err)
		}
		a.mu.Lock()
		a.ailments = map[string]string{"v1": day.candidate, "v2": day.stable, "v3": day.candidate}
		for i, h := range a.hosts {
			h.ailment, h.installs = day.hosts[i:i+1], nil
		}
		a.mu.Unlock()
		time.Sleep(30 * time.Second)

		v := day.runJobs(t, a)
		for _, broken := range v.check() {
			t.Errorf("%s\nday: %+v\ninstalls: %s\nfirst job: %v\nsecond job: %v",
				broken, day, a.installs(), v.firstJob.err, v.secondJob.err)
		}
		then(t, a, v.firstJob)
	})
}

// serving returns the hosts that get requests, and answer them unless the database is away.
func (a *application) serving() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, h := range a.hosts {
		if a.inTraffic(h) && works(a.ailmentsOf(h)) && !a.exhausted() {
			names = append(names, h.name)
		}
	}
	return names
}

func (a *application) installs() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []string
	for _, h := range a.hosts {
		var releases []string
		for _, i := range h.installs {
			releases = append(releases, i.release)
		}
		list = append(list, cmp.Or(strings.Join(releases, ","), "-"))
	}
	return strings.Join(list, " ")
}

func TestNoCommandMakesABadDayWorse(t *testing.T) {
	for _, seed := range fixedSeeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { generateBadDay(seed).live(t, func(*testing.T, *application, dayResult) {}) })
	}
}

func TestBadDays(t *testing.T) {
	const crashing = `is the release of web, but is not ready on web0, web1, web2 \(differs: the container of worker keeps crashing`
	for name, c := range map[string]struct {
		badDay
		installs, result string
	}{
		"fix while workers crash":    {badDay{hosts: "...", stable: "pw", candidate: "w"}, "v3 v3 v3", crashing},
		"undo while workers crash":   {badDay{hosts: "...", stable: "pw", candidate: "w", command: "undo"}, "v1 v1 v1", crashing},
		"one worker crashed before":  {badDay{hosts: "w...", candidate: "w"}, "v3,v2 v3,v2 - -", "web1 failed: the container of worker"},
		"new workers crash":          {badDay{hosts: "...", candidate: "w", command: "forced deploy"}, "v3,v2 - -", "web0 failed.*if worker also crashes"},
		"also after the rollback":    {badDay{hosts: "w..", candidate: "w", command: "forced deploy"}, "v3 v3 v3", crashing},
		"also in a forced undo":      {badDay{hosts: "...", candidate: "w", command: "forced undo"}, "v1 v1 v1", crashing + ".*-force has accepted"},
		"undo to a locked password":  {badDay{hosts: "...", candidate: "p", command: "undo"}, "v1,v2 - -", "keeps v2 .*-force.*web0 failed"},
		"the same on the only host":  {badDay{hosts: ".", candidate: "p", command: "undo"}, "v1,v2", "keeps v2"},
		"the same with force":        {badDay{hosts: "..", candidate: "p", command: "forced undo"}, "v1 v1", "^<nil>"},
		"undo after critical checks": {badDay{hosts: "..", stable: "c", candidate: "p", command: "undo"}, "v1 v1", "^<nil>"},
		"quiet site":                 {badDay{hosts: "..", candidate: "p", rate: 0.25}, "v3,v2 -", "web0 failed"},
		"the other host was broken":  {badDay{hosts: ".p", candidate: "p"}, "v3,v2 v3,v2", "web0 failed"},
		"one of three was broken":    {badDay{hosts: ".p.", candidate: "p"}, "v3,v2 - -", "web0 failed"},
		"all requests still fail":    {badDay{hosts: "..", stable: "p", candidate: "p"}, "v3 v3", `^v3 is the release of web, but requests still fail.*\(100.0%\), but the others had 100.0%`},
		"late counters":              {badDay{hosts: "..", candidate: "p", lateCounts: 7 * time.Second}, "v3,v2 -", "web0 failed"},
	} {
		t.Run(name, func(t *testing.T) {
			c.command, c.rate = cmp.Or(c.command, "deploy"), cmp.Or(c.rate, 10)
			c.live(t, func(t *testing.T, a *application, r dayResult) {
				if got := fmt.Sprint(r.err, r.Rollout.Warnings); a.installs() != c.installs || !regexp.MustCompile(c.result).MatchString(got) {
					t.Errorf("got %q and %q, want %q and %q", a.installs(), got, c.installs, c.result)
				}
			})
		})
	}
}

func (a *application) cure(host int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hosts[host].ailment = ""
}

func TestFixOutlastsAFailure(t *testing.T) {
	badDay{hosts: "..f", stable: "p", command: "deploy", rate: 3}.live(t, func(t *testing.T, a *application, r dayResult) {
		if r.Rollout.State != api.RolloutPaused || !slices.Contains(r.Rollout.Repaired, "web0") {
			t.Errorf("got %+v", r.Rollout)
		}
		if r = a.command(t, "deploy", "v4"); !strings.Contains(fmt.Sprint(r.err), "use -force") || a.installs() != "v3 v3 -" {
			t.Errorf("a newer deploy: %v; the hosts installed %q", r.err, a.installs())
		}
		a.cure(2)
		if r = a.command(t, "forced deploy", "v4"); r.err != nil {
			t.Error(r.err)
		}
	})
}

func TestHostThatMissedAnUndoIsDrainedLater(t *testing.T) {
	badDay{hosts: "..f", command: "undo", rate: 3}.live(t, func(t *testing.T, a *application, _ dayResult) {
		time.Sleep(20 * time.Second)
		a.cure(2)
		time.Sleep(time.Minute)
		if a.installs() != "v1 v1 v1" || len(a.serving()) != 3 || len(a.undrained) > 0 {
			t.Errorf("the hosts installed %q, %v without a drain; %v serve", a.installs(), a.undrained, a.serving())
		}
	})
}

// The errors of the first attempt are still in the recent counts of the only host.
func TestRepeatedBadDeployIsNotExcused(t *testing.T) {
	badDay{hosts: ".", candidate: "p", command: "deploy", rate: 0.5}.live(t, func(t *testing.T, a *application, _ dayResult) {
		if r := a.command(t, "deploy", "v3"); r.err == nil {
			t.Errorf("got %+v", r.Rollout)
		}
	})
}
