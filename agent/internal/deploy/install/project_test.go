package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// withTrial runs a test on a model that has deployed firstRelease. next is a copy with another tag.
func withTrial(t *testing.T, test func(m *modelHost, tr *trial, next testRelease)) {
	needUnix(t)
	synctest.Test(t, func(t *testing.T) {
		m := newModelHost(t)
		tr, next := newTrial(t, m, filepath.Dir(m.folder())), firstRelease()
		tr.succeeded(tr.send(tr.order(protocol.ForDeploy), firstRelease()))
		next.tag++
		test(m, tr, next)
	})
}

// try returns the error of an install, or its warnings and the parts that drift.
func (tr *trial) try(purpose protocol.Purpose, force bool, r testRelease) string {
	order := tr.order(purpose)
	order.Force = force
	if err := tr.send(order, r); err != nil {
		return err.Error()
	}
	return fmt.Sprint(tr.succeeded(nil).Warnings, tr.drifting())
}

func (tr *trial) deployed(r testRelease) string { return tr.try(protocol.ForDeploy, false, r) }

func (tr *trial) drifting() (parts []string) {
	for _, d := range tr.report().Drift {
		parts = append(parts, d.Part)
	}
	return parts
}

func TestRemedyEndsTheDrift(t *testing.T) {
	t.Parallel()
	for changed, mode := range map[string]string{"secret": recreate, "db.conf": keep} {
		withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
			next.editions[changed]++
			m.want(tr.try(protocol.ForDeploy, true, next), "[*] [db]")
			exit(m.find("db"), 0)
			must(m.t, m.Run(m.t.Context(), Command{Args: []string{"docker", "compose", "-f", m.Compose, "up", "--no-deps", mode, "db"}, Dir: m.folder()}))
			m.want(tr.drifting(), "[]")
			next.tag++
			m.want(tr.deployed(next), "[] []")
			m.want(tr.deployed(firstRelease()), "*-force")
		})
	}
}

func TestAnotherVersionOfComposeIsNoChange(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		m.dialect = "isolation"
		order := tr.order(protocol.ForDeploy)
		m.want(tr.succeeded(tr.send(order, next)).Warnings, "[]")
		m.want(tr.rollBack(order, firstRelease()).Drift, "[]")
		m.dialect = "cgroup"
		m.want(tr.deployed(next), "[] []")
		m.dialect = ""
		next.editions["secret"]++
		m.want(tr.deployed(next), "*definition of db*-force")
	})
}

func TestFirstFilesOnAHostWithItsOwn(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		tr.plainUp(firstRelease())
		must(m.t, errors.Join(os.RemoveAll(tr.StateDir), tr.SetKeys(m.t.Context(), Keys{tr.key.Host()})))
		must(m.t, writeState(tr.path(recordFile), record{Format: 1, Release: "v0", Source: tr.Compose})) // as 0.5.0 does
		renamed := next.clone()
		renamed.rename("db", "postgres")
		m.want(tr.deployed(renamed), "*lacks db*-force")
		m.want(tr.deployed(next), "[] []")
	})
}

func TestPortMovesToANewProxy(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		next.services["proxy"] = testService{image: "stock:1", network: "back", port: 18000}
		next.edit("app", func(s *testService) { s.port = 0 })
		m.want(tr.deployed(next), "[] []")
		m.want(tr.try(protocol.ForUndo, false, firstRelease()), "[stopped proxy*] []")
		tr.compareWithNewHosts()
	})
}

func TestSameDeployRepairsDrift(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		m.want(tr.deployed(next), "[] []")
		exit(m.find("db"), 0)
		m.write("app.conf", "edited")
		m.want(tr.drifting(), "[db app.conf]")
		m.want(tr.report().Observed.Differences, "[]")
		m.want(tr.deployed(next), "[] []")
		tr.compareWithNewHosts()
	})
	h := addKey(newFakeHost(t, false))
	h.Dir = t.TempDir()
	h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
	w := watcher{in: h.Installer}
	h.want(w.report(t.Context()).Drift, "[]")
	h.write(filepath.Join(h.Dir, ".env"), "edited")
	must(t, os.Remove(filepath.Join(h.Dir, "compose.yaml")))
	h.want(w.report(t.Context()).Drift, "*edited or deleted: .env, compose.yaml*")
	h.want(h.send(protocol.ForRepair, h.seal("a"), "b"), "[]")
	h.want(h.report().Drift, "[]")
}

func TestComposeFileWithAnotherName(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		value, _, err := h.key.Seal("v2", []bundle.File{{Name: "docker-compose.yml", Data: []byte(shopFile)}})
		must(h.t, err)
		const problem = "the release has docker-compose.yml, but the host runs its own compose.yaml"
		h.want(h.download(string(value), "a"), problem+"*-force")
		h.want(h.send("", value, ""), "["+problem+"]")
		h.want(h.report().Drift, "*"+problem+"*")
	})
}

// A migration needs an "up" of its own, so the download takes over one of the other starts of Compose.
func TestStartsOfComposeWithFiles(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		h.Project = "web"
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
		h.download(string(h.seal("b")), "b")
		h.want(h.send(protocol.ForDeploy, h.seal("b"), "b"), "[]")
		h.want(len(where(h.outputs, func(line string) bool { return strings.HasPrefix(line, "docker compose") })), "2")
		h.want(len(h.runs), "2")
	})
}

func TestVolumeOfAWithdrawnRelease(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		must(m.t, tr.Install(m.t.Context(), protocol.Order{Purpose: protocol.ForRollback, Rollout: tr.report().Order.Rollout}, nil))
		next.editions["data"]++
		m.want(tr.deployed(next), "*volume web_data*-force")
		m.Wipe()
		m.want(tr.deployed(next), "[] []")
	})
}

func TestEditThatTheUserHasApplied(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		m.write(".env", "PASSWORD=edition-1\n")
		must(m.t, m.Run(m.t.Context(), Command{Args: []string{"docker", "compose", "-f", m.Compose, "up", "--no-deps", "db"}, Dir: m.folder()}))
		m.want(tr.try(protocol.ForRepair, false, firstRelease()), "[*] [db]")
		next.editions["secret"] = 1
		m.want(tr.deployed(next), "[] []")
		tr.compareWithNewHosts()
	})
}

func TestProgramMayChangeItsFiles(t *testing.T) {
	t.Parallel()
	h := addKey(newFakeHost(t, false))
	h.Dir = t.TempDir()
	h.onRun = func(context.Context, Command) error { return os.Remove(filepath.Join(h.Dir, ".env")) }
	h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
	h.want(h.report().Drift, "[]")
}
