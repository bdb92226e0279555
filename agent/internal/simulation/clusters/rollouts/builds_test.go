package rollouts

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

func digestOf(release string, build int) string {
	return fmt.Sprintf("sha256:%060x%04d", release, build)
}

// pull stands for the installer's choice of a build. The fleet's mu is held.
func (in *installer) pull(o protocol.Order) error {
	in.tested = o.Builds.Of("web:" + o.Release)
	if in.lacksBuild && in.tested != nil && !o.Alone {
		return errors.New("the image is not the build that its deploy has tested")
	}
	return nil
}

// runBuild makes the present hosts report a build of each release.
func (f *fleet) runBuild(build int) {
	for i := range f.hosts {
		f.change(i, func(s *server) {
			s.root.amend = func(r *protocol.Report) {
				r.Digests = protocol.Digests{protocol.ImageKey("web:" + r.Order.Release): digestOf(r.Order.Release, build)}
			}
		})
	}
}

func (f *fleet) installsEverywhere(release string) {
	f.t.Helper()
	f.key = api.DeployKey("web")
	f.settles(release, len(f.hosts))
}

// wantTested checks the digests that the last install of a host has got.
func (f *fleet) wantTested(i int, release string, want ...string) {
	f.t.Helper()
	f.installsEverywhere(release)
	f.change(i, func(s *server) {
		if !slices.Equal(s.root.tested, want) {
			f.t.Errorf("%s has got the digests %q, want %q", name(i), s.root.tested, want)
		}
	})
}

func withInstaller(s *server) { s.root = new(installer) }

func TestLateHostsGetTheTestedBuild(t *testing.T) {
	withInstallers(t, 3, func(_ *testing.T, f *fleet) {
		// The deploy of v1 has stored no digest.
		f.add(false, withInstaller)
		f.wantTested(3, "v1")

		f.runBuild(1)
		f.kill(3)
		f.seesFailed(0, 3)
		f.job(0, "v2").succeeds()
		f.wantTested(0, "v2")
		f.boot(3)
		f.wantTested(3, "v2", digestOf("v2", 1))

		// Neither failed deploys nor a repair, which reaches one host, displace the builds.
		f.runBuild(2)
		for range 4 {
			f.job(0, "500").fails("web keeps v2")
		}
		f.change(1, func(s *server) { s.root.drift = api.DifferenceStopped })
		time.Sleep(time.Second)
		f.job(0, "v2").succeeds()
		f.wantTested(1, "v2", digestOf("v2", 1))
		f.add(false, withInstaller)
		f.wantTested(4, "v2", digestOf("v2", 1))

		// A restart tests the builds that the tags name then.
		f.job(0, "", func(r *client.DeployRequest) { r.Options.Restart = true }).succeeds()
		f.add(false, withInstaller)
		f.wantTested(5, "v2", digestOf("v2", 2))
	})
}

func TestUndoGetsTheTestedBuild(t *testing.T) {
	withInstallers(t, 2, func(_ *testing.T, f *fleet) {
		f.runBuild(1)
		f.job(0, "v2").succeeds()
		f.job(0, "v3").succeeds()
		f.add(false, withInstaller)
		f.installsEverywhere("v3")

		f.job(0, "", undoing).succeeds()
		f.wantTested(2, "v2", digestOf("v2", 1))
	})
}

// The first comparison of a large store brings its entries in many answers, by the hashes of their keys.
// The records of each deploy have other keys, so some follow the release.
func TestNewHostAwaitsTheRecordsOfItsRelease(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.runBuild(1)
		cl := f.client(0)
		for i := range 600 {
			_, err := cl.KVWrite(t.Context(), api.KVWrite{Key: fmt.Sprint("filler/", i), Value: make([]byte, 7<<10)})
			f.must(err)
		}
		time.Sleep(10 * time.Second)

		for i := 2; i < 7; i++ {
			release := fmt.Sprint("v", i)
			f.job(0, release).succeeds()
			f.add(false, withInstaller)
			f.wantTested(i, release, digestOf(release, 1))
		}
	})
}

func TestHostWithoutTheBuildServesOnlyAlone(t *testing.T) {
	withInstallers(t, 2, func(t *testing.T, f *fleet) {
		f.runBuild(1)
		f.job(0, "v2").succeeds()
		f.add(false, func(s *server) {
			s.root = &installer{lacksBuild: true}
			s.release = "v1" // of its machine image
			s.configured = true
		})
		serves := func() bool { return web(f.hosts[2].agent, name(2)).Available() }

		// By now, the pauses between its tries are minutes long.
		time.Sleep(12 * time.Minute)
		f.kill(0)
		f.seesFailed(1, 0)
		if h := f.deploys(1).Hosts[2]; serves() || h.State == api.HostReady {
			t.Fatalf("beside another host: %+v", h)
		}

		f.kill(1)
		harness.Within(t, 45*time.Second, time.Second, harness.That("the last host serves", serves))
		f.installsEverywhere("v2")
	})
}
