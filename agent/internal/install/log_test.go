package install

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// failingDocker fails one command of Docker without output, as at a time limit.
type failingDocker struct {
	*fakeHost
	command string
}

func (f failingDocker) Output(ctx context.Context, c Command) (string, error) {
	if c.Args[1] == f.command {
		return "", errors.New("killed")
	}
	return f.fakeHost.Output(ctx, c)
}

func TestUnreadableLogGivesTheCause(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.want(h.do(ForDeploy, "v2", "a"), "[]")
		for command, lines := range map[string]int{"ps": 1, "logs": 3} {
			h.System = failingDocker{h, command}
			h.want(h.LogOf(h.t.Context(), "a"), strings.Repeat("*cannot read the log: killed\n", lines))
		}
	})
}

func TestRollbackLeavesTheLogInTheJournal(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		var journal strings.Builder
		h.Log = &journal
		h.want(h.do(ForDeploy, "v2", "a"), "[]")
		h.do(ForRollback, "v1", "a")
		h.want(journal.String(), "app | log of shop:v2\nmigrate | *\nworker | *\n")
	})
}
