package install

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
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
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		for command, lines := range map[string]int{"ps": 1, "logs": 1} {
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
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.do(protocol.ForRollback, "v1", "a")
		h.want(journal.String(), "app | log of shop:v2\n")
		h.want(h.read(h.logFileOf("a")), "==> app, deploy a <==\nlog of shop:v2\n"+strings.Repeat("\n==> *\nlog of *\n", 3)+"\n")
		info, err := os.Stat(h.logFileOf("a"))
		must(h.t, err)
		h.want(info.Mode(), "-rw-------")
		h.want(h.logFileOf("b"), "")
	})
}

func TestLogKeepsTheMessageOfAStackTrace(t *testing.T) {
	frames := func(n int) string { return strings.Repeat("\tframe\n", n) }
	short := frames(2) + "\t... 95 lines ...\n" + frames(3)
	for name, c := range map[string]struct{ log, want string }{
		"message first": {"wrong password\n" + frames(100), "wrong password\n" + short},
		"message last":  {frames(100) + "wrong password\n", short + "wrong password\n"},
		"with a cause":  {"a\n" + frames(100) + "b\n" + frames(6), "a\n" + short + "b\n" + frames(6)},
		"PHP":           {"a\n" + strings.Repeat("#1 /f\n", 30), "a\n#1 /f\n#1 /f\n\t... 25 lines ...\n#1 /f\n#1 /f\n#1 /f\n"},
		"it fits":       {"a\n" + frames(19), "a\n" + frames(19)},
	} {
		if got := endOfLog(c.log, "", 1); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestExcerptsAreClean(t *testing.T) {
	for log, want := range map[string]string{
		"a\u202eb\u2066c\u2028":              "abc",
		"\x1b[?25la\x1b[38:5:1mb\x1b[2 q":    "ab",
		"\x1b]0;title\aa\x1b]8;;link\x1b\\b": "ab",
		"\x1b(Ba\x1b7b\u009b31m\x1bPq\x1b\\": "ab",
		"\x1b]0;unfinished\nthe cause\x1b[3": "the cause",
		"[31m é שלום a\u200db":               "[31m é שלום a\u200db",
	} {
		if got := endOfLog(log, "", 1); got != want+"\n" || tail(log) != want {
			t.Errorf("%q: got %q and %q, want %q", log, got, tail(log), want)
		}
	}
}

func TestLogFileHasALimit(t *testing.T) {
	t.Parallel()
	for log, kept := range map[string]string{
		"the cause\n" + strings.Repeat(strings.Repeat("x", 16<<10)+"\n", 20): "the cause\n",
		strings.Repeat(strings.Repeat("é", 100)+"\n", 1500) + "the end\n":    "the end\n",
		strings.Repeat("x", 5000) + "\n":                                     strings.Repeat("x", 5000),
	} {
		withShop(t, func(h *fakeHost) {
			h.answers = map[string]string{"docker logs": log}
			h.do(protocol.ForDeploy, "v2", "a")
			h.do(protocol.ForRollback, "v1", "a")
			saved := h.read(h.logFileOf("a"))
			h.want(len(saved) <= 1<<20, "true")
			h.want(strings.Count(saved, kept), "4")
		})
	}
}

func TestLogOfAProgram(t *testing.T) {
	t.Parallel()
	h := newFakeHost(t, false)
	h.want(h.do(protocol.ForDeploy, "v1", "a"), "[]")
	for journal, want := range map[string]string{
		"\x1b[31mlast\x1b[0m\a\nfirst\xff\r\n":             "first?\nlast\n",
		strings.Repeat("x\n", 30):                          strings.Repeat("x\n", logLines),
		strings.Repeat(strings.Repeat("é", 5000)+"\n", 20): strings.Repeat("é* ... *é\n", 10),
	} {
		h.answers = map[string]string{"journalctl": journal}
		h.want(h.LogOf(h.t.Context(), "a"), want)
	}
}
