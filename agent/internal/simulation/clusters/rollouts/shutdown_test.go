package rollouts

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/update"
)

// preStop does what the unit does at a shutdown, and returns its warnings.
func (f *fleet) preStop(i int, limit time.Duration) string {
	var warnings []string
	start := time.Now()
	err := f.client(i).ServiceUpdate(f.t.Context(), api.ServiceUpdateRequest{Action: update.ActionPreStop}, nil, func(r api.ServiceUpdateRecord) {
		if r.Step == api.UpdateWarning {
			warnings = append(warnings, r.Text)
		}
	})
	if took := time.Since(start); err != nil || took > limit {
		f.t.Errorf("the pre-stop of %s took %v, want at most %v: %v, %q", name(i), took, limit, err, warnings)
	}
	return strings.Join(warnings, "\n")
}

// stopHost stops the web server of a host, and its agent some seconds later.
func (f *fleet) stopHost(i int) {
	for range 50 {
		f.mu.Lock()
		f.hosts[i].started = time.Now()
		f.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
	f.kill(i)
}

func (f *fleet) powerOff(i int) {
	f.preStop(i, 2*time.Second)
	f.stopHost(i)
}

// powerOn boots a host whose web server listens some seconds after the agent.
func (f *fleet) powerOn(i int) {
	f.mu.Lock()
	f.hosts[i].started = time.Now().Add(5 * time.Second)
	f.mu.Unlock()
	f.boot(i)
}

// serves waits until an agent gives traffic to some hosts, and to no others.
func (f *fleet) serves(observer int, want ...int) {
	f.t.Helper()
	harness.Within(f.t, 30*time.Second, 100*time.Millisecond, func() error {
		var got []int
		for i := range f.hosts {
			if instance := web(f.hosts[observer].agent, name(i)); instance.Available() && !instance.Drain {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the hosts %v serve, want %v", got, want)
		}
		return nil
	})
}

// balancer runs a load balancer on a host. done decides about each question.
func (f *fleet) balancer(i int, done func() bool, parts ...api.BalancerPart) (stop func()) {
	cl := f.client(i)
	go func() {
		_ = cl.ServeBalancer(f.t.Context(), api.BalancerRequest{Name: "edge", Services: []string{"web"}, Parts: parts},
			func(api.BalancerQuestion) (bool, string) { return done(), "a request is open" })
	}()
	time.Sleep(time.Second)
	return func() { _ = cl.Close() }
}

func always() bool { return true }

// pollHealth asks a host as the load balancer of a cloud does.
func (f *fleet) pollHealth(i, want int) {
	f.t.Helper()
	if code, _, body := f.http(i, http.MethodGet, "/v1/agent/health/service/name/web", ""); code != want {
		f.t.Errorf("the health of web on %s is %d, want %d: %s", name(i), code, want, body)
	}
}

func TestRebootDrainsUntilTheServiceIsBack(t *testing.T) {
	withDisks(t, 3, "v1", []int{1}, func(t *testing.T, f *fleet) {
		requestEnds := time.Now().Add(4 * time.Second)
		f.balancer(0, func() bool { return time.Now().After(requestEnds) })
		if f.preStop(1, 4*time.Second); time.Now().Before(requestEnds) {
			t.Error("the pre-stop has not waited for the load balancer")
		}
		f.serves(0, 0, 2)
		f.pollHealth(1, http.StatusServiceUnavailable)
		if seen := web(f.hosts[0].agent, name(1)); !seen.ShuttingDown || seen.Updating {
			t.Errorf("another host sees %+v", seen)
		}
		f.kill(1) // the last report to its ttl check has passed, and is valid for an hour
		f.mu.Lock()
		f.hosts[1].started = time.Now().Add(time.Minute)
		f.mu.Unlock()
		f.boot(1)
		if own := web(f.hosts[1].agent, name(1)); own.Available() || own.Drain {
			t.Errorf("after the boot: %+v", own)
		}
		time.Sleep(time.Minute)
		f.serves(0, 0, 1, 2)
	})
}

func TestRebootKeepsTheDrainOfAnOperator(t *testing.T) {
	withDisks(t, 3, "v1", []int{1}, func(_ *testing.T, f *fleet) {
		f.must(f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{On: true, Drain: true}))
		f.powerOff(1)
		f.powerOn(1)
		time.Sleep(time.Minute)
		f.serves(0, 0, 2)
		f.must(f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{Drain: true}))
		f.serves(0, 0, 1, 2)
	})
}

