package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestCheck(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ from, to, file, boot, want string }{
		{want: "[] <nil>"},
		{from: "always", to: "on-failure", want: "[app stays down after a reboot*"},
		{from: "worker: {", to: "worker: {stop_grace_period: 10m, ", want: "[]*"},
		{from: "worker:", to: "jobs:", want: "*'sudo docker stop worker'] <nil>"},
		{from: "shop:", want: "[a deploy can run images of other repositories*"},
		{from: "shop:", to: "host:5000/", want: "[a deploy can run images of other repositories*"},
		{from: "nginx", to: "nginx, env_file: [{path: theirs}]", want: "[untrusted] <nil>"},
		{from: "nginx", to: "nginx, env_file: $FILE", want: "*$FILE is not checked*"},
		{from: "nginx", to: "nginx, extends: {file: theirs}", want: "[] untrusted"},
		{from: "name: web", to: "include: [{path: [part]}]", file: "part", want: "[] untrusted"},
		{file: "compose.override.yml", want: "[deploys ignore *] <nil>"},
		{boot: "disabled\n", want: "[Docker does not start at boot*"},
	} {
		withShop(t, func(h *fakeHost) {
			h.untrusted, h.answers = "theirs", map[string]string{"systemctl is-enabled": tt.boot}
			h.edit(tt.from, tt.to)
			h.write(cmp.Or(tt.file, "unused"), "include: [compose.yaml, theirs]")
			h.want(fmt.Sprint(h.Check(h.t.Context())), tt.want)
			h.want(h.do(protocol.ForDeploy, "v2", "a"), "[*]") // an existing unit keeps deploying
		})
	}
}

// realCompose answers with Compose 2 where that needs no daemon.
type realCompose struct {
	*fakeHost
	program string
}

func (r realCompose) Output(ctx context.Context, c Command) (string, error) {
	if c.Args[1] != "compose" {
		return r.fakeHost.Output(ctx, c)
	}
	c.Args = append([]string{r.program}, c.Args[2:]...)
	return systemd{}.Output(ctx, c)
}

func TestRealComposeResolvesAndReadsSavedSettings(t *testing.T) {
	t.Parallel()
	cache, _ := os.UserCacheDir()
	program := filepath.Join(cache, "gossip", "docker-compose", "bin", "docker-compose")
	if testing.Short() {
		t.Skip("starts docker-compose")
	}
	if _, err := os.Stat(program); err != nil {
		t.Skip(program, "is not installed")
	}
	h, ctx := newFakeHost(t, true), t.Context()
	h.System = realCompose{h, program}
	h.write(".env", "COMPOSE_FILE='compose.yaml:more.yaml' # both\r\nexport COMPOSE_PROFILES=jobs\nCOMPOSE_PROJECT_NAME=shop\n")
	h.write("secrets", "A='x$y'\nB=010\nC=\"a\\n b\"\n")
	h.write("more.yaml", `services:
  tools: {image: "tools:${RELEASE}", profiles: [debug]}
  worker:
    profiles: [jobs]
    env_file: secrets
    environment: [D]
    depends_on: {tools: {condition: service_started, required: false}}`)
	var err error
	h.Spec, err = h.Resolve(ctx)
	h.want(fmt.Sprint(h.Project, h.Overrides, err), "shop[*/more.yaml] <nil>")
	p, err := h.readProject(ctx)
	h.want(fmt.Sprint(p.active.Released().Names(), err), "[app migrate worker] <nil>")
	all, err := p.compose.OfAllProfiles(ctx)
	h.want(fmt.Sprint(all.Released().Names(), err), "[app migrate tools worker] <nil>")

	saved, err := p.readSettings(ctx, "v1", h.read(h.envFile()))
	must(t, errors.Join(err, os.Mkdir(h.StateDir, 0o700)))
	h.write(".env", "D=later\n")
	h.write("secrets", "A=later\nE=later\n")
	p, err = h.savedProject(ctx, installed{Saved: saved, Expected: observe.Expected{Project: "shop"}})
	must(t, err)
	env, err := json.Marshal(p.compose.Environment("worker"))
	must(t, err)
	h.want(string(env), `{"A":"x$y","B":"010","C":"a\n b","D":null}`)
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
