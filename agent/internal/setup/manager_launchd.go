//go:build !windows

package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

const launchdTarget = "system/" + osservice.Name

// launchdUser runs the agent. As root, the agent and its handlers could replace the program. Apple
// exempts each launchd daemon from the consent for the local network (TN3179). If a Mac denies it
// all the same, the join fails for lack of a peer, and the manual has the remedy.
const launchdUser = "daemon"

// launchdJob is the property list, with its keys from launchd.plist(5). Homebrew is last in PATH,
// because a user owns its directories.
const launchdJob = `<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<!-- Written by 'gossip init -service' or 'gossip join -service', which keep your changes. -->
<plist version="1.0">
<dict>
	<key>Label</key>
	<string>` + osservice.Name + `</string>
	<key>ProgramArguments</key>
	<array>
%[1]s	</array>
	<key>UserName</key>
	<string>` + launchdUser + `</string>
	<key>EnvironmentVariables</key>
	<dict>
		<key>PATH</key>
		<string>/usr/bin:/bin:/usr/sbin:/sbin:/usr/local/bin:/opt/homebrew/bin</string>
	</dict>
	<key>RunAtLoad</key>
	<true/>
	<!-- Restart after a failure, but not after "gossip leave". -->
	<key>KeepAlive</key>
	<dict>
		<key>SuccessfulExit</key>
		<false/>
	</dict>
	<!-- A throttled agent answers probes late. -->
	<key>ProcessType</key>
	<string>Interactive</string>
	<!-- A stop waits for handlers. Those that run longer continue without the agent. -->
	<key>ExitTimeOut</key>
	<integer>%[2]d</integer>
	<key>AbandonProcessGroup</key>
	<true/>
	<key>StandardOutPath</key>
	<string>%[3]s</string>
	<key>StandardErrorPath</key>
	<string>%[3]s</string>
</dict>
</plist>
`

// launchd is the installer of macOS. It builds on all Unix systems, so that they can test it.
type launchd struct {
	places    osservice.Paths
	plist     string
	user      owner // launchdUser
	isRoot    bool
	launchctl func(ctx context.Context, args ...string) (output string, err error)

	logStart int64 // the size of the log before the last start
}

func newLaunchd() *launchd {
	return &launchd{
		places:    osservice.MacOSPaths(),
		plist:     "/Library/LaunchDaemons/" + osservice.Name + ".plist",
		user:      owner{uid: 1, gid: 1, known: true}, // the same on each Mac
		isRoot:    os.Geteuid() == 0,
		launchctl: launchctl,
	}
}

func launchctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "/bin/launchctl", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("launchctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

func (l *launchd) paths() osservice.Paths { return l.places }

func (l *launchd) checkRights() error {
	if !l.isRoot {
		return errors.New("only root can set up the service; use sudo")
	}
	return nil
}

// job is what launchd knows of the agent's label.
type job struct{ loaded, running, failed bool }

// job reads "launchctl list", which for root shows the system's jobs. launchctl(1) documents its
// columns, but forbids relying on the output of "print".
func (l *launchd) job(ctx context.Context) (job, error) {
	out, err := l.launchctl(ctx, "list")
	for line := range strings.Lines(out) {
		columns := strings.Fields(line) // process ID, last exit status, label
		if len(columns) == 3 && columns[2] == osservice.Name {
			return job{loaded: true, running: columns[0] != "-", failed: columns[1] != "0"}, nil
		}
	}
	return job{}, err
}

// await waits for a state of the job. "bootstrap" and "bootout" return before they have an effect.
func (l *launchd) await(ctx context.Context, verb string, done func(job) bool) error {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()

	for {
		if j, err := l.job(ctx); err != nil || done(j) {
			return err
		}
		if life.Sleep(ctx, AskPause) != nil {
			return fmt.Errorf("launchd does not %s the job; see 'sudo launchctl print %s'", verb, launchdTarget)
		}
	}
}

func (l *launchd) state(ctx context.Context) (service, error) {
	j, err := l.job(ctx)
	if err != nil {
		return service{}, err
	}

	text, err := os.ReadFile(l.plist)
	if errors.Is(err, fs.ErrNotExist) {
		return service{missing: !j.loaded, foreign: j.loaded}, nil
	}

	// The search also works after a tool has saved the list in the binary format.
	own := bytes.Contains(text, []byte(osservice.Argument))
	return service{active: j.running, enabled: true, foreign: !own}, err
}

// checkWriters refuses a program directory or settings that a user can change, because that user
// could run code as the agent. It corrects nothing: Homebrew may depend on these rights.
func (l *launchd) checkWriters() error {
	bin := filepath.Dir(l.places.Program)
	paths := []string{filepath.Dir(bin), bin, filepath.Dir(l.places.ConfigDir), l.places.ConfigDir}
	files, _ := os.ReadDir(l.places.ConfigDir) // it may be missing
	for _, f := range files {
		paths = append(paths, filepath.Join(l.places.ConfigDir, f.Name()))
	}

	for _, path := range paths {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}

		uid := ownerOf(info).uid
		trustedOwner := uid == os.Geteuid() || (uid == l.user.uid && !info.IsDir()) // the agent owns its invitation
		if !trustedOwner || info.Mode()&0o022 != 0 {
			return fmt.Errorf("a user can change %s, and so control the agent; correct it with 'sudo chown root' "+
				"and 'sudo chmod go-w', or see %s if Homebrew uses it", path, l.manual())
		}
	}
	return nil
}

