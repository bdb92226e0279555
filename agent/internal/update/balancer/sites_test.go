package balancer

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestFailoversOfOtherSitesAreWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		all := []string{api.AnyService}
		expect := func(when, service string, want int) {
			t.Helper()
			if got := r.web.FailoverWarnings(service); len(got) != want {
				t.Errorf("%s: %q", when, got)
			}
		}
		report := func(d time.Duration, services ...string) {
			for range d / time.Second {
				r.web.RecordFailovers("eu", services, all)
				time.Sleep(time.Second)
			}
		}
		r.web.RecordFailovers("not a site", []string{"www"}, all)
		report(time.Second, "db", "\n")
		expect("another service", "www", 0)
		report(2*failoverLife, "www")
		r.web.RecordFailovers("eu", nil, all) // from a gateway that lags
		expect("during a long failover", "WWW", 1)
		report(failoverTail + time.Second)
		expect("after the return", "www", 0)

		for i := range api.MaxReportedFailovers + 1 {
			r.web.RecordFailovers("eu", []string{fmt.Sprint("s", i)}, all)
		}
		expect("too many services", "www", 1)
		time.Sleep(failoverLife + time.Second)
		expect("without a link", "www", 0)
	})
}

func TestManyFailoversStayWithinTheScope(t *testing.T) {
	tooMany := make([]string, api.MaxReportedFailovers)
	for i := range tooMany {
		tooMany[i] = fmt.Sprint("api-", i)
	}
	for name, reports := range map[string][][]string{
		"the gateway has too many": {{api.AnyService}},
		"the agent has too many":   {tooMany, {"api-last"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			for _, services := range reports {
				r.web.RecordFailovers("eu", services, []string{"API-*", "www"})
			}
			for service, want := range map[string]int{"api-other": 1, "www": 1, "www2": 0, "db": 0} {
				if got := r.web.FailoverWarnings(service); len(got) != want {
					t.Errorf("%s: %s has the warnings %q", name, service, got)
				}
			}
		})
	}
}

func TestLongScopeIsRecordedAndLeavesRoomForOtherSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		scope := make([]string, 1000)
		for i := range scope {
			scope[i] = fmt.Sprint("api-", i)
		}
		r.web.RecordFailovers("eu", []string{api.AnyService}, scope)
		r.web.RecordFailovers("ap", []string{"www"}, []string{"www"})
		for service, want := range map[string]int{"api-0": 1, "api-999": 1, "www": 1, "db": 0} {
			if got := r.web.FailoverWarnings(service); len(got) != want {
				t.Errorf("%s has the warnings %q", service, got)
			}
		}
	})
}

// Beyond the limit, all services count as failed over.
func TestLongestFailoversFitIntoTheirEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		longest := func(i int) string { return fmt.Sprintf("s%0199d", i) }
		for i := range maxFailovers - 1 { // one call for each would write the entry each time
			r.web.failovers[failover{fmt.Sprintf("d%062d", i), longest(i)}] = time.Now()
		}
		last, tooMany := longest(maxFailovers-1), longest(maxFailovers)
		r.web.RecordFailovers("eu", []string{api.AnyService}, []string{last, tooMany})
		for service, want := range map[string]int{longest(0): 2, last: 2, tooMany: 1, "www": 1} {
			if got := r.web.FailoverWarnings(service); len(got) != want {
				t.Errorf("%s has the warnings %q", service, got)
			}
		}

		time.Sleep(failoverTail + time.Second)
		r.web.RecordFailovers("eu", []string{"db"}, []string{"db"})
		if got := r.web.FailoverWarnings("www"); got != nil {
			t.Errorf("after the overflow, www has the warnings %q", got)
		}
	})
}
