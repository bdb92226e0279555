package balancer

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// store is not replicated: tests copy entries.
type store struct{ *kv.Store }

func (store) Follow(string, func([]*kv.Entry, bool)) func() { return nil }
func (s store) Bury(prefix string)                          { s.Store.Bury(time.Now(), prefix) }

func (s store) WriteReserved(writes ...kv.Write) error {
	_, err := s.Store.WriteReserved(time.Now(), writes...)
	return err
}

func (s store) Receive(message []byte) {
	if e, _, err := kv.DecodeMessage(message); err == nil {
		s.Merge(time.Now(), e)
	}
}

type synced struct{ isolated bool }

func (s synced) Assess([]*view.Member) (a view.Assessment) {
	a.Confidence.Synced, a.Confidence.Isolated = true, s.isolated
	return a
}

// rig is an agent web with an instance, and an agent lb that has missed the push of that instance.
type rig struct {
	web, lb *Balancers
	view    *view.Store
	callErr error
	detach  func()
	reads   uint64 // of the counters
}

func (r *rig) setStatus(s view.Status) {
	r.view.Publish([]*view.Member{{Name: "lb", Status: s}, {Name: "web", Status: view.StatusAlive}})
}

// newRig attaches a load balancer that confirms a second after its first question.
func newRig(t *testing.T) *rig {
	time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)))
	r := &rig{view: view.NewStore("web")}
	r.view.SetAssessor(synced{})
	r.setStatus(view.StatusAlive)
	agent := func(name string) (*Balancers, store) {
		s := store{kv.New(kv.Config{Writer: name, Limit: 1 << 20, TombstoneTTL: time.Hour})}
		return New(Config{Self: name, Store: s, View: r.view, Instance: func(_, id string) *kv.Entry { return s.Get("_" + id) },
			Call: func(_ context.Context, _ string, _ uint8, body []byte, _ peer.Options) (peer.Reply, error) {
				if r.callErr != nil {
					return peer.Reply{}, r.callErr
				}
				answer, err := r.lb.Answer(name, body, 0)
				return peer.Reply{Body: answer}, err
			}}), s
	}
	var webStore, lbStore store
	r.web, webStore = agent("web")
	r.lb, lbStore = agent("lb")
	questions, detach, err := r.lb.Attach(api.BalancerRequest{Name: "edge", Services: []string{"www"}, Counts: true})
	if err != nil || webStore.WriteReserved(kv.Write{Key: "_www", Value: []byte("{}")}) != nil {
		t.Fatal(err)
	}
	r.detach = detach
	webStore.Merge(time.Now(), lbStore.Get(key("lb", "edge")))
	go func() {
		var first time.Time
		for {
			select {
			case q := <-questions:
				if q.Count {
					r.reads++
					_ = r.lb.Record(api.BalancerAnswer{Name: "edge", ID: q.ID, Done: true,
						Responses: api.ListOf(api.BalancerResponses{Node: "web", Total: 10 * r.reads, Errors: r.reads, Tracked: true, Sent: 15 * r.reads, Waiting: 1})})
					continue
				}
				if first.IsZero() {
					first = time.Now()
				}
				a := api.BalancerAnswer{Name: "edge", ID: q.ID, Done: time.Since(first) >= time.Second}
				if !a.Done {
					a.Text = "3 sessions"
				}
				_ = r.lb.Record(a)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return r
}

// leave lets the agent lb leave, and copies its entry.
func (r *rig) leave() {
	_ = r.lb.Leaving()
	r.publish()
	r.setStatus(view.StatusLeft)
}

// publish copies the entry of the agent lb.
func (r *rig) publish() {
	r.web.cfg.Store.(store).Merge(time.Now(), r.lb.cfg.Store.Get(key("lb", "edge")))
}

func TestConfirm(t *testing.T) {
	type fault func(*rig, *Change)
	var (
		killed  fault = func(r *rig, _ *Change) { r.detach() }
		failed  fault = func(r *rig, _ *Change) { r.publish(); r.setStatus(view.StatusFailed) }
		preStop fault = func(r *rig, _ *Change) { r.lb.PreStop() }
		booted  fault = func(r *rig, _ *Change) { New(r.lb.cfg).publishProblems() }
		removed fault = func(r *rig, _ *Change) { r.setStatus(view.StatusLeft) }
		silent  fault = func(r *rig, _ *Change) { r.callErr = peer.ErrNoAnswer }
		left    fault = func(r *rig, _ *Change) { r.leave() }
		pruned  fault = func(r *rig, _ *Change) { r.view.Publish([]*view.Member{{Name: "web"}}) }
		forced  fault = func(_ *rig, c *Change) { c.SkipGone = true }
		forget  fault = func(r *rig, _ *Change) { _, _ = r.web.Forget("lb") }
		serving fault = func(_ *rig, c *Change) { c.Serving = true }
		other   fault = func(_ *rig, c *Change) { c.Service = "db" }
		serf    fault = func(r *rig, _ *Change) { r.callErr = peer.ErrStock }
		cut     fault = func(r *rig, _ *Change) { r.view.SetAssessor(synced{isolated: true}) }
		returns fault = func(r *rig, _ *Change) { time.AfterFunc(10*time.Second, func() { r.setStatus(view.StatusAlive) }) }
	)
	after := func(d time.Duration) fault { return func(*rig, *Change) { time.Sleep(d) } }
	const gone, nothing = `load balancer on lb: gossip-lbsync \(edge\) has not been connected .*forget-balancer lb.*`, `^0s 0 \[\] \[\] <nil>`
	for name, c := range map[string]struct {
		faults []fault
		limit  time.Duration
		want   string // time, confirmed, warnings, unconfirmed, error
	}{
		"confirmed":           {nil, time.Minute, `^1s 1 \[\] \[\] <nil>`},
		"busy":                {nil, 400 * time.Millisecond, `^0s 0 \[\] \[\] lb: 3 sessions`},
		"another service":     {[]fault{other}, 0, nothing},
		"killed":              {[]fault{killed}, time.Minute, `^15s 0 \[\] \[` + gone + `\] <nil>`},
		"killed, short limit": {[]fault{killed}, 5 * time.Second, `^5s 0 \[\] \[` + gone + `\] <nil>`},
		"gone for long":       {[]fault{killed, after(time.Hour)}, time.Minute, `^0s 0 \[\] \[` + gone + `\] <nil>`},
		"gone for a day":      {[]fault{killed, after(forgetTime)}, time.Minute, `^0s 0 \[\] \[` + gone + `\] <nil>`},
		"killed, forced":      {[]fault{killed, forced}, time.Minute, `^0s 0 \[` + gone + `\] \[\] <nil>`},
		"killed, serving":     {[]fault{killed, serving}, time.Minute, `^0s 0 \[` + gone + `\] \[\] <nil>`},
		"killed, forgotten":   {[]fault{killed, forget}, time.Minute, nothing},
		"silent agent":        {[]fault{silent}, time.Minute, `^15s 0 \[\] \[.*cannot ask its agent.*\] <nil>`},
		"silent, forced":      {[]fault{silent, forced}, time.Minute, `^15s 0 \[.*cannot ask its agent.*\] \[\] <nil>`},
		"isolated, forced":    {[]fault{cut, failed, silent, forced}, time.Minute, `^0s 0 \[.*no answer.*\] \[\] <nil>`},
		"rolled back to Serf": {[]fault{serf}, time.Minute, `^0s 0 \[\] \[.*earlier release.*\] <nil>`},
		"failed member":       {[]fault{failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"host is off":         {[]fault{preStop, killed, failed}, time.Minute, nothing},
		"killed, then off":    {[]fault{killed, preStop, failed}, time.Minute, nothing},
		"host begins to stop": {[]fault{preStop}, time.Minute, `^1s 1 \[\] \[\] <nil>`},
		"both are stopped":    {[]fault{killed, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"outlives the host":   {[]fault{preStop, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"fails after a boot":  {[]fault{preStop, killed, booted, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"agent restarts":      {[]fault{left, returns}, time.Minute, `^11s 1 \[\] \[\] <nil>`},
		"force-leave":         {[]fault{removed}, time.Minute, nothing},
		"only the agent left": {[]fault{left}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left, not listed":    {[]fault{left, pruned}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left a day ago":      {[]fault{left, after(forgetTime + time.Second)}, time.Minute, nothing},
		"removed in order":    {[]fault{killed, left}, time.Minute, nothing},
		"stopped in a leave":  {[]fault{left, killed, left}, time.Minute, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, change := newRig(t), Change{Service: "www", Instances: []string{"www"}, Waiting: func(string) {}}
				for _, fault := range c.faults {
					fault(r, &change)
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				start := time.Now()
				result, err := r.web.Confirm(ctx, change)
				got := fmt.Sprint(time.Since(start).Truncate(time.Second), result.Confirmed, result.Warnings, result.Unconfirmed, err)
				if !regexp.MustCompile(c.want).MatchString(got) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestLimitsOfAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		attach := func(name string) bool {
			_, _, err := r.lb.Attach(api.BalancerRequest{Name: name})
			return err == nil
		}
		if attach("edge") || attach("") || attach("a\nb") {
			t.Error("a name in use or an invalid one was accepted")
		}
		n := 1
		for n <= maxBalancers && attach(fmt.Sprint(n)) {
			n++
		}
		if r.detach(); n != maxBalancers || !attach("edge") {
			t.Errorf("%d were accepted, or a known one cannot return", n)
		}
	})
}

func TestResponses(t *testing.T) {
	const counted, on = "[{lb/edge web 20 2 true 30 1}] ", "load balancer on lb: "
	attach := func(counts bool) func(*rig) {
		return func(r *rig) {
			_, _, _ = r.lb.Attach(api.BalancerRequest{Name: "other", Services: []string{"www"}, Counts: counts})
		}
	}
	for name, c := range map[string]struct {
		fault func(*rig)
		want  string
	}{
		"read again":       {func(*rig) {}, counted},
		"one is silent":    {attach(true), counted + on + notAnswered},
		"one cannot count": {attach(false), counted + on + cannotCount},
		"killed":           {func(r *rig) { r.detach() }, "[] " + on + "gossip-lbsync is not connected to its agent"},
		"failed member":    {func(r *rig) { r.setStatus(view.StatusFailed) }, "[] " + on + "its member has failed"},
		"silent agent":     {func(r *rig) { r.callErr = peer.ErrNoAnswer }, "[] " + on + "cannot ask its agent: " + peer.ErrNoAnswer.Error()},
		"removed":          {func(r *rig) { r.setStatus(view.StatusLeft) }, "[] "},
		"earlier release": {func(r *rig) { _ = r.web.write(key("lb", "edge"), announcement{Services: []string{"www"}}) },
			"[] " + on + "its agent or " + cannotCount},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.web.Responses(t.Context(), "lb", "www")
				c.fault(r)
				start := time.Now()
				list, problem := r.web.Responses(t.Context(), "lb", "www")
				if got := fmt.Sprint(list, " ", problem); got != c.want || time.Since(start) > lateCountTime {
					t.Errorf("got %q after %v, want %q", got, time.Since(start), c.want)
				}
			})
		})
	}
}

func TestFailoversOfOtherSitesAreWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		expect := func(when, service string, want int) {
			t.Helper()
			if got := r.web.FailoverWarnings(service); len(got) != want {
				t.Errorf("%s: %q", when, got)
			}
		}
		report := func(d time.Duration, services ...string) {
			for range d / time.Second {
				r.web.RecordFailovers("eu", services)
				time.Sleep(time.Second)
			}
		}
		r.web.RecordFailovers("not a site", []string{"www"})
		report(time.Second, "db", "\n")
		expect("another service", "www", 0)
		report(2*failoverLife, "www")
		r.web.RecordFailovers("eu", nil) // from a gateway that lags
		expect("during a long failover", "WWW", 1)
		report(failoverTail + time.Second)
		expect("after the return", "www", 0)

		for i := range api.MaxReportedFailovers + 1 {
			r.web.RecordFailovers("eu", []string{fmt.Sprint("s", i)})
		}
		expect("too many services", "www", 1)
		time.Sleep(failoverLife + time.Second)
		expect("without a link", "www", 0)
	})
}
