package kvhandler

import (
	"testing"
	"testing/synctest"
	"time"
)

// A script of the user need not be repeatable, so it keeps its checkpoints while its file is
// missing.
func TestOnlyAnInstallerRunsAgainAfterItsRemoval(t *testing.T) {
	t.Parallel()
	const first = "deploy/web/release=v1"
	for command, again := range map[string]string{"gossip service install web": first, "./install": ""} {
		synctest.Test(t, func(t *testing.T) {
			spec := "entry:deploy/web/release=" + command
			h := newHost()
			h.write(t, "deploy/web/release", "v1")
			r := h.start(t, spec)
			expect(t, command+", at first", h.scripts(time.Second), first)

			_ = r.Stop(t.Context())
			r = h.start(t, spec)
			expect(t, command+", after a restart", h.scripts(time.Second), "")

			specs := r.Specs()
			r.Replace(nil)
			r.Replace(specs)
			expect(t, command+", after a removal", h.scripts(time.Second), again)
			_ = r.Stop(t.Context())
		})
	}
}
