package balancer

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// watched is a rig whose agent lb publishes the reports of a process.
type watched struct {
	*rig
	t       *testing.T
	stop    func() // the agent
	request api.BalancerRequest
	rule    bool // www has a failover rule

	mu       sync.Mutex
	problems []api.BalancerProblem
	hangs    bool
	attempts int
}

func newWatched(t *testing.T) *watched {
	w := &watched{rig: newRig(t), t: t, stop: func() {}}
	w.request = api.BalancerRequest{Name: "edge", Services: []string{"www"}, Reports: true, WithoutFailover: []string{"www"}}
	w.restartAgent()
	w.connect()
	return w
}

func (w *watched) restartAgent() {
	w.stop()
	w.detach()
	synctest.Wait()
	ctx, stop := context.WithCancel(w.t.Context())
	w.lb, w.stop = New(w.lb.cfg), stop
	w.lb.Watch(life.New(ctx))
}

func (w *watched) connect() {
	w.detach()
	agent := w.lb
	questions, detach, err := agent.Attach(w.request)
	if err != nil {
		w.t.Fatal(err)
	}
	w.detach = detach
	go func() {
		for {
			select {
			case q := <-questions:
				w.answer(agent, q)
			case <-w.t.Context().Done():
				return
			}
		}
	}()
}

func (w *watched) answer(agent *Balancers, q api.BalancerQuestion) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var report []api.BalancerProblem
	for _, p := range w.problems {
		w.attempts++
		p.Text = strings.ReplaceAll(p.Text, "PID", fmt.Sprint(w.attempts))
		report = append(report, p)
	}
	if !w.hangs {
		_ = agent.Record(api.BalancerAnswer{Name: "edge", ID: q.ID, Done: true, Problems: api.ListOf(report...)})
	}
}

func (w *watched) set(hangs bool, problems ...api.BalancerProblem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hangs, w.problems = hangs, problems
}

func (w *watched) entry() *kv.Entry {
	synctest.Wait()
	return w.lb.cfg.Store.Get(key("lb", "edge"))
}

// findings returns what the agent web reports.
func (w *watched) findings() string {
	w.web.cfg.Store.(store).Merge(time.Now(), w.entry())
	var lines []string
	for _, f := range w.web.Examine(w.t.Context(), func(string) bool { return w.rule }, true) {
		lines = append(lines, fmt.Sprintf("%s %s -> %s", f.Level, f.Text, f.Remedy))
	}
	return strings.Join(lines, "\n")
}

// failedSince is an assessor for which the member lb has its status since a time.
type failedSince time.Time

func (f failedSince) Assess([]*view.Member) (a view.Assessment) {
	a.Confidence.Synced, a.Marks = true, view.Marks{}.With(map[string]view.Mark{"lb": {Since: time.Time(f)}})
	return a
}

