package main

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal runs the program with a pseudo-terminal as its standard output.
func onTerminal(t *testing.T, args ...string) string {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminal: %v", err)
	}
	defer screen.Close()
	n, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err != nil || unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0) != nil {
		t.Fatal("cannot unlock the pseudo-terminal: ", err)
	}
	out, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "gossip", args...)
	cmd.Stdout = out
	err = cmd.Start()
	if _ = out.Close(); err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(screen) // ends with EIO
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%q: %v\n%s", args, err, text)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestUsersTextOnTerminalAndInPipe(t *testing.T) {
	t.Parallel()
	const raw, shown = "a\u202eb", `a\u202eb`
	long := strings.Repeat("x", 70_000)
	rpc, _ := startAgent(t, "gossip", "alpha", "-tag", "note="+raw)
	inPipe := func(line string) string {
		r := runProgram(t, "gossip", append(strings.Fields(line), "-rpc-addr", rpc)...)
		if r.code != 0 {
			t.Fatalf("%.100s: got %+v", line, r)
		}
		return r.stdout
	}
	inPipe("kv put " + raw + " " + raw)
	inPipe("service register -name web -port 80 -tag " + long)
	inPipe("service register -name api -port 81")

	for _, line := range []string{"kv ls", "kv ls -format json", "kv get " + raw, "kv export", "tags ls", "members"} {
		terminal := onTerminal(t, append(strings.Fields(line), "-rpc-addr", rpc)...)
		if strings.Contains(terminal, raw) || !strings.Contains(terminal, shown) {
			t.Errorf("%q: got %q on a terminal", line, terminal)
		}
		if pipe := inPipe(line); !strings.Contains(pipe, raw) {
			t.Errorf("%q: got %q in a pipe", line, pipe)
		}
	}

	if n := len(onTerminal(t, "service", "ls", "-all", "-rpc-addr", rpc)); n > 1000 {
		t.Errorf("a terminal gets %d bytes for two services", n)
	}
	for _, line := range []string{"service ls -all", "service ls -all -format json"} {
		if pipe := inPipe(line); !strings.Contains(pipe, long) || len(pipe) > len(long)+5000 {
			t.Errorf("%s: a pipe gets %d bytes, want the whole tag, and no row padded to it", line, len(pipe))
		}
	}
}

func TestTerminalAndPipe(t *testing.T) {
	t.Parallel()
	const raw, shown = "a\x1b]0;x\a\u009b\x9b\rb\tc", `a\x1b]0;x\a\u009b\x9b\rb` + "\tc"
	rpc, _ := startAgent(t, "gossip", "alpha", "-tag", "svc:web=80", "-event-handler", "query:echo=cat", "-event-handler", "user=true",
		"-encrypt", "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s=")
	run := func(args ...string) (terminal, pipe string) {
		args = append(args, "-rpc-addr", rpc)
		return onTerminal(t, args...), runProgram(t, "gossip", args...).stdout
	}
	run("kv", "put", "k", raw)
	for _, args := range [][]string{{"kv", "get", "k"}, {"query", "-timeout=1m", "echo", raw}} {
		if terminal, pipe := run(args...); !strings.Contains(terminal, shown) || !strings.Contains(pipe, raw) {
			t.Errorf("%q: got %q on a terminal, and %q in a pipe", args, terminal, pipe)
		}
	}
	for line, header := range map[string]string{
		"members":                               "NAME ADDRESS STATUS TAGS\nalpha",
		"members -detailed":                     `NAME ADDRESS STATUS TAGS VERSION PROTOCOL\nalpha \S+ alive svc:web=80 v\S+ 5 \(2 to 6\)\n`,
		"kv ls":                                 "KEY SIZE VERSION CHANGED WRITER\nk",
		"kv history k":                          "KEY SIZE VERSION CHANGED WRITER VALUE\nk",
		"kv status k":                           "MEMBER STATUS DETAILS\nalpha",
		"service ls -all":                       "MEMBER SERVICE ID ADDRESS TAGS STATUS\nalpha",
		"why web":                               "MEMBER ID ADDRESS TRAFFIC REASON\nalpha",
		"why alpha":                             "TIME GAP EVENT DETAILS\n",
		"keys -list":                            "KEY MEMBERS USE\n",
		"event -wait=1m -coalesce=false deploy": "MEMBER STATUS TIME DETAILS\nalpha",
	} {
		terminal, pipe := run(strings.Fields(line)...)
		want := regexp.MustCompile("(?m)^" + strings.ReplaceAll(header, " ", " +"))
		if !want.MatchString(terminal) || strings.Count(pipe, "\n") != strings.Count(terminal, "\n")-1 {
			t.Errorf("%s: got on a terminal:\n%s\nand in a pipe:\n%s", line, terminal, pipe)
		}
	}
}
