package rollouts

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

const smokeFailure = "failed: the smoke test of /products gets 500 Internal Server Error, but passed before"

// site is a fleet whose hosts have a smoke test, and checks that always pass. The fleet's mu
// protects it.
type site struct {
	*fleet
	status   func(*server) int // of /products; with 0, the request hangs
	location string            // of its redirects
	// home makes / answer like /products, after the time that it returns. With nil, / always works.
	home     func(*server) time.Duration
	requests int
	exposed  []string // the hosts that had traffic while that page failed
}

// withSite runs a test with hosts to which v1 was deployed. With disk, web0 has a data directory.
func withSite(t *testing.T, hosts int, disk bool, test func(*testing.T, *site)) {
	withFleet(t, 0, "", func(t *testing.T, f *fleet) {
		f.key = api.DeployKey("web")
		s := &site{fleet: f}
		s.answers("bad", 500)
		for i := range hosts {
			s.addHost(disk && i == 0)
		}
		time.Sleep(5 * time.Second)
		f.job(0, "v1").succeeds()
		f.forget()

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.watchTraffic(ctx, f.hosts[hosts-1])
		test(t, s)
	})
}

func (s *site) addHost(disk bool) {
	s.add(disk, func(host *server) {
		host.root = new(installer)
		host.probed = true
		host.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			own, theirs := net.Pipe()
			go s.servePage(ctx, host, own)
			return theirs, nil
		}
	})
	s.setPaths(len(s.hosts)-1, "/ /products")
}

func (s *site) setPaths(i int, paths string) {
	definition := fmt.Appendf(nil, `{"name":"web","port":80,"meta":{"gossip-smoke":%q},
		"check":{"http":"/health","interval":"2s","redirects":"local","header":{"Host":["shop.test"]}}}`, paths)
	_, err := s.hosts[i].agent.Session().ServiceRegister(s.t.Context(), api.ServiceRegisterRequest{Definition: definition})
	s.must(err)
}

// answers gives /products a status with one release. With the others, it works.
func (s *site) answers(release string, status int) {
	s.answersIf(status, func(host *server) bool { return host.release == release })
}

func (s *site) answersIf(status int, applies func(*server) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = func(host *server) int {
		if applies(host) {
			return status
		}
		return http.StatusOK
	}
}

func (s *site) servePage(ctx context.Context, host *server, conn net.Conn) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}

	s.mu.Lock()
	s.requests++
	status := s.status(host)
	location := s.location
	homeWorks := s.home == nil
	var delay time.Duration
	if !homeWorks {
		delay = s.home(host)
	}
	s.mu.Unlock()

	time.Sleep(delay)
	switch {
	case req.Host != "shop.test":
		status = http.StatusBadRequest
	case req.URL.Path == "/" && homeWorks:
		status = http.StatusOK
	case status == 0:
		<-ctx.Done()
		return
	}
	fmt.Fprintf(conn, "HTTP/1.0 %d hunter2\r\nLocation: %s\r\n\r\nhunter2", status, location)
}

