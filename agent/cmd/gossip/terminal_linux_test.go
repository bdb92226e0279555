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
