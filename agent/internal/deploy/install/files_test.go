package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// keyedHost is a fakeHost with a host key.
type keyedHost struct {
	*fakeHost
	key bundle.DeployKey
}

func addKey(h *fakeHost) keyedHost {
	key, err := bundle.NewKey(h.Service)
	must(h.t, errors.Join(err, h.SetKeys(h.t.Context(), Keys{key.Host()})))
	return keyedHost{h, key}
}

func withKey(t *testing.T, test func(h keyedHost)) {
	withShop(t, func(h *fakeHost) { test(addKey(h)) })
}

// seal returns v1 with a password. edits are pairs of texts in the Compose file.
func (h keyedHost) seal(password string, edits ...string) []byte {
	compose := strings.NewReplacer(append(edits, "right", password)...).Replace(shopFile)
	value, _, err := h.key.Seal("v1", []bundle.File{{Name: "compose.yaml", Data: []byte(compose)}, {Name: ".env", Data: []byte("RELEASE=dev\n")}})
	must(h.t, err)
	return value
}

func (h keyedHost) send(purpose protocol.Purpose, value []byte, rollout string) string {
	return h.carry(protocol.Order{Purpose: purpose, Rollout: rollout}, value)
}

func (h keyedHost) wantOriginal() {
	h.t.Helper()
	h.want(h.running(), shopWith("v1"))
	h.want(h.read(h.Compose) == shopFile, "true")
}

func TestChangeToFiles(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.want(h.accepts().AnyTag, "true")
		db := *h.find("db")
		for _, id := range []string{"a", "b"} {
			h.want(h.send(protocol.ForDeploy, h.seal(id, "name: web", "name: other", `db: {image`, "cache: {image: redis}\n  db: {labels: {gossip.replace: true}, user: other, image"), id), "[]")
			h.want(h.last().Expected.Project, "web")
			h.want(h.read(h.envFile()) == "RELEASE=v1\n", "true")
			failed := h.find("db").ID
			h.want(h.do(protocol.ForRollback, "v1", id), "[]")
			h.wantOriginal()
			h.want(h.find("cache") == nil && h.find("db").ID != failed && h.find("db").Config.Labels[volumeLabel] == db.Config.Labels[volumeLabel], "true")
		}
		for _, purpose := range []protocol.Purpose{protocol.ForDeploy, protocol.ForRestart, protocol.ForRepair} {
			h.want(h.send(purpose, h.seal("good"), string(purpose)), "[]")
			h.want(*h.accepts(), "{[*] false v1}")
		}
		h.want(h.send(protocol.ForDeploy, h.seal("good"), "c"), "skipped")
		h.want(h.do(protocol.ForDeploy, "v2", "d"), "*only signed*")
		h.want(h.do(protocol.ForRollback, "", string(protocol.ForRepair)), "*only signed*")
		h.want(h.send(protocol.ForDeploy, h.seal("bad"), "e"), "[]")
		h.want(*h.accepts(), "{[*] false }")
		h.want(h.send(protocol.ForRollback, h.seal("good"), "e"), "[]")
		h.want(h.running(), "*PASSWORD=good *")

		must(h.t, h.SetKeys(h.t.Context(), nil))
		h.want(addKey(h.fakeHost).do(protocol.ForDeploy, "v1", "f"), "*only signed*")
		must(h.t, h.SetKeys(h.t.Context(), nil))
		h.want(h.accepts(), "<nil>")
		h.want(h.do(protocol.ForDeploy, "v1", "f"), "[]")
		h.wantOriginal()
	})
}

func TestWithdrawnFiles(t *testing.T) {
	withShop(t, func(plain *fakeHost) {
		must(plain.t, os.RemoveAll(plain.StateDir)) // as if the user had started the containers
		h := addKey(plain)
		h.Project = "web"
		for _, id := range []string{"a", "b"} {
			h.want(h.send(protocol.ForDeploy, h.seal(id), id)+h.do(protocol.ForRollback, "", id), "[][]")
			h.wantOriginal()
		}
		h.all = nil
		must(h.t, os.Remove(h.Compose))
		h.want(h.send(protocol.ForDeploy, h.seal("c"), "c")+h.do(protocol.ForRollback, "", "c"), "[][]")
		h.want(fmt.Sprint(len(h.all), h.AwaitsFiles()), "0 true")
	})
}