// watchTraffic stands for a load balancer on one host.
func (s *site) watchTraffic(ctx context.Context, balancer *server) {
	for ctx.Err() == nil {
		var changed <-chan struct{}
		s.mu.Lock()
		if balancer.agent != nil {
			_, changed = balancer.agent.View().Watch()
			for i, host := range s.hosts {
				fails := s.status(host) != http.StatusOK && web(balancer.agent, name(i)).Available()
				if fails && !slices.Contains(s.exposed, name(i)) {
					s.exposed = append(s.exposed, name(i))
				}
			}
		}
		s.mu.Unlock()

		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// unharmed is fleet.ran, and also checks that no request of a client has failed.
func (s *site) unharmed(runs ...string) {
	s.t.Helper()
	s.ran(runs...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exposed != nil {
		s.t.Errorf("clients got errors from %v", s.exposed)
	}
}

// takeRequests returns the number of requests since its last call.
func (s *site) takeRequests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.requests
	s.requests = 0
	return n
}

// warns checks that a deploy has a warning about smoke tests with a text. With "", there must
// be none at all.
func (s *site) warns(r client.DeployResult, text string) {
	s.t.Helper()
	found := slices.ContainsFunc(r.Rollout.Warnings, func(warning string) bool {
		return strings.Contains(warning, "smoke") && strings.Contains(warning, text)
	})
	if found != (text != "") {
		s.t.Errorf("got the warnings %q, want %q", r.Rollout.Warnings, text)
	}
}

func (s *site) timeOf(release string) time.Duration {
	start := time.Now()
	s.job(0, release).succeeds()
	return time.Since(start)
}

func inSmokeTest(r api.Rollout) bool { return member(r, 0).Code == "smoke-test" }

func TestSmokeStopsADeploy(t *testing.T) {
	for status, answer := range map[int]string{500: "500 Internal Server Error", 404: "404 Not Found", 0: "no answer"} {
		t.Run(answer, func(t *testing.T) {
			withSite(t, 2, false, func(t *testing.T, s *site) {
				s.answers("bad", status)
				j := s.job(1, "bad")
				r := j.fails("web keeps v1: web0 failed: the smoke test of /products gets " + answer + ", but")
				if r.Log == nil || strings.Contains(fmt.Sprint(j.err, *r.Rollout), "hunter2") {
					t.Errorf("want the log, and no text of the page: %v, %v", r.Log, j.err)
				}
				s.unharmed("bad,v1", "")
			})
		})
	}
}

func TestSmokeNamesTheWayOn(t *testing.T) {
	for title, tt := range map[string]struct {
		status   int
		location string
		want     string
	}{
		"login":       {http.StatusUnauthorized, "", "if the release intends that, choose another path"},
		"public name": {http.StatusMovedPermanently, "https://shop.test/products/", "choose a path without a redirect"},
		"loop":        {http.StatusFound, "/products", "gets a loop of redirects"},
	} {
		t.Run(title, func(t *testing.T) {
			withSite(t, 2, false, func(_ *testing.T, s *site) {
				s.change(0, func(*server) { s.location = tt.location })
				s.answers("v2", tt.status)
				s.job(1, "v2").fails(tt.want)
				s.job(1, "v2", forcing).succeeds()
			})
		})
	}
}

func TestSmokeStopsADeployOnACrashedHost(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.change(0, func(host *server) { host.release = "crashed" }) // until its next install
		s.serves(1, 1)
		s.job(1, "bad").fails("web keeps v1: web0 failed: the smoke test")
		s.unharmed("bad,v1", "")
	})
}

func TestSmokeAdmitsAFixIfAllHostsHaveCrashed(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.answersIf(500, func(*server) bool { return true })
		for i := range s.hosts {
			s.change(i, func(host *server) { host.release = "crashed" })
		}
		s.serves(1)
		s.warns(s.job(1, "v2").succeeds(), "did not pass before")
	})
}

func TestSmokeStopsADeployThatAcceptsAllErrors(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.job(1, "bad", acceptingAllErrors).fails(smokeFailure)
		s.unharmed("bad,v1", "")
	})
}

func TestSmokeReturnsTheHostOfAPausedDeploy(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.start(1, "bad", asDeploy, func(o *api.RolloutOptions) { o.OnFailure = api.OnFailurePause })
		s.result(1, api.RolloutPaused, smokeFailure)
		s.settles("v1", 1)
		s.unharmed("bad,v1", "")
	})
}

func TestSmokeStopsARestartWithAWrongSecret(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.answersIf(500, func(host *server) bool { return host.root.last.Purpose == protocol.ForRestart })
		s.job(1, "", func(r *client.DeployRequest) { r.Options.Restart = true }).fails(smokeFailure)
		s.unharmed("v1,v1", "")
	})
}

func TestSmokeStopsAnUndoToALockedPassword(t *testing.T) {
	withSite(t, 3, false, func(_ *testing.T, s *site) {
		s.job(2, "v2").succeeds()
		s.answers("v1", 500)
		s.job(2, "", undoing).fails("repeat the undo with -force): web0 " + smokeFailure)
		s.unharmed("v2,v1,v2", "v2", "v2")

		s.warns(s.job(2, "", undoing, forcing).succeeds(), "-force")
		s.endsWith("v1")
	})
}

func TestSmokePausesAnUndoAtALaterHost(t *testing.T) {
	withSite(t, 3, false, func(_ *testing.T, s *site) {
		s.job(2, "v2").succeeds()
		s.answersIf(500, func(host *server) bool { return host.release == "v1" && host.index == 1 })
		s.job(2, "", undoing).fails("is paused")
		s.await(2, inPhase(1, api.PhaseReturned))
		s.result(2, api.RolloutPaused, "web1 "+smokeFailure)
		s.unharmed("v2,v1", "v2,v1,v2", "v2")

		s.control(2, api.RolloutResume)
		s.result(2, api.RolloutPromoted, "")
		s.endsWith("v1")
	})
}

func TestSmokeOnlyWarns(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		forced := s.job(1, "bad", forcing).succeeds()
		s.warns(forced, "-force")
		overrode(s.t, forced.Overridden, "smoke")

		s.answersIf(500, func(*server) bool { return true })
		s.warns(s.job(1, "v2").succeeds(), "did not pass before")

		s.answers("bad", 404)
		s.warns(s.job(1, "", undoing).succeeds(), "may lack that path")
	})
}

