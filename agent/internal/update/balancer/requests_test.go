package balancer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// attach adds a load balancer for www to the agent lb.
func (r *rig) attach(t *testing.T, name string, answer func() api.BalancerAnswer) {
	questions, _, err := r.lb.Attach(api.BalancerRequest{Name: name, Services: []string{"www"}, Counts: true, Rates: true})
	if err != nil {
		t.Fatal(err)
	}
	r.web.cfg.Store.(store).Merge(time.Now(), r.lb.cfg.Store.Get(key("lb", name)))
	go func() {
		for {
			select {
			case q := <-questions:
				a := answer()
				a.Name, a.ID = name, q.ID
				_ = r.lb.Record(a)
			case <-t.Context().Done():
				return
			}
		}
	}()
}

func TestRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		expect := func(service, want string) {
			t.Helper()
			start := time.Now()
			if got := fmt.Sprint(r.web.Requests(t.Context(), service)); !strings.HasPrefix(got, want) || time.Since(start) > 2*minPause {
				t.Errorf("got %q after %v, want %q", got, time.Since(start), want)
			}
		}
		counts := func(name string, rates ...api.InstanceRequests) {
			r.attach(t, name, func() api.BalancerAnswer { return api.BalancerAnswer{Done: true, Rates: api.ListOf(rates...)} })
		}
		expect("db", "{false [] no load balancer uses db [] []}")
		expect("", "{false []")
		expect("www", "{true [] load balancer on lb: its program does not count requests")
		counts("second", api.InstanceRequests{Node: "b", ID: "www"}, api.InstanceRequests{Node: "a", ID: "www", PerSecond: 30})
		expect("www", "{true [{a www 30 0} {b www 0 0}] load balancer on lb: its program does not count requests")
		r.detach()
		counts("edge", api.InstanceRequests{Node: "a", ID: "www", PerSecond: 10, FailedShare: 1})
		expect("WWW", "{true [{a www 40 0.25} {b www 0 0}]  [] []}")
		r.setStatus(view.StatusFailed)
		expect("www", "{true [] load balancer on lb: its member has failed [] []}")
		r.setStatus(view.StatusLeft)
		expect("www", "{false []")
	})
}

func TestFailedRequestsAreProblemsOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		problem := func(level api.Level, code, service, node string) api.BalancerProblem {
			return api.BalancerProblem{Target: "haproxy/main", Level: level, Code: code, Services: []string{service}, Node: node, Text: node}
		}
		all := []api.BalancerProblem{
			problem(api.LevelFault, "balancer-file-rejected", "www", ""),
			problem(api.LevelFault, api.CodeRequestsFail, "www", ""),
			problem(api.LevelFault, api.CodeRequestsFail, "shop", ""),
			problem(api.LevelWarn, api.CodeInstanceRequestsFail, "api", "web-1"),
			problem(api.LevelWarn, api.CodeInstanceRequestsFail, "api", "web-2"),
		}
		expect := func(after time.Duration, want ...api.BalancerProblem) {
			t.Helper()
			time.Sleep(after)
			got := w.lb.Examine(t.Context(), func(string) bool { return false }, true)
			if !slices.EqualFunc(got, want, func(f api.Finding, p api.BalancerProblem) bool {
				return f.Code == p.Code && f.Subject == p.Services[0] && f.Text == "load balancer on lb: "+p.Text
			}) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		w.set(false, all...)
		expect(25 * time.Second)
		expect(10*time.Second, all...)
		w.set(false, all[2], all[4])
		expect(6*time.Second, all[2], all[4])
	})
}

func TestEachReasonOfAWaitIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		start := time.Now()
		r.attach(t, "slow", func() api.BalancerAnswer {
			return api.BalancerAnswer{Text: fmt.Sprint("step ", int(time.Since(start).Seconds())/10)}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 19*time.Second)
		defer cancel()
		var got []string
		_, _ = r.web.Confirm(ctx, Change{Service: "www", Instances: []string{"www"}, Waiting: func(text string) { got = append(got, text) }})
		if want := []string{"lb: step 0", "lb: step 1"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
