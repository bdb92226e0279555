package rollouts

import (
	"testing"
	"time"
)

// withDefaultSmoke runs a test with two hosts that name no paths. Their page / has the status of site.status.
func withDefaultSmoke(t *testing.T, test func(*testing.T, *site)) {
	withSite(t, 2, false, func(t *testing.T, s *site) {
		s.change(0, func(*server) { s.home = func(*server) time.Duration { return 0 } })
		for i := range s.hosts {
			s.setPaths(i, "")
		}
		time.Sleep(5 * time.Second)
		test(t, s)
	})
}

func TestDefaultSmokeTest(t *testing.T) {
	for name, c := range map[string]struct {
		before, after    int // 0 is no answer
		failure, warning string
	}{
		"good":              {before: 200, after: 200},
		"broken":            {before: 200, after: 500, failure: "500 Internal Server Error"},
		"bad gateway":       {before: 200, after: 502, failure: "502 Bad Gateway"},
		"hangs":             {before: 200, after: 0, failure: "no answer"},
		"broken API":        {before: 404, after: 500, failure: "500 Internal Server Error"},
		"broken login":      {before: 401, after: 500, failure: "500 Internal Server Error"},
		"page is removed":   {before: 200, after: 404},
		"login is added":    {before: 200, after: 401},
		"loop of redirects": {before: 200, after: 302},
		"maintenance page":  {before: 200, after: 503, warning: "maintenance page"},
		"failed before":     {before: 500, after: 500, warning: "no smoke test runs, because"},
		"hung before":       {before: 0, after: 0, warning: "no smoke test runs, because"},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultSmoke(t, func(_ *testing.T, s *site) {
				s.change(0, func(*server) {
					s.location = "/"
					s.status = func(host *server) int {
						if host.release == "v2" {
							return c.after
						}
						return c.before
					}
				})

				if c.failure == "" {
					s.warns(s.job(1, "v2").succeeds(), c.warning)
					s.ran("v2", "v2")
					return
				}
				s.job(1, "v2").fails("web keeps v1: web0 failed: the smoke test of / gets " + c.failure)
				s.ran("v2,v1", "")
			})
		})
	}
}

func TestDefaultSmokeTestSparesASlowPage(t *testing.T) {
	withDefaultSmoke(t, func(_ *testing.T, s *site) {
		s.change(0, func(*server) {
			s.home = func(host *server) time.Duration {
				if cold := host.release == "v2"; cold {
					return 35 * time.Second
				}
				return 4 * time.Second
			}
		})
		s.job(1, "v2").succeeds()
		s.ran("v2", "v2")
	})
}