func TestProblemsOnAnotherMember(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	type step func(*watched)
	reports := func(level api.Level, text string) step {
		return func(w *watched) {
			w.set(false, api.BalancerProblem{Target: "nginx/main", Level: level, Text: text, Remedy: "start it"})
		}
	}
	after := func(seconds int) step { return func(*watched) { time.Sleep(time.Duration(seconds) * time.Second) } }
	repeat := func(n int, steps ...step) step {
		return func(w *watched) {
			for i := range n * len(steps) {
				steps[i%len(steps)](w)
			}
		}
	}
	becomes := func(s view.Status) step {
		return func(w *watched) {
			w.view.SetAssessor(failedSince(time.Now()))
			w.setStatus(s)
		}
	}
	var (
		down, behind       = reports(api.LevelFault, "process PID is gone"), reports(api.LevelWarn, "out of sync")
		failed, left       = becomes(view.StatusFailed), becomes(view.StatusLeft)
		repaired      step = func(w *watched) { w.set(false) }
		hangs         step = func(w *watched) { w.set(true) }
		killed        step = func(w *watched) { w.detach() }
		connects      step = (*watched).connect
		agentRestarts step = (*watched).restartAgent
		leaving       step = func(w *watched) { _ = w.lb.Leaving() }
		forget        step = func(w *watched) { _, _ = w.lb.Forget("lb") }
		rule          step = func(w *watched) { w.rule = true }
		noReports     step = func(w *watched) {
			w.request = api.BalancerRequest{Name: "edge", Services: []string{"www"}}
			w.connect()
		}
		announces = func(entries ...string) step {
			return func(w *watched) {
				w.request = api.BalancerRequest{Name: "edge", Entries: entries, Reports: true}
				w.connect()
			}
		}
	)
	const (
		fault  = `fault load balancer on lb: process \d+ is gone -> on lb, start it`
		absent = `fault load balancer on lb: gossip-lbsync is not connected .* -> on lb, start gossip-lbsync.*forget-balancer lb.*`
	)
	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"program without reports":      {[]step{noReports, rule, after(600)}, ``},
		"it replaces one with a fault": {[]step{down, after(35), noReports, after(3)}, ``},
		"it is stopped":                {[]step{noReports, killed, after(35)}, absent},
		"all is well":                  {[]step{after(600)}, ``},
		"down for a moment":            {[]step{down, after(28)}, ``},
		"down":                         {[]step{down, after(35)}, fault},
		"repaired":                     {[]step{down, after(60), repaired, after(5)}, ``},
		"repaired in vain":             {[]step{down, after(60), repaired, after(10), down, after(5)}, fault},
		"two restarts":                 {[]step{repeat(2, down, after(4), repaired, after(24)), down, after(3)}, ``},
		"flaps":                        {[]step{repeat(4, down, after(8), repaired, after(6))}, `fault .* again and again, process.*`},
		"flaps no more":                {[]step{repeat(9, down, after(8), repaired, after(6)), after(30)}, ``},
		"warning":                      {[]step{behind, after(35)}, `warn load balancer on lb: out of sync.*`},
		"waves of a rollout":           {[]step{repeat(9, behind, after(20), repaired, after(4)), behind, after(20)}, ``},
		"note":                         {[]step{reports(api.LevelOK, "on hold"), after(35)}, `ok load balancer on lb: on hold.*`},
		"control characters":           {[]step{reports(api.LevelFault, "a\x1b\n"+strings.Repeat("b", 9999)), after(35)}, `[ -~…]{100,600}`},
		"unknown level":                {[]step{reports("bad", "text"), after(35)}, ``},
		"lbsync restarts":              {[]step{killed, after(20), connects, after(20)}, ``},
		"lbsync is stopped":            {[]step{killed, after(35)}, absent},
		"lbsync is started":            {[]step{killed, after(35), connects, after(3)}, ``},
		"lbsync crashes repeatedly":    {[]step{repeat(5, killed, after(7), connects, after(3))}, `fault .* again and again, gossip-lbsync is not.*`},
		"lbsync hangs":                 {[]step{hangs, after(40)}, `fault .* does not answer its agent.*`},
		"down, lbsync restarts":        {[]step{down, after(35), killed, after(10)}, fault},
		"down, lbsync is stopped":      {[]step{down, after(35), killed, after(40)}, absent},
		"agent restarts":               {[]step{agentRestarts, after(10), connects, after(25)}, ``},
		"down, agent restarts":         {[]step{down, after(35), agentRestarts, after(3), connects, after(3)}, fault},
		"repaired by a reboot":         {[]step{down, after(35), agentRestarts, repaired, after(3), connects, after(3)}, ``},
		"boot without lbsync":          {[]step{agentRestarts, after(35)}, absent},
		"removed":                      {[]step{killed, after(35), forget, after(60)}, ``},
		"stopped for a day":            {[]step{killed, after(25 * 3600)}, absent},
		"withdrawn":                    {[]step{killed, after(35), announces(), killed}, ``},
		"withdrawn, agent restarts":    {[]step{announces(), killed, agentRestarts, after(60)}, ``},
		"template is stopped":          {[]step{announces("app/"), killed, after(35)}, absent},
		"template expires":             {[]step{announces("app/"), killed, after(25 * 3600)}, ``},
		"host reboots":                 {[]step{failed, after(25)}, ``},
		"host is dead":                 {[]step{failed, after(30)}, `fault load balancer on lb: its member has failed -> .*forget-balancer lb.*`},
		"only the agent left":          {[]step{leaving, left, after(30)}, `fault .* has left the cluster.*`},
		"host left":                    {[]step{down, after(35), killed, leaving, left, after(60)}, ``},
		"ignores a rule":               {[]step{rule}, `warn load balancer on lb: it ignores the failover rule of www -> on lb, set failover.*`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatched(t)
				time.Sleep(time.Minute + time.Second/2)
				repeat(1, c.steps...)(w)
				if got := w.findings(); !regexp.MustCompile("^" + c.want + "$").MatchString(got) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestEntryIsWrittenOnlyWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		writes := func(what string, want int, each func(second int)) {
			t.Helper()
			got, last := 0, w.entry().Version
			for second := range 600 {
				each(second)
				if time.Sleep(time.Second); w.entry().Version != last {
					got, last = got+1, w.entry().Version
				}
			}
			if got != want {
				t.Errorf("%s: %d writes, want %d", what, got, want)
			}
		}
		rejected := api.BalancerProblem{Target: "nginx/main", Level: api.LevelFault, Text: "process PID rejects the file"}
		writes("all is well", 0, func(int) {})
		writes("a lasting fault", 1, func(int) { w.set(false, rejected) })
		writes("its repair", 1, func(int) { w.set(false) })
		writes("a fault that flaps", 1, func(second int) { w.set(false, []api.BalancerProblem{rejected}[:second/6%2]...) })
	})
}

func TestErrorsThatQuoteValues(t *testing.T) {
	for code, hidden := range map[string]bool{
		"balancer-file-rejected": true, "balancer-template-fails": true, "balancer-no-server": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatched(t)
			w.set(false, api.BalancerProblem{Target: "nginx/main", Level: api.LevelFault, Code: code, Text: "line 3: hunter2"})
			time.Sleep(time.Minute)
			if got := w.findings(); !strings.Contains(got, "hunter2") {
				t.Errorf("%s with values: got %q", code, got)
			}

			noRule := func(string) bool { return false }
			for reader, got := range map[string]string{
				"States":     fmt.Sprint(w.web.States(noRule, false)),
				"Examine":    fmt.Sprint(w.web.Examine(t.Context(), noRule, false)),
				"ProblemsOf": fmt.Sprint(w.web.ProblemsOf("www", noRule, false)),
			} {
				if strings.Contains(got, "hunter2") == hidden || (hidden && !strings.Contains(got, code)) {
					t.Errorf("%s of %s without values: got %q", reader, code, got)
				}
			}
		})
	}
}
