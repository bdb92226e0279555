package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/install/observe"
)

// configOutput is what both versions of Compose print, with a value that looks like a service.
const configOutput = `name: web
services:
  app:
    command:
      - |
        image: other:` + marker + `
    environment:
      image: x
    image: registry.example.com/web:` + marker + `
    restart: unless-stopped
    depends_on:
      db:
        condition: service_started
  db:
    image: postgres:17
    environment:
      app: x
  edge:
    links:
    - proxy:alias
  proxy:
    depends_on:
      app:
        condition: service_started
  sidecar:
    network_mode: service:1
  '1':
    image: 'worker:` + marker + `'
  tools:
    image: tools:` + marker + `
    depends_on:
    - app
    profiles:
    - debug
volumes:
  data:
    image: ` + marker + "\n"

// fakeHost has Compose 1, and a registry that lacks the release "none".
type fakeHost struct {
	Installer
	config    string
	onRun     func(context.Context, Command) error
	untrusted string
	state     string // of the container of a worker
	fresh     bool   // there are no containers
	closed    bool   // the port of the service
	running   string // services and their containers

	mu     sync.Mutex
	runs   []string
	images []string
}

func newFakeHost(t *testing.T, compose bool) *fakeHost {
	if runtime.GOOS == "windows" {
		t.Skip("installs need systemd")
	}
	dir := t.TempDir()
	h, spec := &fakeHost{config: configOutput, state: "true true 0 0"}, Spec{Service: "web", Program: filepath.Join(dir, "install")}
	if compose {
		spec = Spec{Service: "web", Compose: filepath.Join(dir, "compose.yaml")}
	}
	must(t, os.WriteFile(spec.Source(), nil, 0o755))
	h.Installer = Installer{spec, h, filepath.Join(dir, "state"), io.Discard}
	return h
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h *fakeHost) Run(ctx context.Context, c Command) error {
	line := strings.Join(c.Args[1:], " ")
	h.mu.Lock()
	h.runs = append(h.runs, strings.TrimPrefix(line, "-f "+h.Compose+" "))
	image, pulls := strings.CutPrefix(line, "pull --quiet -- ")
	if pulls && !strings.HasSuffix(image, ":none") {
		h.images = append(h.images, image)
	}
	h.mu.Unlock()
	if pulls && strings.HasSuffix(image, ":none") {
		return errors.New("manifest unknown")
	}
	if h.onRun != nil {
		return h.onRun(ctx, c)
	}
	return nil
}

func (h *fakeHost) Output(_ context.Context, c Command) (string, error) {
	last := c.Args[len(c.Args)-1]
	switch line := strings.Join(c.Args, " "); {
	case strings.HasPrefix(line, "docker compose"):
		return "", errors.New("no such command")
	case last == "config":
		return h.config, nil
	case strings.HasPrefix(line, "docker image inspect") && !slices.Contains(h.images, last):
		return "", errors.New("no such image")
	case strings.HasPrefix(line, "docker image rm"):
		h.images = slices.DeleteFunc(h.images, func(image string) bool { return image == last })
	case strings.HasPrefix(line, "docker ps"):
		return h.running, nil
	case strings.Contains(line, " ps ") && !h.fresh:
		return "abc\n", nil
	case strings.HasPrefix(line, "docker inspect"):
		return "abc worker " + h.state + "\n\n", nil
	case strings.HasPrefix(line, "docker logs"):
		return "starting\nno database\nstarting\nno database\n", nil
	}
	return "", nil
}

func (h *fakeHost) Trust(path string) error {
	if filepath.Base(path) == h.untrusted {
		return errors.New("untrusted")
	}
	return nil
}

func (h *fakeHost) Observe(observe.Expected) observe.Source { return nil }

func (h *fakeHost) Listens(context.Context, uint16) bool { return !h.closed }

