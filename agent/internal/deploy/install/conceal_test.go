package install

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestOutputIsEncrypted(t *testing.T) {
	withKey(t, func(h keyedHost) {
		log := func(rollout string) string {
			sealed, err := h.sealedLog(h.t.Context(), rollout)
			must(h.t, err)
			text, err := h.key.Host().OpenOutput(sealed.Text)
			must(h.t, err)
			return strings.ReplaceAll(text, "\n", " ")
		}
		h.onRun = func(context.Context, Command) error { return errors.New("secret") }
		h.want(h.send(protocol.ForDeploy, h.seal("a", "shop:", "other:"), "a"), "the image of app cannot be pulled")
		h.want(log("a"), "secret ")
		h.want(h.send(protocol.ForDeploy, h.seal("{secret"), "b"), "Compose does not accept the files")
		h.untrusted = ".env"
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "b"), "untrusted")
		h.want(h.accepts().AnyTag, "true")

		h.onRun, h.untrusted = nil, ""
		h.when("migrate", func(c *compose.Container) { exit(c, 1) })
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "c"), "the container of migrate has exited with 1; if the old containers block it, *#if-a-migration-fails)")
		h.onRun = func(context.Context, Command) error { return errors.New("secret") }
		h.want(h.do(protocol.ForRollback, "v1", "c"), "Compose cannot start the containers")
		h.want(log("c"), "migrate | log of *secret ")
	})
}