func (l *launchd) makeDirs(log *undoLog) error {
	if err := l.checkWriters(); err != nil {
		return err
	}

	dataDir := l.places.DataDir
	for _, dir := range []string{l.places.ConfigDir, dataDir} {
		if err := log.makeDir(dir, l.user, dataDir); err != nil {
			return err
		}
	}

	info, err := os.Stat(dataDir)
	if err != nil {
		return err
	}
	if ownerOf(info).uid != l.user.uid {
		return fmt.Errorf("%[1]s belongs to another user; run 'sudo chown -R %[2]s %[1]s'", dataDir, launchdUser)
	}
	*log = append(*log, func() error { return os.Chmod(dataDir, info.Mode()) })
	return os.Chmod(dataDir, 0o700) //nolint:gosec // a directory
}

// putProgram also replaces an equal file, which may belong to the user who has downloaded it.
func (l *launchd) putProgram(data []byte, log *undoLog) error {
	return log.change(file{path: l.places.Program, data: data, rootMode: 0o755}, owner{}, "")
}

// register writes the job. launchd requires that root owns the file, and that only root can write it.
func (l *launchd) register(log *undoLog) error {
	var args strings.Builder
	for _, arg := range append([]string{l.places.Program}, l.places.Args()...) {
		fmt.Fprintf(&args, "\t\t<string>%s</string>\n", html.EscapeString(arg))
	}
	text := fmt.Appendf(nil, launchdJob, args.String(), int(osservice.StopTimeout.Seconds()), html.EscapeString(l.logFile()))
	return log.change(file{path: l.plist, data: text, rootMode: 0o644}, owner{}, "")
}

func (l *launchd) start(ctx context.Context) error {
	// After 'gossip leave' or a failure, the job is still loaded, and cannot be loaded twice.
	if err := l.stop(ctx); err != nil {
		return err
	}
	l.logStart = 0
	if info, err := os.Stat(l.logFile()); err == nil {
		l.logStart = info.Size()
	}

	// launchd remembers a disabled label even after its file was removed.
	if _, err := l.launchctl(ctx, "enable", launchdTarget); err != nil {
		return err
	}
	if _, err := l.launchctl(ctx, "bootstrap", "system", l.plist); err != nil {
		return err
	}
	return l.await(ctx, "start", func(j job) bool { return j.running || j.failed })
}

func (l *launchd) stop(ctx context.Context) error {
	if j, err := l.job(ctx); err != nil || !j.loaded {
		return err
	}

	// "bootout" can report an error while the job is still ending, so only the list decides.
	_, bootoutErr := l.launchctl(ctx, "bootout", launchdTarget)
	if err := l.await(ctx, "stop", func(j job) bool { return !j.loaded }); err != nil {
		return errors.Join(bootoutErr, err)
	}
	return nil
}

// enable has nothing to do: at a boot, launchd loads each file in its directory.
func (*launchd) enable(context.Context, *undoLog) error { return nil }

// startError quotes the log, because an undo removes that with a new data directory.
func (l *launchd) startError(_ context.Context, _ time.Time, cause error) error {
	if f, err := os.Open(l.logFile()); err == nil {
		defer func() { _ = f.Close() }()
		out, _ := io.ReadAll(io.NewSectionReader(f, l.logStart, 1<<20))
		if text := lastError(string(out)); text != "" {
			cause = errors.New(text)
		}
	}
	return fmt.Errorf("the agent does not start: %w", cause)
}

func (l *launchd) logFile() string { return filepath.Join(l.places.DataDir, "agent.log") }

func (l *launchd) logHint() string { return l.logFile() }

func (l *launchd) firewallHint() string {
	return fmt.Sprintf("If the firewall of macOS is on, allow incoming connections for %s in its options.", l.places.Program)
}

func (*launchd) resolverHint(zone string, dns netip.AddrPort) string {
	return fmt.Sprintf("create /etc/resolver/%s with the lines 'nameserver %s' and 'port %d'.", zone, dns.Addr(), dns.Port())
}

func (*launchd) manual() string { return "docs/reference/agent/macos.md" }
