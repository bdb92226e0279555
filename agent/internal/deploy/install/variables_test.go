package install

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

const (
	unsetRefusal = "Compose replaces a variable that is not set*, or use -force"
	unsetWarning = "[*Compose replaces a variable that is not set*]"
)

// warnOfVariables lets Compose warn of each $name in lower case.
func (h *fakeHost) warnOfVariables() {
	h.onOutput = func(_ context.Context, c Command) (string, error) {
		if c.Warnings == nil {
			return "", errNotModelled
		}
		text := h.resolved(c)
		variable := regexp.MustCompile(`\$([a-z]\w*)`)
		for _, m := range variable.FindAllStringSubmatch(text, -1) {
			fmt.Fprintf(c.Warnings, `level=warning msg="The \"%s\" variable is not set. Defaulting to a blank string."`+"\n", m[1])
		}
		return variable.ReplaceAllString(text, ""), nil
	}
}

func TestUnsetVariableWithFiles(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		h.warnOfVariables()
		refusal := h.download(string(h.seal("ab$hunter")), "a")
		h.want(refusal, unsetRefusal)
		h.want(strings.Contains(refusal, "hunter"), "false")
		h.wantOriginal()

		h.want(h.send("", h.seal("a$optional"), ""), unsetWarning)
		for _, lost := range []bool{false, true} {
			if lost {
				h.forgetInState("unset")
			}
			h.want(h.send(protocol.ForDeploy, h.seal("a$optional$hunter"), "b"), unsetRefusal)
			h.want(h.send(protocol.ForDeploy, h.seal(fmt.Sprint(lost, "$optional")), fmt.Sprint(lost)), unsetWarning)
		}

		// After a rollback, the variables of the failed release are new again.
		h.carry(protocol.Order{Purpose: protocol.ForDeploy, Rollout: "c", Force: true}, h.seal("a$hunter"))
		h.want(h.report().Overridden, "unset-variable")
		h.want(h.send(protocol.ForRollback, h.seal("true$optional"), "c"), unsetWarning)
		h.want(h.send(protocol.ForDeploy, h.seal("a$hunter"), "d"), unsetRefusal)
		h.want(h.send(protocol.ForUndo, h.seal("a$hunter"), "e"), unsetWarning)
	})
}

func TestUnsetVariableWithoutFiles(t *testing.T) {
	t.Parallel()
	needUnix(t)
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, true)
		h.warnOfVariables()
		h.edit("right", "ab$hunter")
		h.want(h.do(protocol.ForDeploy, "v1", "first"), unsetRefusal)
		h.edit("ab$hunter", "right")
		h.want(h.do(protocol.ForDeploy, "v1", "a"), "[]")

		h.edit("right", "right$optional")
		h.want(h.do(protocol.ForDeploy, "v2", "b"), unsetRefusal)
		h.forgetInState("unset")
		h.want(h.do(protocol.ForDeploy, "v2", "c"), unsetWarning)
		h.want(h.do(protocol.ForDeploy, "v3", "d"), unsetWarning)
	})
}

func TestMissingMount(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		mounts := fmt.Sprintf("app:\n    volumes: ['%[1]s/data:/data', '%[1]s/conf:/conf:ro']\n", h.folder())
		h.edit("app:\n", mounts)
		h.want(h.download("v2", "a"), "app mounts */conf read-only, but that path does not exist*, or use -force")
		h.want(h.do("", "v2", ""), "[app mounts */conf read-only*]")
		h.write("conf", "")
		h.want(h.do(protocol.ForDeploy, "v3", "b"), "[]")
		must(h.t, os.Remove(absolute(h.folder(), "conf")))

		key := addKey(h).key
		files := []bundle.File{{Name: "compose.yaml", Data: []byte(h.read(h.Compose))}, {Name: "conf/app.conf"}}
		value, _, err := key.Seal("v4", files)
		must(h.t, err)
		h.want(h.carry(protocol.Order{Purpose: protocol.ForDeploy, Rollout: "c"}, value), "[]")
	})
}

func TestReleaseInAKeptContainer(t *testing.T) {
	t.Parallel()
	const refusal = "db has ${RELEASE}*gossip.replace*, or use -force"
	const warning = "[db has ${RELEASE} in its settings, but keeps the value that its container was created with]"
	// Compose prints the variables of an env file as part of "environment".
	for _, tt := range []struct{ settings, env, want string }{
		{`command: [serve, "${RELEASE}"]`, "", refusal},
		{`entrypoint: ["/${RELEASE}/start"]`, "", refusal},
		{`environment: {VERSION: "${RELEASE}"}`, "", refusal},
		{`environment: {RELEASE: "${RELEASE}"}`, "RELEASE=v1\n", refusal},
		{`labels: {version: "${RELEASE}"}`, "", warning},
		{`environment: {RELEASE: v1}`, "RELEASE=v1\n", "[]"},
		{`environment: {RELEASE: v1, VERSION: "${RELEASE}"}`, "RELEASE=v1\nVERSION=${RELEASE}\n", warning},
	} {
		t.Run(tt.settings, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				h.edit("db: {image", "db: {"+tt.settings+", image")
				h.write(".env", tt.env)
				h.want(h.do(protocol.ForRestart, "v1", "a"), "[*]")
				h.want(h.do(protocol.ForDeploy, "v2", "b"), tt.want)
				h.want(h.do(protocol.ForUndo, "v0", "c"), "[*]")
				h.want(h.do("", "v3", ""), "[*]")
			})
		})
	}
}

// "compose up" runs in a unit, and so has LOGNAME and what "systemctl set-environment" has set.
func TestVariablesOfSystemdAreSet(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.warnOfVariables()
		h.edit("right", "$zone")
		h.resolve = func(c Command) string {
			text := strings.ReplaceAll(h.read(h.Compose), "${RELEASE}", c.Release)
			if c.Inherit {
				return strings.ReplaceAll(text, "$zone", "eu1")
			}
			return text
		}

		near, far := net.Pipe()
		go func() { _ = h.Serve(h.t.Context(), far, far) }()
		must(h.t, protocol.Download(h.t.Context(), near, protocol.Order{Purpose: protocol.ForDeploy, Rollout: "a"}, []byte("v2")))
	})
}
