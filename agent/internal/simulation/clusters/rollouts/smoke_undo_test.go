package rollouts

import (
	"net/http"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// timeOfUndo undoes v2, and returns how long it took until all hosts served v1, and until the end.
func (s *site) timeOfUndo(change ...func(*client.DeployRequest)) (j *job, serving, all time.Duration) {
	start := time.Now()
	j = s.job(1, "", append(change, undoing)...)
	s.await(1, func(r api.Rollout) bool { return r.Undoes != "" && r.Updated == len(s.hosts) })
	serving = time.Since(start)
	<-j.done
	return j, serving, time.Since(start)
}

func TestDefaultSmokeTestInAnUndo(t *testing.T) {
	const forever = time.Hour
	for name, c := range map[string]struct {
		before, after    int           // 0 is no answer
		lasts            time.Duration // from the start of v1; then the page works
		force            bool
		failure, warning string
		longer           time.Duration // the most that the end may take longer than with a good page
	}{
		"locked password":  {before: 200, after: 500, lasts: forever, failure: "500 Internal Server Error", longer: 31 * time.Second},
		"bad gateway":      {before: 404, after: 502, lasts: forever, failure: "502 Bad Gateway", longer: 31 * time.Second},
		"slow starter":     {before: 200, after: 500, lasts: 25 * time.Second, longer: 28 * time.Second},
		"hangs":            {before: 200, after: 0, lasts: forever, warning: "no answer", longer: 31 * time.Second},
		"maintenance page": {before: 200, after: 503, lasts: forever, warning: "maintenance page"},
		"page is missing":  {before: 200, after: 404, lasts: forever},
		"failed before":    {before: 500, after: 500, lasts: forever},
		"hung before":      {before: 0, after: 0, lasts: forever},
		"forced":           {before: 200, after: 500, lasts: forever, force: true, warning: "-force has accepted"},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultSmoke(t, func(t *testing.T, s *site) {
				s.job(1, "v2").succeeds()
				good, goodServing, goodAll := s.timeOfUndo()
				s.warns(good.succeeds(), "")

				s.job(1, "v2").succeeds()
				s.change(0, func(*server) {
					s.status = func(host *server) int {
						switch {
						case host.release == "v2":
							return c.before
						case time.Since(host.started) < c.lasts:
							return c.after
						}
						return http.StatusOK
					}
				})
				j, serving, all := s.timeOfUndo(func(r *client.DeployRequest) { r.Options.Force = c.force })

				const jitter = 500 * time.Millisecond
				if serving > goodServing+jitter || all > goodAll+c.longer+jitter {
					t.Errorf("the hosts serve after %v, and the undo ends after %v; with a good page, %v and %v",
						serving, all, goodServing, goodAll)
				}
				if c.failure == "" {
					s.warns(j.succeeds(), c.warning)
				} else {
					j.fails("v1 is the release of web, but has failed on web0")
					if r := j.fails("the smoke test of / gets " + c.failure); r.Log == nil {
						t.Error("the result lacks the log")
					}
				}
				s.endsWith("v1")
				s.ran("v2,v1,v2,v1", "v2,v1,v2,v1")
			})
		})
	}
}

func TestUndoToALockedPasswordInItsFiles(t *testing.T) {
	withDefaultSmoke(t, func(t *testing.T, s *site) {
		key := s.newKey(0, 1)
		s.job(1, "v2", s.files(key, "password=1")).succeeds()
		s.job(1, "v3", s.files(key, "password=2")).succeeds()
		s.answersIf(http.StatusInternalServerError, func(host *server) bool { return host.release == "v2" && host.index == 1 })

		r := s.job(1, "", undoing).fails("deploy this tag with the present files").Rollout
		if member(*r, 0).Phase != api.PhaseUpdated || member(*r, 1).Phase != api.PhaseFailed {
			t.Errorf("got %+v", r.Members)
		}
		s.endsWith("v2")

		// The test ends with the undo, and the fix needs no -force.
		s.takeRequests()
		time.Sleep(time.Minute)
		if n := s.takeRequests(); n > 0 {
			t.Errorf("the hosts have sent %d more requests", n)
		}
		s.job(1, "v2", s.files(key, "password=2")).succeeds()
	})
}

func TestAgentRestartsDuringTheSmokeTestOfAnUndo(t *testing.T) {
	withSite(t, 3, true, func(_ *testing.T, s *site) {
		s.change(0, func(*server) { s.home = func(*server) time.Duration { return 0 } })
		for i := range s.hosts {
			s.setPaths(i, "")
		}
		time.Sleep(5 * time.Second)
		s.job(2, "v2").succeeds()

		s.answersIf(http.StatusInternalServerError, func(host *server) bool { return host.release == "v1" && host.index == 0 })
		j := s.job(2, "", undoing)
		s.await(2, func(r api.Rollout) bool { return r.Code == "smoke-test" })
		s.kill(0)
		s.answers("", 0)
		s.boot(0)
		j.succeeds()
	})
}