func TestPreStopSparesWhatNothingReplaces(t *testing.T) {
	t.Parallel()
	for title, prepare := range map[string]func(*fleet){
		"last instance": func(f *fleet) {
			f.powerOff(0)
			f.powerOff(2)
		},
		"primary with critical standbys": func(f *fleet) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.hosts[0].release, f.hosts[2].release = "500", "500"
		},
		"primary with its own backend": func(f *fleet) {
			f.balancer(0, always, api.BalancerPart{Service: "web", MemberTags: map[string]string{"zone": "b"}})
		},
	} {
		t.Run(title, func(t *testing.T) {
			withDisks(t, 3, "v1", []int{1}, func(t *testing.T, f *fleet) {
				prepare(f)
				time.Sleep(2 * time.Second)
				if got := f.preStop(1, 100*time.Millisecond); !strings.Contains(got, "web is not drained") || len(f.drained()) > 0 {
					t.Errorf("drained: %v; warnings: %q", f.drained(), got)
				}
				f.pollHealth(1, http.StatusOK)
			})
		})
	}
}

func TestPreStopOfAllHosts(t *testing.T) {
	withDisks(t, 4, "v1", []int{0, 1, 2, 3}, func(t *testing.T, f *fleet) {
		f.balancer(0, always)
		var stopping sync.WaitGroup
		for i := range f.hosts {
			stopping.Go(func() { f.preStop(i, 2*time.Second) })
		}
		if stopping.Wait(); len(f.drained()) != 3 {
			t.Errorf("drained: %v, want all but one", f.drained())
		}
		for i := range f.hosts {
			f.kill(i)
		}
		for i := range f.hosts {
			f.powerOn(i)
		}
		f.serves(0, 0, 1, 2, 3)
	})
}

func TestPreStopWithADeadLoadBalancer(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		fault func(*fleet)
		limit time.Duration
	}{
		"process": {func(f *fleet) { f.balancer(0, always)() }, 2 * time.Second},
		"host":    {func(f *fleet) { f.balancer(0, always); f.kill(0) }, 10 * time.Second},
		"hangs":   {func(f *fleet) { f.balancer(0, func() bool { return false }) }, 26 * time.Second},
	} {
		t.Run(title, func(t *testing.T) {
			withDisks(t, 4, "v1", []int{1}, func(t *testing.T, f *fleet) {
				c.fault(f)
				if got := f.preStop(1, c.limit); !strings.Contains(got, "web0") || !slices.Equal(f.drained(), []string{"web1"}) {
					t.Errorf("drained: %v; warnings: %q", f.drained(), got)
				}
			})
		})
	}
}

func TestPreStopWaitsForTheUpdateOfTheOtherInstance(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(0, "v2", func(o *api.RolloutOptions) { o.Members, o.Force = []string{"web0"}, true })
		f.await(0, inPhase(0, api.PhaseApplying))
		if got := f.preStop(1, 6*time.Second); got != "" || !slices.Equal(f.drained(), []string{"web1"}) {
			t.Errorf("drained: %v; warnings: %q", f.drained(), got)
		}
	})
}

func TestAdmissionOfAHostThatShutsDown(t *testing.T) {
	withFleet(t, 5, "v1", func(_ *testing.T, f *fleet) {
		f.preStop(0, 2*time.Second)
		f.start(4, "v2")
		f.await(4, inPhase(0, api.PhaseDraining))
		f.stopHost(0)
		f.result(4, api.RolloutPromoted, "")
		f.ran("", "v2", "v2", "v2", "v2")
	})
}

func TestPowerOffOfTheDriverEndsNoPause(t *testing.T) {
	withFleet(t, 5, "v1", func(_ *testing.T, f *fleet) {
		f.start(4, "v2", func(o *api.RolloutOptions) { o.PauseAfter = 1 })
		f.result(2, api.RolloutPaused, "approval")
		f.powerOff(4)
		time.Sleep(time.Minute)
		f.result(2, api.RolloutPaused, "approval")
		f.control(2, api.RolloutResume)
		f.result(2, api.RolloutPromoted, "")
	})
}

func TestDeploySucceedsWithoutAHostThatPowersOff(t *testing.T) {
	t.Parallel()
	for _, phase := range []api.RolloutPhase{api.PhaseWaiting, api.PhaseApplying, api.PhaseUpdated} {
		t.Run(string(phase), func(t *testing.T) {
			withDeploys(t, 3, func(_ *testing.T, f *fleet) {
				deploy := f.job(2, "v2")
				cl := f.client(1)
				f.awaitDeploy(1, func(d api.Deploy) bool {
					r, err := cl.RolloutStatus(f.t.Context(), api.RolloutStatusRequest{ID: d.ID})
					return err == nil && inPhase(1, phase)(r)
				})
				f.powerOff(1)
				deploy.succeeds()
				f.endsWith("v2")
			})
		})
	}
}

func TestDeployDuringTheRebootOfTheOtherHost(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.must(f.client(2).ServiceDeregister(t.Context(), "web"))
		f.powerOff(1)
		f.seesFailed(0, 1)
		f.job(0, "v2").fails("the last that serves web")
		f.ran("", "", "")
		f.powerOn(1)
		f.serves(0, 0, 1)
		f.job(0, "v2").succeeds()
		f.serves(0, 0, 1)
	})
}
