package rollouts

import (
	"testing"
	"time"
)

func TestFailedInstallIsRepeatedWithADrain(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		f.job(0, "v2").succeeds()
		f.change(2, func(s *server) { s.full = true })
		f.job(0, "", undoing).fails("has failed on web2")
		time.Sleep(10 * time.Minute)
		f.change(2, func(s *server) { s.full = false })
		f.job(0, "v1").succeeds()
		f.endsWith("v1")
	})
}