func TestSmokeOfASoleHost(t *testing.T) {
	withSite(t, 1, false, func(_ *testing.T, s *site) {
		s.job(0, "bad").fails(smokeFailure)
		s.settles("v1", 0)
	})
}

func TestSmokeWaitsForAColdStart(t *testing.T) {
	withSite(t, 2, false, func(_ *testing.T, s *site) {
		s.answersIf(503, func(host *server) bool { return host.release == "v2" && time.Since(host.started) < 12*time.Second })
		s.warns(s.job(1, "v2", func(r *client.DeployRequest) { r.Options.Timeout = *seconds(5) }).succeeds(), "")
		s.unharmed("v2", "v2")
	})
}

func TestSmokeTakesLittleTime(t *testing.T) {
	withSite(t, 2, false, func(t *testing.T, s *site) {
		s.takeRequests()
		good := s.timeOf("v2")
		time.Sleep(time.Minute)
		if n := s.takeRequests(); n != 8 {
			t.Errorf("two hosts with two paths got %d requests, want one before and one after each install", n)
		}

		s.answers("v2", 0)
		fix := s.timeOf("v3")

		s.setPaths(0, "")
		s.setPaths(1, "")
		byDefault := s.timeOf("v4")

		for _, host := range s.hosts {
			definition := []byte(`{"name":"web","port":80,"check":{"tcp":"80","interval":"2s"}}`)
			_, err := host.agent.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: definition})
			s.must(err)
		}
		time.Sleep(5 * time.Second)
		s.takeRequests()
		without := s.timeOf("v5")
		if max(good, byDefault) > without+time.Second || fix > without+11*time.Second || s.takeRequests() > 0 {
			t.Errorf("a deploy takes %v without a smoke test, %v by default, %v with paths, and %v after a hang",
				without, byDefault, good, fix)
		}
	})
}

func TestSmokeBlocksNoReturnToTheStableRelease(t *testing.T) {
	withSite(t, 2, false, func(t *testing.T, s *site) {
		// The migration of the release breaks the stable one, too.
		s.answersIf(500, func(*server) bool { return len(s.hosts[0].runs) > 0 })
		s.job(1, "bad").fails("web keeps v1: web0 " + smokeFailure)
		s.settles("v1", 1)

		// A new host catches up, and another is repaired.
		s.takeRequests()
		s.addHost(false)
		harness.Within(t, time.Minute, time.Second, harness.That("the new host serves", func() bool {
			return web(s.hosts[1].agent, name(2)).Available()
		}))
		s.change(1, func(host *server) { host.root.drift = api.DifferenceStopped })
		s.settles("v1", 1)
		if r := s.job(1, "v1").succeeds(); r.Rollout == nil || s.takeRequests() > 0 {
			t.Errorf("want a repair without a smoke test, got %+v", r.Rollout)
		}
	})
}

func TestAbortDuringTheSmokeTest(t *testing.T) {
	withSite(t, 2, false, func(t *testing.T, s *site) {
		s.answers("bad", 0)
		j := s.job(1, "bad")
		s.await(1, inSmokeTest)
		start := time.Now()
		s.control(1, api.RolloutAbort)
		s.warns(j.fails("aborted on web1"), "")
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the abort took %v", took)
		}
		s.unharmed("bad,v1", "")
	})
}

func TestAgentRestartsDuringTheSmokeTest(t *testing.T) {
	withSite(t, 3, true, func(_ *testing.T, s *site) {
		j := s.job(2, "bad")
		s.await(2, inSmokeTest)
		s.kill(0)
		s.boot(0)
		j.fails(smokeFailure)
		s.unharmed("bad,v1", "", "")
	})
}

func TestDeployNamesTheSmokeTest(t *testing.T) {
	t.Run("check of another port", func(t *testing.T) {
		withSite(t, 2, false, func(_ *testing.T, s *site) {
			s.setPaths(0, "")
			definition := []byte(`{"name":"web","port":80,"check":{"http":"http://127.0.0.1:9000/health","interval":"2s"}}`)
			_, err := s.hosts[1].agent.Session().ServiceRegister(s.t.Context(), api.ServiceRegisterRequest{Definition: definition})
			s.must(err)
			time.Sleep(5 * time.Second)
			s.warns(s.job(1, "v2").succeeds(), "no smoke test runs on web1, so")
		})
	})
	t.Run("no HTTP check", func(t *testing.T) {
		withInstallers(t, 1, func(_ *testing.T, f *fleet) {
			s := site{fleet: f}
			s.warns(f.job(0, "v2").succeeds(), "")
		})
	})
}
