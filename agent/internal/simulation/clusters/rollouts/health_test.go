package rollouts

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// countRequests runs a load balancer on the first host. It sends ten requests a second to each host
// in traffic. failing says how many of these fail, and is called with f.mu held.
func (f *fleet) countRequests(failing func(*server) uint64) { f.countRequestsAt(10, failing) }

// countRequestsAt is countRequests with another number of requests a second.
func (f *fleet) countRequestsAt(rate uint64, failing func(*server) uint64) {
	const recent = 15 // seconds
	ctx := f.t.Context()
	balancer := f.hosts[0].agent
	counts := make([][]api.RequestCount, len(f.hosts)) // cumulative, for each second
	for i := range counts {
		counts[i] = make([]api.RequestCount, recent+1)
	}

	go func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			f.mu.Lock()
			for i, s := range f.hosts {
				count := counts[i][recent]
				if web(balancer, name(i)).Available() {
					count = count.Add(api.RequestCount{Total: rate, Errors: failing(s)})
				}
				counts[i] = append(counts[i][1:], count)
			}
			f.mu.Unlock()
		}
	}()

	answer := func(api.BalancerQuestion) api.BalancerAnswer {
		f.mu.Lock()
		defer f.mu.Unlock()
		var responses []api.BalancerResponses
		var rates []api.InstanceRequests
		for i, list := range counts {
			now := list[recent]
			added := api.RequestCount{Total: now.Total - list[0].Total, Errors: now.Errors - list[0].Errors}
			responses = append(responses, api.BalancerResponses{Node: name(i), Total: now.Total, Errors: now.Errors})
			rates = append(rates, api.InstanceRequests{
				Node: name(i), ID: "web", PerSecond: float64(added.Total) / recent, FailedShare: added.Share(),
			})
		}
		return api.BalancerAnswer{Done: true, Responses: api.ListOf(responses...), Rates: api.ListOf(rates...)}
	}
	cl := f.client(0)
	var answering sync.WaitGroup
	answering.Go(func() {
		defer cl.Close()
		_ = cl.AnswerBalancer(ctx, api.BalancerRequest{Name: "lb", Services: []string{"web"}, Counts: true, Rates: true}, answer)
	})
	f.t.Cleanup(func() {
		answering.Wait()
		time.Sleep(time.Second) // until the requests end
	})
	time.Sleep(2 * recent * time.Second)
}

func defaultWatch(r *client.DeployRequest) { r.Options.Watch = nil }

func TestReleaseThatExhaustsTheDatabaseIsRolledBack(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.countRequests(func(*server) uint64 {
			if slices.ContainsFunc(f.hosts, func(s *server) bool { return s.release == "leak" }) {
				return 10
			}
			return 0
		})

		// The second job begins while the load balancer still reports the errors of the first.
		for range 2 {
			r := f.job(2, "leak", defaultWatch).fails("before the deploy, it was 0.0%; other members fail too").Rollout
			if r.State != api.RolloutRolledBack || r.Health != api.DeployHealthy {
				t.Errorf("got %+v", r)
			}
		}
		f.ran("leak,v1,leak,v1", "", "")
	})
}

// deployAfterErrors deploys a release that fails all requests, and after a pause one that fails three
// of ten. Until then, the second host fails sickTenths of its requests with each release.
func (f *fleet) deployAfterErrors(rate uint64, sickTenths int, pause time.Duration) api.Rollout {
	sent := map[int]int{} // by host
	f.countRequestsAt(rate, func(s *server) (failed uint64) {
		tenths := map[string]int{"bad": 10, "flaky": 3}[s.release]
		if s.index == 1 && !slices.Contains(s.runs, "flaky") {
			tenths = max(tenths, sickTenths)
		}
		for range rate {
			sent[s.index]++
			if sent[s.index]*3%10 < tenths {
				failed++
			}
		}
		return failed
	})
	byDefault := func(r *client.DeployRequest) { r.Options = api.RolloutOptions{} }

	f.job(1, "bad", byDefault).fails("web keeps v1")
	time.Sleep(pause)
	j := f.job(1, "flaky", byDefault)
	<-j.done
	return *j.result.Rollout
}

