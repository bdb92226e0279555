package rollouts

import (
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// downloads is how an installer answers them.
type downloads struct {
	takes          time.Duration
	failures       int  // of the next ones
	unknown        bool // the download fails for another reason than a missing image
	begun, stopped int
}

func (f *fleet) serveDownload(s *server, closed <-chan struct{}) map[string]any {
	var d downloads
	f.change(s.index, func(s *server) {
		d = s.root.downloads
		s.root.downloads.begun++
	})
	select {
	case <-time.After(d.takes):
	case <-closed:
		f.change(s.index, func(s *server) { s.root.downloads.stopped++ })
		return nil
	}
	switch {
	case d.takes > 0 && slices.Contains(f.drained(), name(s.index)):
		f.t.Errorf("%s is drained during its download", name(s.index))
	case d.unknown:
		return map[string]any{"error": "invalid release"}
	case d.begun < d.failures:
		return map[string]any{"error": "manifest unknown", "missing_image": true}
	}
	return map[string]any{}
}

func (f *fleet) setDownloads(list ...downloads) {
	for i, d := range list {
		f.change(i, func(s *server) { s.root.downloads = d })
	}
}

func (f *fleet) downloaded(i, begun, stopped int) {
	f.t.Helper()
	f.change(i, func(s *server) {
		if d := s.root.downloads; d.begun != begun || d.stopped != stopped {
			f.t.Errorf("%s has begun %d downloads and stopped %d, want %d and %d", name(i), d.begun, d.stopped, begun, stopped)
		}
	})
}

func TestDownloadIsPaidOnce(t *testing.T) {
	withInstallers(t, 4, func(t *testing.T, f *fleet) {
		timed := func(release string, takes time.Duration) time.Duration {
			f.setDownloads(slices.Repeat([]downloads{{takes: takes}}, 4)...)
			start := time.Now()
			f.job(0, release, func(r *client.DeployRequest) { r.Options.Timeout = *seconds(60) }).succeeds()
			return time.Since(start)
		}
		if added := timed("v2", 20*time.Second) - timed("v3", 0); added < 15*time.Second || added > 25*time.Second {
			t.Errorf("a download of 20 s adds %v", added)
		}
		f.job(0, "", undoing).succeeds()
		for i := range 4 {
			f.downloaded(i, 1, 0)
		}
		f.endsWith("v2")
	})
}

func TestFailedDownloadCountsAtTheTurn(t *testing.T) {
	withInstallers(t, 4, func(_ *testing.T, f *fleet) {
		f.setDownloads(downloads{unknown: true}, downloads{failures: 1}, downloads{failures: 2}, downloads{takes: time.Hour})
		f.job(0, "v2").fails("web2 failed: manifest unknown")
		f.ordered("deploy,rollback", "deploy,rollback", "", "")
		f.endsWith("v1")
		f.downloaded(3, 1, 1)
	})
}

func TestEndlessDownload(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		f.must(f.maintain(2, true, false))
		f.setDownloads(downloads{takes: time.Hour}, downloads{}, downloads{})
		f.job(0, "v2").fails("did not finish in time")
		f.endsWith("v1")
		f.downloaded(0, 1, 1)
		f.downloaded(2, 0, 0)

		f.setDownloads(downloads{takes: time.Hour})
		older := f.job(0, "v2")
		f.awaitDeploy(0, func(api.Deploy) bool { return true })
		time.Sleep(time.Second)
		f.setDownloads(downloads{})
		f.job(1, "v3").succeeds()
		older.fails("v3")
		f.ordered("deploy", "deploy")
	})
}

func TestRefusedReleaseDrainsNoHost(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.change(0, func(s *server) { s.root.refusal = "the project lacks db" })
		f.change(1, func(s *server) { s.root.refusal = "the project lacks db" })
		f.change(0, func(*server) { f.maxDrained = 0 })
		f.job(0, "v2").fails("the project lacks db")
		f.ordered("", "")
		f.change(0, func(*server) {
			if f.maxDrained > 0 {
				t.Error("a host was drained")
			}
		})
		f.job(0, "v2", forcing).succeeds()
	})
}

func TestDeployWhoseDownloadExceedsTheTimeout(t *testing.T) {
	withDeploys(t, 3, func(t *testing.T, f *fleet) {
		f.slowDown(0, 35*time.Second)
		f.job(2, "v2").fails("has not finished in time")
		if h := f.deploys(2).Hosts[0]; h.Release != "v1" || h.State != api.HostReady {
			t.Errorf("got %+v", h)
		}
		f.ran("v2,v1", "", "")
	})
}
