package rollouts

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestExporterThatExitsUntilTheApplicationListens(t *testing.T) {
	for name, tt := range map[string]struct {
		failsFor, recoversAfter time.Duration
		failsWithin             time.Duration // 0 if the deploy succeeds
	}{
		"it then works":         {0, 15 * time.Second, 0},
		"it is broken":          {time.Hour, time.Hour, 15 * time.Second},
		"it never starts again": {0, time.Hour, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withInstallers(t, 2, func(t *testing.T, f *fleet) {
				var ran time.Duration
				f.change(0, func(s *server) {
					s.root.amend = func(r *protocol.Report) {
						age := time.Since(s.started)
						if r.Order.Release != "v2" || age > tt.recoversAfter {
							return
						}
						ran = age
						r.Observed.Differences = []api.Difference{{Code: api.DifferenceCrashing, Part: "exporter", Text: "it keeps crashing"}}
						lastStart := min(age.Truncate(time.Second), tt.failsFor) - time.Second
						r.FailedStarts = map[string]time.Time{"exporter": s.started.Add(lastStart)}
					}
				})

				if tt.failsWithin == 0 {
					f.job(1, "v2").succeeds()
					return
				}
				f.job(1, "v2").fails("it keeps crashing")
				f.ordered("deploy,rollback", "")
				f.change(0, func(*server) {
					if ran > tt.failsWithin {
						t.Errorf("the release has run for %v", ran)
					}
				})
			})
		})
	}
}

func TestSlowInstallNamesTheTimeout(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.waitIn(0, "", 21*time.Second)
		f.job(1, "v2").fails("a unit that stops slowly, raise -timeout")
	})
}