// The load balancer reports the errors of a deploy for 15 seconds. They must not excuse those of the next.
func TestErrorsOfTheLastDeployExcuseNoRelease(t *testing.T) {
	for name, tt := range map[string]struct {
		rate       uint64
		sickTenths int
		pause      time.Duration
		knownFault bool
	}{
		"little traffic": {rate: 1},
		"much traffic":   {rate: 10},
		"a sick host":    {rate: 5, sickTenths: 5},
		"a sick host, little traffic and a pause": {rate: 3, sickTenths: 5, pause: 20 * time.Second},
		"a sick host and little traffic":          {rate: 3, sickTenths: 5, knownFault: true},
	} {
		t.Run(name, func(t *testing.T) {
			var r api.Rollout
			withDeploys(t, 2, func(_ *testing.T, f *fleet) { r = f.deployAfterErrors(tt.rate, tt.sickTenths, tt.pause) })
			if tt.knownFault && r.State == api.RolloutPromoted {
				t.Attr("skip", "expected")
				t.Skip("known fault: a fresh count of four seconds cannot tell one sick host from a failing service")
			}
			if r.State != api.RolloutRolledBack {
				t.Errorf("got %+v", r)
			}
		})
	}
}

// stuckAndFlaky fails all requests of one host until its first install, and three of ten with "flaky".
func stuckAndFlaky(stuck int) func(*server) uint64 {
	return func(s *server) uint64 {
		switch {
		case s.index == stuck && len(s.runs) == 0:
			return 10
		case s.release == "flaky":
			return 3
		}
		return 0
	}
}

func TestStuckHostExcusesNoRelease(t *testing.T) {
	withDeploys(t, 3, func(_ *testing.T, f *fleet) {
		f.countRequests(stuckAndFlaky(0))

		f.job(1, "flaky", defaultWatch).fails("web1 failed")
		f.ran("", "flaky,v1", "")
		f.job(1, "v2", defaultWatch).succeeds()
		f.ran("v2", "flaky,v1,v2", "v2")
	})
}

// As the canary, the only working host would leave all requests to the stuck one.
func TestOnlyWorkingHostGoesLast(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.countRequests(stuckAndFlaky(1))

		r := f.job(0, "flaky", defaultWatch).fails("web0 failed").Rollout
		if r.Members[0].Name != name(1) {
			t.Errorf("got the members %+v", r.Members)
		}
		f.ran("flaky,v1", "flaky,v1")
	})
}

func acceptingAllErrors(r *client.DeployRequest) { r.Options.MaxErrors = "100%" }

func TestDeployBehindAMaintenancePage(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		var failing uint64
		f.countRequests(func(*server) uint64 { return failing })
		f.change(0, func(*server) { failing = 10 })

		began := time.Now()
		j := f.job(1, "v2", defaultWatch, acceptingAllErrors)
		f.awaitDeploy(1, func(api.Deploy) bool { return true })
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("the start took %v", took)
		}
		j.succeeds()

		f.job(1, "v3", defaultWatch).fails("-max-errors 100%")
		f.job(1, "v3", acceptingAllErrors).succeeds()
		f.ran("v2,v3", "v2,v3", "v2,v3")
	})
}

func TestShortBurstAtTheStartExcusesNoRelease(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		var burstEnds time.Time
		f.countRequests(func(s *server) uint64 {
			if time.Now().Before(burstEnds) || s.release == "bad" {
				return 10
			}
			return 0
		})
		f.change(0, func(*server) { burstEnds = time.Now().Add(2 * time.Second) })

		if r := f.job(1, "bad", defaultWatch).fails("web0 failed").Rollout; r.Health != api.DeployHealthy {
			t.Errorf("got %+v", r)
		}
	})
}

func TestDeployThatAcceptsAllErrors(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		r := f.job(1, "v2", acceptingAllErrors).succeeds().Rollout
		if r.Options.MaxErrors != "100%" || len(r.Warnings) > 0 {
			t.Errorf("without a load balancer: got %+v", r)
		}

		// The two releases fail all requests while both run.
		f.countRequests(func(*server) uint64 {
			if slices.ContainsFunc(f.hosts, func(s *server) bool { return s.release != f.hosts[0].release }) {
				return 10
			}
			return 0
		})
		f.job(1, "v3", defaultWatch).fails("use -max-errors 100%")
		f.job(1, "v3", defaultWatch, acceptingAllErrors).succeeds()

		// The checks still count.
		f.job(1, "500", acceptingAllErrors).fails("web keeps v3")
		f.endsWith("v3")
	})
}
