package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// ran has the output and the exit code of a command.
type ran struct {
	stdout, stderr string
	code           int
}

func runProgram(t *testing.T, program string, args ...string) ran {
	t.Helper()
	cmd := exec.Command(program, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return ran{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// startAgent runs an agent of program, "serf" or "gossip", until the test ends, and returns its RPC
// and its gossip address.
func startAgent(t *testing.T, program, name string, args ...string) (rpc, bind string) {
	t.Helper()
	rpc, bind = loopback.Addr(t), loopback.Addr(t)
	line := append([]string{"agent", "-node", name, "-bind", bind, "-rpc-addr", rpc, "-profile", "local"}, args...)
	if program == "gossip" {
		line = append(line, "-dns-addr=")
	}
	r := harness.Run(t, programIn(t.TempDir(), os.Environ(), program, line...))
	err := r.AwaitOutput("Log data will now stream in")
	if _, ended := r.Ended(); err != nil || ended {
		t.Fatalf("%s agent %s does not run: %v\n%s", program, name, err, r.Output())
	}
	return rpc, bind
}

// unstable matches text that differs between runs: numbers, times and the version.
var unstable = regexp.MustCompile(`("?(goroutines|event_time|query_time|member_time|event_queue|query_queue|intent_queue|queries_\w+|errors|serial|revision)"?(: | = ))"?\d+"?|("?last_contact"?(: | = )).*|\d+\.\d+ (sec|ms)|^\d+\.\d+\.\d+-dev$|^gossip v.*$`)

// stable removes accepted differences from an output: the order of lines and of tags, numbers, and
// space at the end of lines.
func stable(text string) []string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		line = unstable.ReplaceAllString(line, "$1$4#")
		fields := strings.Split(strings.TrimRight(line, " "), "  ")
		for j, field := range fields {
			if strings.Contains(field, "=") && strings.Contains(field, ",") {
				tags := strings.Split(field, ",")
				slices.Sort(tags)
				fields[j] = strings.Join(tags, ",")
			}
		}
		lines[i] = strings.TrimRight(strings.TrimSuffix(strings.Join(fields, "  "), ","), " ")
	}
	slices.Sort(lines)
	return lines
}

// intended are the differences of successful outputs: empty lists in place of null, JSON numbers in
// place of text, and which key is the primary one.
var intended = strings.NewReplacer(`: null`, `: []`, `"`, ``, `  primary`, ``)

// warnings are printed before the keys of Serf members are changed.
var warnings = regexp.MustCompile(`^Warning: Serf members do not report whether they have a keyring file\..*\n`)

// additions are the version in 'members -detailed', and the reasons of 'query'.
var additions = regexp.MustCompile(`(?m) +Agent: \S+$|^No response from .*\n`)

// compare returns how the output of gossip differs from that of Serf; "" if it does not.
func compare(theirs, ours ran) string {
	ours.stderr = warnings.ReplaceAllString(ours.stderr, "")
	ours.stdout, ours.stderr = additions.ReplaceAllString(ours.stdout, ""), additions.ReplaceAllString(ours.stderr, "")
	if ours.code != theirs.code {
		return fmt.Sprintf("exit code %d, Serf %d\nours: %+v\nSerf: %+v", ours.code, theirs.code, ours, theirs)
	}
	want, got := theirs.stdout, ours.stdout
	if ours.code != 0 {
		// Serf prints errors on standard output, in several lines. Gossip prints one line on
		// standard error, with advice at the end.
		if strings.Count(ours.stderr, "\n") != 1 {
			return fmt.Sprintf("the error is not one line: %q", ours.stderr)
		}
		said := strings.Join(strings.Fields(got+ours.stderr), " ")
		told := strings.Join(strings.Fields(want), " ")
		if !strings.HasPrefix(said, told) && !sameWords(said, told) {
			return fmt.Sprintf("\n got %s\nSerf %s", said, told)
		}
		return ""
	}
	if ours.stderr != "" {
		return "no error, but on standard error: " + ours.stderr
	}
	if !slices.Equal(stable(intended.Replace(got)), stable(intended.Replace(want))) {
		return fmt.Sprintf("\n--- ours\n%s\n--- Serf\n%s", got, want)
	}
	return ""
}

// sameWords compares texts. The lines may have a different order.
func sameWords(a, b string) bool {
	x, y := strings.Fields(a), strings.Fields(b)
	slices.Sort(x)
	slices.Sort(y)
	return slices.Equal(x, y)
}

// TestUsageCodesAreSerfs compares the exit codes of commands that need no agent.
func TestUsageCodesAreSerfs(t *testing.T) {
	t.Parallel()
	harness.Program(t, "serf")
	for _, line := range [][]string{
		{}, {"nope"}, {"--help"}, {"-h"}, {"members", "-h"}, {"members", "--help"}, {"members", "-nope"}, {"event"}, {"event", "a", "b", "c"},
		{"query"}, {"join"}, {"force-leave"}, {"force-leave", "a", "b"}, {"rtt"}, {"rtt", "a", "b", "c"}, {"tags"}, {"tags", "-set", "x"},
		{"keys"}, {"keys", "-list", "-use", "x"}, {"version"}, {"--version"}, {"-v"}, {"members", "-v"}, {"keygen"},
		{"members", "-rpc-addr", "127.0.0.1:1"}, {"query", "-relay-factor", "256", "x"}, {"agent", "-nope"}, {"agent", "-config-file", "/nonexistent"},
		{"agent", "-protocol", "9", "-bind", "127.0.0.1:1", "-rpc-addr", "127.0.0.1:1"}, {"agent", "-log-level", "foo"},
	} {
		theirs, ours := runProgram(t, "serf", line...), runProgram(t, "gossip", line...)
		if theirs.code != ours.code {
			t.Errorf("%q: exit code %d, Serf %d", line, ours.code, theirs.code)
		}
	}
}

// TestFilesLikeSerf: both programs accept and reject the same configuration files. An invalid
// protocol version makes both exit after they have read the file.
func TestFilesLikeSerf(t *testing.T) {
	t.Parallel()
	harness.Program(t, "serf")
	file := filepath.Join(t.TempDir(), "c.json")
	for _, text := range []string{
		`{}`, `null`, `[]`, ``, `{"node_name": "a"} x`, `{"node_name": "a",}`, `{"NODE_NAME": "a"}`, `{"NodeName": "a"}`, `{"_comment": "x"}`,
		`{"node_name": "a", "node_name": "b"}`, `{"node_name": 7, "node_name": "b"}`, `{"tags": {"a": "1"}, "tags": {"b": "2"}}`, `{"tags": {"a": "1", "a": "2"}}`,
		`{"tags": {"a": null}}`, `{"tags": null}`, `{"tags": {"port": 80}}`, `{"start_join": ["a", null]}`, `{"start_join": "a"}`, `{"event_handlers": {"a": "b"}}`,
		`{"protocol": 4.7}`, `{"protocol": "4"}`, `{"leave_on_terminate": 1}`, `{"retry_interval": ""}`, `{"retry_interval": 30}`, `{"log_level": ""}`, `{"log_level": "warning"}`,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		read := func(program string) bool {
			r := runProgram(t, program, "agent", "-protocol=9", "-bind=127.0.0.1:1", "-rpc-addr=127.0.0.1:1", "-config-file", file)
			// Serf stops at the first error, and gossip lists all.
			out := r.stdout + r.stderr
			return strings.Contains(out, "Protocol version '9' too high") && !strings.Contains(out, "Error decoding") && !strings.Contains(out, "Invalid log level")
		}
		if serf, gossip := read("serf"), read("gossip"); serf != gossip {
			t.Errorf("%s: Serf reads it: %v, gossip: %v", text, serf, gossip)
		}
	}
}

func TestSerfMembersHaveNoVersionAndNoReason(t *testing.T) {
	t.Parallel()
	harness.Program(t, "serf")
	rpc, bind := startAgent(t, "gossip", "new")
	startAgent(t, "serf", "old", "-join", bind)
	both := regexp.MustCompile(`^new .*  Agent: v\S+\nold .*  Agent: serf\n$`)
	if err := harness.Until("both versions", func() bool {
		return both.MatchString(runProgram(t, "gossip", "members", "-detailed", "-rpc-addr", rpc).stdout)
	}); err != nil {
		t.Fatal(err)
	}
	got := runProgram(t, "gossip", "query", "-rpc-addr", rpc, "-timeout", "50ms", "-node", "old", "load")
	if !strings.HasPrefix(got.stderr, "No response from 'old': Serf reports no reason") {
		t.Errorf("got %+v", got)
	}
}

func TestStatusOfSerf(t *testing.T) {
	harness.Program(t, "serf")
	t.Parallel()
	rpc, _ := startAgent(t, "serf", "alpha", "-tag", "role=web", "-tag", "port=80")
	r := runProgram(t, "gossip", "status", "-rpc-addr", rpc)
	for _, want := range []string{"alpha runs Serf", "1 alive", "web  1 of 1 available", "only the services in tags", "Rollouts  unknown: this"} {
		if r.code != 2 || !strings.Contains(r.stdout, want) {
			t.Errorf("want exit code 2 and %q: %+v", want, r)
		}
	}
}
