package main

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestMonitor: the command shows the log and events as they arrive. An interrupt is a success, and
// the end of the agent is reported.
func TestMonitor(t *testing.T) {
	t.Parallel()
	rpc, _ := startAgent(t, "gossip", "alpha")
	monitor := func(args ...string) *harness.Process {
		r := harness.Run(t, programIn(t.TempDir(), os.Environ(), "gossip", append([]string{"monitor", "-rpc-addr", rpc}, args...)...))
		return r
	}
	text, lines, left := monitor("-log-level", "debug"), monitor("-format", "json"), monitor()
	all := []*harness.Process{text, lines, left}
	for _, m := range all { // recent log lines come once it listens
		if err := m.AwaitOutput("EventMemberJoin: alpha"); err != nil {
			t.Fatal(err)
		}
	}
	if r := runProgram(t, "gossip", "event", "-rpc-addr", rpc, "-coalesce=false", "deploy", "bar"); r.code != 0 {
		t.Fatal(r)
	}
	for m, want := range map[*harness.Process]string{
		text:  "Event Info:\n\tCoalesce: false\n\tEvent: \"user\"\n\tLTime: 1\n\tName: \"deploy\"\n\tPayload: \"bar\"\n",
		lines: `{"event":{"Coalesce":false,"Event":"user","LTime":1,"Name":"deploy","Payload":"bar"}}` + "\n",
		left:  "Event Info:",
	} {
		if err := m.AwaitOutput(want); err != nil {
			t.Fatalf("%v in\n%s", err, m.Output())
		}
	}
	for _, m := range []*harness.Process{text, lines} {
		if err := m.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
	}
	if r := runProgram(t, "gossip", "leave", "-rpc-addr", rpc); r.code != 0 {
		t.Fatal(r)
	}
	for i, want := range []int{0, 0, 1} {
		code := -1
		if err := harness.Until("the end of the monitor", func() (ended bool) { code, ended = all[i].Ended(); return ended }); err != nil {
			t.Fatal(err)
		}
		if code != want {
			t.Errorf("monitor %d ended with code %d, want %d:\n%s", i, code, want, all[i].Output())
		}
	}
	if !strings.Contains(left.Output(), "\nRemote side ended the monitor!") {
		t.Errorf("no word about the end in\n%s", left.Output())
	}
}
