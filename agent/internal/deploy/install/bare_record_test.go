package install

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestRecordOfEarlierRelease(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		// 0.5.0 has installed the same release again.
		must(h.t, writeState(h.path(recordFile), record{Format: 1, Release: "v1", Source: h.Compose, Images: []images{{Release: "v1"}}}))
		h.want(h.last().Order.Rollout, "")
		differences := func() any { return h.report().Observed.Differences }
		h.want(differences(), "[]")
		h.remove(h.find("proxy").ID)
		h.want(differences(), "[{missing proxy *")

		must(h.t, os.Remove(h.path(detailsFile)))
		must(h.t, os.Chtimes(h.path(recordFile), time.Now(), time.Now()))
		for _, edit := range [][2]string{{"worker:", "jobs:"}, {"shop:", "store:"}, {"services:", "]["}, {"][", "services:"}, {"store:", "shop:"}} {
			h.edit(edit[0], edit[1])
			h.want(differences(), "[]")
			h.want(h.do(protocol.ForDeploy, "v1", "a"), "skipped")
		}
		h.find("app").Config.Image, h.find("app").Created = "shop:v0", time.Now().Add(time.Second)
		h.want(differences(), "[{wrong-image app *")
		h.want(h.do(protocol.ForDeploy, "v1", "a"), "[stopped worker*")
	})
}

// TestStateOfEarlierVersions removes what 0.6.0 has not saved.
func TestStateOfEarlierVersions(t *testing.T) {
	t.Parallel()
	for _, changes := range []bool{false, true} {
		withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
			s, err := tr.load()
			s.History, s.Last.Checksums, s.Last.Actions, s.Last.Expected.Others = plan.History{}, nil, nil, nil
			for i := range s.Last.Services {
				s.Last.Services[i].Definition = compose.Definition{}
			}
			must(m.t, errors.Join(err, tr.save(s)))
			before := tr.processes()
			m.want(tr.try("", false, firstRelease()), "[] []")
			m.want(tr.processes(), fmt.Sprint(before))
			if changes {
				next.editions["secret"]++
				next.editions["data"]++
				m.want(tr.deployed(next), "*volume web_data*definition of db*-force")
				return
			}
			order, oneShot := tr.order(protocol.ForDeploy), m.find("migrate").ID
			m.want(tr.succeeded(tr.send(order, next)).Warnings, "[]")
			m.want(m.find("migrate").ID == oneShot, "false")
			tr.rollBack(order, firstRelease())
			tr.compareWithNewHosts()
		})
	}
}
