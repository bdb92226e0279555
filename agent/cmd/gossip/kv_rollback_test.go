package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
)

// A step is a value to write, "rm" or "rollback". A further rollback follows them.
func TestRollbackUndoesNoRollback(t *testing.T) {
	t.Parallel()
	rpc := "-rpc-addr=" + agenttest.Start(t, "a", nil).RPCAddr()
	for _, tt := range []struct {
		steps    string
		refused  bool
		restores string // with the printed -version, if it is refused
	}{
		{"good bad", false, "good"},
		{"good bad bad", false, "good"},
		{"good rm", false, "good"},
		{"old good rm", false, "good"},
		{"good rm bad", false, "good"},
		{"good bad rollback worse", false, "good"},
		{"good bad rollback rm", false, "good"},
		{"1 2 3 1", false, "3"},

		{"good bad rollback", true, "bad"},
		{"good bad bad rollback good", true, "bad"},
		{"old good rm rollback", true, "old"},
		{"good rm bad rollback", true, "bad"},
		{"good bad rm good", true, "bad"},
		{"on off on", true, "off"}, // a script that toggles a flag
	} {
		key := tt.steps
		kv := func(command string, args ...string) (int, string) {
			return runInProcess(t, nil, append([]string{"kv", command, rpc, key}, args...)...)
		}
		must := func(command string, args ...string) string {
			code, out := kv(command, args...)
			if code != 0 {
				t.Fatalf("%s: %s %q: %s", key, command, args, out)
			}
			return out
		}
		for step := range strings.FieldsSeq(tt.steps) {
			if step == "rm" || step == "rollback" {
				must(step)
			} else {
				must("put", step)
			}
		}

		must("diff")
		before := must("history")
		code, out := kv("rollback")
		if refused := code != 0; refused != tt.refused {
			t.Errorf("%s: got %d, %s", key, code, out)
			continue
		}
		if tt.refused {
			if must("history") != before {
				t.Errorf("%s: the refused rollback has written", key)
			}
			must("rollback", strings.Fields(regexp.MustCompile(`-version \d+`).FindString(out))...)
		}
		if got := must("get"); got != tt.restores {
			t.Errorf("%s: got the value %q, want %q", key, got, tt.restores)
		}
	}
}