// expect installs a release, and checks the error and the commands that have run.
func (h *fakeHost) expect(t *testing.T, release, fault string, runs ...string) {
	t.Helper()
	h.runs = nil
	err := h.Install(t.Context(), Order{Release: release})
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
	must(t, os.WriteFile(h.path(".json"), []byte(`{"format": 2}`), 0o600))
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
	h.untrusted, h.config = "", "services:\n  app:\n    image: web:latest\n"
	h.expect(t, "v1", "${RELEASE}")
	must(t, os.WriteFile(filepath.Join(filepath.Dir(h.Compose), "compose.override.yml"), nil, 0o644))
	h.expect(t, "v1", "only one file")
}

var replacement = []string{"up --detach --no-recreate db", "up --detach --no-deps --force-recreate app 1 proxy sidecar edge"}

func pullsAndReplaces(release string) []string {
	return append([]string{"pull --quiet -- registry.example.com/web:" + release, "pull --quiet -- worker:" + release}, replacement...)
}

func TestCompose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testCompose)
}

func testCompose(t *testing.T) {
	h := newFakeHost(t, true)
	h.images = []string{"registry.example.com/web:own", "worker:own"}
	h.fresh = true
	h.expect(t, "own", "", "up --detach --no-recreate", replacement[1])
	h.fresh = false
	h.expect(t, "v1", "", pullsAndReplaces("v1")...)
	h.expect(t, "none", "manifest unknown", "pull --quiet -- registry.example.com/web:none")
	h.expect(t, "v1", "")
	for _, release := range []string{"v2", "v3", "v4"} { // as after failed checks
		h.expect(t, release, "", pullsAndReplaces(release)...)
		h.expect(t, "v1", "", replacement...)
	}
	workers := slices.DeleteFunc(h.images, func(image string) bool { return !strings.HasPrefix(image, "worker") })
	if want := []string{"worker:own", "worker:v1", "worker:v3", "worker:v4"}; !slices.Equal(workers, want) {
		t.Errorf("got the images %q, want %q", workers, want)
	}
	if env, err := os.ReadFile(filepath.Join(filepath.Dir(h.Compose), ".env")); string(env) != "RELEASE=v1\n" {
		t.Errorf(".env has %q, %v", env, err)
	}
}

func TestComposeWarnings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ restart, running, want string }{
		{"always", "app web-app-1\ntools web-tools-1\n", "[]"},
		{"on-failure", "", "app stays down after a reboot"},
		{"always", "app web-app-1\njobs web-jobs-1\n", "docker rm -f web-jobs-1"},
	} {
		h := newFakeHost(t, true)
		h.config, h.running = strings.Replace(configOutput, "unless-stopped", tt.restart, 1), tt.running
		if warnings, err := h.Check(t.Context()); err != nil || !strings.Contains(fmt.Sprint(warnings), tt.want) {
			t.Errorf("got %q, %v; want %s", warnings, err, tt.want)
		}
	}
}

