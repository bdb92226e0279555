package install

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/internal/cluster/advertise"
)

// unitPath is the PATH of systemd's units. 'gossip service init' must find the same programs as an
// install.
const unitPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin"

// systemd is the System of a real host.
type systemd struct{ unit string }

// Run runs a command as root in s.unit, the transient unit for the installs of the service. It first
// stops what the previous command has left there. The unit stays active afterwards, so that processes
// which the command leaves behind live until the next install.
func (s systemd) Run(ctx context.Context, c Command) error {
	if err := s.stop(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	began := time.Now()
	start := exec.CommandContext(ctx, "systemd-run", append([]string{ //nolint:gosec // root has named the program
		"--quiet", "--collect", "--unit", s.unit + ".service", "--description", "gossip, install of a release",
		"--service-type", "oneshot", "--remain-after-exit", "--uid", "root",
		"--property", "WorkingDirectory=" + c.Dir, "--property", "SyslogIdentifier=" + s.unit,
		"--property", "TimeoutStopSec=10", "--property", "Before=gossip-pre-stop.service",
		"--setenv", "PATH=" + unitPath, "--setenv", "RELEASE=" + c.Release,
		"--setenv", "SYSTEMD_LOG_TARGET=console", // or the errors of systemctl have another identifier in the journal
		"--",
	}, withPipe(c.Args)...)...)
	out, err := start.CombinedOutput()
	if ctx.Err() != nil {
		// Only systemd-run was killed. The command still runs in its unit.
		return cmp.Or(s.stop(), ctx.Err())
	}
	if err == nil {
		return nil
	}

	// The output of the command is in the journal. If the command has run, systemd-run itself
	// prints only "Job for ... failed".
	log := journal(ctx, s, "--identifier="+s.unit, began)
	if strings.TrimSpace(log) == "" && !bytes.HasPrefix(out, []byte("Job ")) {
		log = string(out) // systemd has refused the unit
	}
	return fmt.Errorf("%s failed: %s", filepath.Base(c.Args[0]), tail(c.WithoutContent(log)))
}

// withPipe gives a command a pipe for its output. The journal's socket cannot be opened by a path, so
// "echo >/dev/stderr" would fail. cat ends with the last process that has the pipe, and loses no line.
func withPipe(args []string) []string {
	const script = `trap "" TERM; exec > >(cat <&0 &) 2>&1; trap - TERM; exec "$@"`
	args = append([]string{lookPath(args[0])}, args[1:]...)
	if bash := lookPath("bash"); filepath.IsAbs(bash) {
		return append([]string{bash, "--norc", "-c", script, "gossip"}, args...)
	}
	return args
}

// stop has no context: it must finish before the lock of the service is released.
func (s systemd) stop() error {
	const notLoaded = 5
	stop := exec.Command("systemctl", "stop", s.unit+".service") //nolint:gosec // a checked name
	if out, err := stop.CombinedOutput(); err != nil && stop.ProcessState.ExitCode() != notLoaded {
		return fmt.Errorf("cannot stop %s: %w: %s", s.unit, err, tail(string(out)))
	}
	return nil
}

// Output runs a short command outside the unit, with a fixed environment, and returns its standard
// output. The error has the end of its standard error, without quoted content of files.
func (systemd) Output(ctx context.Context, c Command) (string, error) {
	cmd := exec.CommandContext(ctx, lookPath(c.Args[0]), c.Args[1:]...) //nolint:gosec // Docker or Compose
	var out, errs bytes.Buffer
	cmd.Stdin = strings.NewReader(c.Stdin)
	cmd.Dir = c.Dir
	cmd.Env = []string{"PATH=" + unitPath, "HOME=/root", "LANG=C.UTF-8", "RELEASE=" + c.Release}
	cmd.Env = append(cmd.Env, "USER=root", "PWD="+c.Dir) // Run has them too, and Compose files use them
	if c.Inherit {
		cmd.Env = append(os.Environ(), cmd.Env...)
	}
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.WaitDelay = time.Second
	if c.Stderr {
		cmd.Stderr = &out
	}
	if c.Stdout != nil {
		cmd.Stdout = c.Stdout
	}
	if c.Warnings != nil {
		cmd.Stderr = io.MultiWriter(cmd.Stderr, c.Warnings)
	}

	if err := cmd.Run(); err != nil {
		cause := cmp.Or(c.WithoutContent(errs.String()), err.Error())
		return out.String(), fmt.Errorf("%s failed: %s", c.Args[0], tail(cause))
	}
	return out.String(), nil
}

// lookPath returns the full path of a program, or its name if it is not found. It does not use the
// variable PATH, which sudo and shells set differently.
func lookPath(program string) string {
	for dir := range strings.SplitSeq(unitPath, ":") {
		if found, err := exec.LookPath(filepath.Join(dir, program)); err == nil && !filepath.IsAbs(program) {
			return found
		}
	}
	return program
}

func (systemd) Trust(file string) error { return Trust(file, User) }

func (systemd) Listens(ctx context.Context, port uint16) bool {
	addrs, _ := advertise.Candidates() // without one, the caller waits longer
	dialer := net.Dialer{Timeout: pollPause}
	for _, addr := range addrs {
		// Over IPv6, Docker's proxy accepts connections for a dead container.
		conn, err := dialer.DialContext(ctx, "tcp4", netip.AddrPortFrom(addr, port).String())
		if err == nil {
			_ = conn.Close()
			return true
		}
	}
	return false
}

// maxTail fits into what an agent reports of a handler.
const maxTail = 200

// tail returns the last lines of an output as one. Programs that fail usually print the cause last.
func tail(output string) (text string) {
	for _, line := range slices.Backward(cleanLines(output)) {
		line = strings.Join(strings.Fields(line), " ")
		switch {
		case line == "" || strings.Contains(text, line):
			// Skip empty and repeated lines. Each restart of a container repeats its log.
		case text == "":
			text = line
		case len(line)+len(text) < maxTail:
			text = line + " | " + text
		default:
			return cutMiddle(text)
		}
	}
	return cutMiddle(cmp.Or(text, "no output"))
}

// cutMiddle keeps both ends of a long line: some programs begin with the cause, and others end with it.
func cutMiddle(line string) string {
	if utf8.RuneCountInString(line) <= maxTail {
		return line
	}
	runes := []rune(line)
	return string(runes[:maxTail/2]) + " ... " + string(runes[len(runes)-maxTail/2:])
}