func TestRetiredNameIsUsedWithoutFiles(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.Project = "web"
		must(h.t, os.Remove(h.Compose))
		h.all = nil
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
		must(h.t, errors.Join(h.Forget(h.t.Context()), h.SetKeys(h.t.Context(), nil)))

		journal := h.path(journalFile)
		h.want(strings.Contains(h.do(protocol.ForDeploy, "v2", "b"), "delete "+journal), "true")
		must(h.t, os.Remove(journal))
		h.want(h.do(protocol.ForDeploy, "v2", "c"), "[]")
	})
}

// The journal has the host's own files from before, so a running service must keep it.
func TestReleaseWithoutComposeFile(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.Project = "web"
		must(h.t, os.Remove(h.Compose))
		h.all = nil
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")

		value, _, err := h.key.Seal("v2", []bundle.File{{Name: "other"}})
		must(h.t, err)
		h.want(h.send(protocol.ForDeploy, value, "b"), "the release lacks *compose.yaml*; add it with -files")
	})
}

func TestSidecarFollowsASharedPassword(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
		const changed = "db: {environment: {SHARED: b}, "
		h.want(h.send(protocol.ForDeploy, h.seal("b", "db: {", changed), "b"), "*definition of db*if it shares an env file, give it its own*-force")
		h.want(h.send(protocol.ForDeploy, h.seal("b", "db: {", changed+"labels: {gossip.replace: true}, "), "c"), "[]")
		h.want(h.running(), "*SHARED=b*")
		h.want(h.send(protocol.ForUndo, h.seal("a"), "d"), "[]")
		h.want(strings.Contains(fmt.Sprint(h.running()), "SHARED"), "false")
	})
}

func TestOriginalReturnsOnlyWithForce(t *testing.T) {
	withKey(t, func(h keyedHost) {
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
		value, _, err := h.key.Seal("v1", []bundle.File{{Name: "other"}})
		must(h.t, err)
		h.want(h.send(protocol.ForDeploy, value, "b"), "the release lacks compose.yaml*-force")
		h.want(h.running(), "*PASSWORD=a *")
		h.want(h.carry(protocol.Order{Purpose: protocol.ForDeploy, Force: true}, value), "[-force has accepted that the release lacks compose.yaml*]")
		h.wantOriginal()
	})
}

func TestDirWithUnit(t *testing.T) {
	h := addKey(newFakeHost(t, false))
	h.Program, h.Dir, h.Units = "", t.TempDir(), []string{"nginx.service"}
	h.onRun = func(context.Context, Command) error {
		if entries, _ := os.ReadDir(h.Dir); len(entries) > 0 {
			return errors.New("secret")
		}
		return nil
	}
	h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "the unit nginx.service does not start")
	h.want(h.do(protocol.ForRollback, "", "a"), "[]")
	h.want(h.runs, "[restart nginx.service]")

	h.Units = []string{"php.service", "nginx.service"}
	h.onRun = func(context.Context, Command) error { return nil }
	h.want(h.send(protocol.ForDeploy, h.seal("b"), "b"), "[]")
	h.want(h.runs, "[restart php.service nginx.service]")
	last, err := h.Last(t.Context())
	must(t, err)
	h.want(last.Expected.Units(), "[php.service nginx.service]")

	h.FileMode = 0o640
	parsed, _ := ParseServer(h.ServerText("/gossip"))
	h.want(parsed, fmt.Sprint(h.Spec))
}

func TestAnyRequestFinishesTheJournal(t *testing.T) {
	withKey(t, func(h keyedHost) {
		obstacle := absolute(h.folder(), ".gossip-new")
		must(h.t, os.MkdirAll(obstacle+"/x", 0o700))
		h.want(h.send(protocol.ForDeploy, h.seal("new"), "a"), "cannot write the files*")
		must(h.t, os.RemoveAll(obstacle))
		h.want(h.Serve(h.t.Context(), strings.NewReader(`{"release": "v9"}`), io.Discard), "*only signed*")
		h.want(strings.Contains(h.read(h.Compose), "PASSWORD: new"), "true")
		h.want(h.do("", "v1", ""), "[]")
		h.wantOriginal()
	})
}