func TestContainersThatCrash(t *testing.T) {
	t.Parallel()
	const log, single = "worker has exited: starting | no database", "services:\n  app:\n    image: web:" + marker
	for _, tt := range []struct {
		name, config, state string
		closed, upFails     bool
		fault               string
		took                time.Duration
	}{
		{name: "an exit", config: single, closed: true, state: "false true 0 1", fault: log},
		{name: "an exit with 0", config: single, closed: true, state: "false true 0 0", fault: log},
		{name: "restarts", config: single, closed: true, state: "true true 3 1", fault: log, took: startWatch},
		{name: "a slow start", config: single, closed: true, state: "true true 0 0", took: startWatch},
		{name: "an open port", config: single, state: "true true 0 0"},
		{name: "a worker beside an open port", config: configOutput, state: "true true 3 1", fault: log, took: startWatch},
		{name: "a migration", config: configOutput, upFails: true, state: "false true 0 1", fault: log},
		{name: "a port in use", config: single, upFails: true, state: "false false 0 128", fault: "up has failed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, start := newFakeHost(t, true), time.Now()
			h.config, h.state, h.closed = tt.config, tt.state, tt.closed
			h.onRun = func(_ context.Context, c Command) error {
				if tt.upFails && slices.Contains(c.Args, "--force-recreate") {
					return errors.New("up has failed")
				}
				return nil
			}
			err := h.Install(t.Context(), Order{Release: "v1"})
			if took := time.Since(start).Truncate(time.Second); took != tt.took || (err == nil) != (tt.fault == "") || !strings.Contains(fmt.Sprint(err), tt.fault) {
				t.Errorf("%s: got %v after %v, want %q after %v", tt.name, err, took, tt.fault, tt.took)
			}
		})
	}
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
	must(t, Request(t.Context(), socket, Order{Release: "v1"}))
	candidate, kill := context.WithCancel(t.Context())
	running.Go(func() {
		<-began
		kill()
	})
	if Request(candidate, socket, Order{Release: "slow"}) == nil {
		t.Error("the stopped install has succeeded")
	}
	must(t, Request(t.Context(), socket, Order{Release: "v1"}))
	if want := []string{"v1", "slow", "stopped", "v1"}; !slices.Equal(h.runs, want) {
		t.Errorf("got %q, want %q", h.runs, want)
	}
}

func TestRootChecksTheRelease(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	for _, request := range []string{`{"release": "../x"}`, `{}`, "v1\n", `{"release": "` + strings.Repeat("a", maxMessage) + `"}`} {
		if err := h.Serve(t.Context(), strings.NewReader(request), io.Discard); err == nil || len(h.runs) > 0 {
			t.Errorf("%.40s: got %v, and %q has run", request, err, h.runs)
		}
	}
}

func TestWithRelease(t *testing.T) {
	t.Parallel()
	for env, want := range map[string]string{
		"":                                    "RELEASE=v2\n",
		"A=1":                                 "A=1\nRELEASE=v2\n",
		"A=\xff\r\nRELEASE=\"v1\"\r\nB=2\r\n": "A=\xff\r\nRELEASE=v2\r\nB=2\r\n",
		"\uFEFFRELEASE=v1":                    "\uFEFFRELEASE=v2",
		"export RELEASE=v0\nRELEASE =v1\n":    "export RELEASE=v2\nRELEASE =v2\n",
		"#RELEASE=v1\nMY_RELEASE=v1\n":        "#RELEASE=v1\nMY_RELEASE=v1\nRELEASE=v2\n",
	} {
		if got := withRelease(env, "v2"); got != want {
			t.Errorf("%q: got %q, want %q", env, got, want)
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

func TestUnitsKeepTheSpec(t *testing.T) {
	t.Parallel()
	for _, want := range []Spec{{Service: "web", Compose: "/srv/my web/compose.yaml", Port: 8080}, {Service: "a.b:c", Program: "/opt/é"}} {
		if got, ok := ParseServer(want.ServerText("/usr/bin/gossip")); !ok || got != want || CheckPath(want.Source()) != nil {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	for _, path := range []string{"/a\nExecStart=x", `/a"b`, `/a\b`, "/$HOME", "/%h", "/`id`"} {
		if CheckPath(path) == nil {
			t.Errorf("%q is accepted", path)
		}
	}
}

func TestCheckNamesAScriptThatCannotStart(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	for text, want := range map[string]string{
		"#!/bin/sh\nprintf '\r'\n": "<nil>", "#! /usr/bin/env python3": "<nil>", "\x7fELF\r\n": "<nil>",
		"": "#!/bin/sh", "set -e\n": "#!/bin/sh", "\n#!/bin/sh\n": "#!/bin/sh",
		"\uFEFF#!/bin/sh\n": "byte order mark", "\xff\xfe#\x00!\x00": "UTF-8", "#!/bin/sh\r\nset -e\r\n": "CRLF",
	} {
		must(t, os.WriteFile(h.Program, []byte(text), 0o755))
		if _, err := h.Check(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
