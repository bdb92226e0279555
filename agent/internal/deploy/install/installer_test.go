package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect installs a release, and checks the error and the commands that have run.
func (h *fakeHost) expect(t *testing.T, release, fault string, runs ...string) {
	t.Helper()
	h.runs = nil
	err := h.Install(t.Context(), protocol.Order{Release: release}, nil)
	if (err != nil) != (fault != "") || !strings.Contains(fmt.Sprint(err), fault) || !slices.Equal(h.runs, runs) {
		t.Fatalf("%q: got %v and %q, want %q and %q", release, err, h.runs, fault, runs)
	}
}

func TestOnlyASuccessfulInstallIsSkipped(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	h.onRun = func(_ context.Context, c Command) error {
		return map[string]error{"bad": errors.New("half done")}[c.Release]
	}
	h.expect(t, "v1", "", "v1")
	h.expect(t, "v1", "")
	h.expect(t, "bad", "half done", "bad")
	h.expect(t, "v1", "", "v1")
	must(t, h.Forget(t.Context()))
	h.expect(t, "v1", "", "v1")
	must(t, os.WriteFile(h.path(".json"), []byte(`{"format": 1, "rel`), 0o600))
	h.expect(t, "v1", "", "v1")

	must(t, os.Rename(h.Program, h.Program+"2"))
	h.Program += "2"
	h.expect(t, "v1", "", "v1")
	must(t, os.WriteFile(h.path(".json"), []byte(`{"format": 3}`), 0o600))
	h.expect(t, "v2", "format")
}

func TestRefusalsRunNothing(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	h.expect(t, "v1", "", "v1")
	for _, release := range []string{"../x", "-rf", "a b", "$(id)", "v2\n"} {
		h.expect(t, release, "invalid release")
	}
	h.untrusted = "install"
	h.expect(t, "v2", "untrusted")
	h.untrusted = ""
	must(t, os.Chmod(h.Program, 0o644))
	h.expect(t, "v2", "chmod +x")
	h.expect(t, "v1", "")

	h = newFakeHost(t, true)
	for _, h.untrusted = range []string{"compose.yaml", ".env"} {
		h.expect(t, "v1", "untrusted")
	}
	h.untrusted = ""
	h.edit("${RELEASE}", "latest")
	h.expect(t, "v1", "${RELEASE}")
}

// TestRollbackWaitsForTheStoppedInstall uses the socket, as a handler that a rollout kills does.
func TestRollbackWaitsForTheStoppedInstall(t *testing.T) {
	t.Parallel()
	h, began := newFakeHost(t, false), make(chan struct{})
	h.onRun = func(ctx context.Context, c Command) error {
		if c.Release == "slow" {
			close(began)
			<-ctx.Done()
			return h.Run(ctx, Command{Args: []string{"", "stopped"}})
		}
		return ctx.Err()
	}
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	must(t, err)
	defer os.RemoveAll(dir)
	listener, err := net.Listen("unix", filepath.Join(dir, "s"))
	must(t, err)
	var running sync.WaitGroup
	defer running.Wait()
	defer listener.Close()
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() {
				defer conn.Close()
				_ = h.Serve(t.Context(), conn, conn)
			})
		}
	})
	socket := listener.Addr().String()
	must(t, protocol.Request(t.Context(), socket, protocol.Order{}, []byte("v1")))
	candidate, kill := context.WithCancel(t.Context())
	running.Go(func() {
		<-began
		kill()
	})
	if protocol.Request(candidate, socket, protocol.Order{}, []byte("slow")) == nil {
		t.Error("the stopped install has succeeded")
	}
	must(t, protocol.Request(t.Context(), socket, protocol.Order{}, []byte("v1")))
	if want := []string{"v1", "slow", "stopped", "v1"}; !slices.Equal(h.runs, want) {
		t.Errorf("got %q, want %q", h.runs, want)
	}
}

func TestRootChecksTheRelease(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	for _, request := range []string{`{"release": "../x"}`, `{}`, "v1\n", `{"release": "` + strings.Repeat("a", protocol.MaxMessage) + `"}`} {
		if err := h.Serve(t.Context(), strings.NewReader(request), io.Discard); err == nil || len(h.runs) > 0 {
			t.Errorf("%.40s: got %v, and %q has run", request, err, h.runs)
		}
	}
}

func TestTail(t *testing.T) {
	t.Parallel()
	half := strings.Repeat("é", maxTail/2)
	for output, want := range map[string]string{
		"\n":                          "no output",
		"10%\r100%\n\n  no\tspace \n": "10% | 100% | no space",
		half + half + "\ncause\xff\n": "cause?",
		half + "middle" + half:        half + " ... " + half,
	} {
		if got := tail(output); got != want {
			t.Errorf("%q: got %q, want %q", output, got, want)
		}
	}
}

func TestWhichOrdersInstall(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		saved := h.read(h.path(recordFile)) + h.read(h.path(detailsFile))
		h.want(h.do(protocol.ForDeploy, "v1", "a"), "skipped")
		h.want(h.do(protocol.ForDeploy, "none", "b"), "manifest unknown")
		h.want(h.do(protocol.ForRollback, "v1", "b"), "skipped")
		h.remove(h.find("worker").ID)
		h.want(h.do("", "v1", ""), "skipped")
		h.want(h.do(protocol.ForDeploy, "v1", "first"), "skipped")
		h.want(h.read(h.path(recordFile))+h.read(h.path(detailsFile)), saved)
		for _, purpose := range []protocol.Purpose{protocol.ForDeploy, protocol.ForRepair, protocol.ForRestart} {
			h.want(h.do(purpose, "v1", string(purpose)), "[]")
			h.want(h.do(purpose, "v1", string(purpose)), "skipped")
		}
		h.want(h.do(protocol.ForRollback, "", "restart"), "skipped")
		h.want(h.running(), shopWith("v1"))
		h.want(h.Has(protocol.Order{Release: "v1"}.ID()), "false")
		h.want(h.LogOf(h.t.Context(), "restart"), "app | log of shop:v1\n")
		h.want(strings.Contains(h.read(h.path(detailsFile)), "PASSWORD"), "false")
	})
}
