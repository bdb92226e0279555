package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// handoverTimeout is how long old workers may take to stop accepting connections.
const handoverTimeout = 10 * time.Second

// Adapter implements adapter.Adapter.
type Adapter struct {
	*generic.Adapter
	cfg      config.Target
	included bool // nginx is known to include the file
}

// New returns the adapter of an nginx target. It reads only the template.
func New(cfg config.Target) (*Adapter, error) {
	base, err := generic.New(cfg, func(pools adapter.Pools) []byte { return Render(cfg.Nginx.Upstreams, pools) })
	return &Adapter{Adapter: base, cfg: cfg}, err
}

// Check runs the configured check. Without one, nginx reads its whole configuration with the new
// file mounted over the old one if possible, or else only the new file. The result of a template
// can only be checked as part of the whole configuration.
func (a *Adapter) Check(ctx context.Context, paths []string, cause adapter.Cause) error {
	f := a.cfg.Files[0]
	n := a.cfg.Nginx
	if f.Check != nil {
		return a.Adapter.Check(ctx, paths, cause)
	}

	auto := n.Precheck == config.PrecheckAuto
	if n.Precheck == config.PrecheckMount || (auto && mountable()) {
		err := a.checkWholeConfig(ctx, paths[0])
		fallBack := auto && errors.Is(err, errNoMount)
		if !fallBack {
			return err
		}
	}

	// The file was not mounted, so it can only be checked alone. "auto" skips that for a template.
	if n.Precheck == config.PrecheckNone || (auto && a.Templated()) {
		return nil
	}
	return CheckAlone(ctx, f.Timeout, n.Section, paths[0])
}

// checkWholeConfig lets nginx check its configuration with candidate mounted over the old file.
// That proves nothing if nginx does not include the file, so this is verified once.
func (a *Adapter) checkWholeConfig(ctx context.Context, candidate string) error {
	f := a.cfg.Files[0]
	if err := CheckMounted(ctx, f.Timeout, a.cfg.Nginx.Main, f.Dest, candidate); err != nil {
		return err
	}
	if a.included {
		return nil
	}
	err := checkIncluded(ctx, f.Timeout, a.cfg.Nginx.Main, f.Dest)
	a.included = err == nil
	return err
}

// CheckInstalled runs the configured check, or "nginx -t".
func (a *Adapter) CheckInstalled(ctx context.Context, cause adapter.Cause) error {
	f := a.cfg.Files[0]
	if f.Installed != nil {
		return a.Adapter.CheckInstalled(ctx, cause)
	}
	return a.Run(ctx, 0, DefaultInstalled(a.cfg.Nginx.Main), f.Dest, cause)
}

// Read identifies the master process and counts the workers that finish old connections.
func (a *Adapter) Read(ctx context.Context) (adapter.Actual, error) {
	actual, err := a.Adapter.Read(ctx)
	if err != nil || actual.Instance == "" {
		return actual, err
	}
	workers, err := reload.Children(a.cfg.Reload.PIDFile)
	for _, pid := range workers {
		if isShuttingDown(pid) {
			actual.OldWorkers++
			actual.OldPIDs = append(actual.OldPIDs, pid)
		}
	}
	return actual, err
}

// isShuttingDown reports whether a worker takes no new connections, as its process title says.
func isShuttingDown(pid int) bool {
	title, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && bytes.Contains(title, []byte("is shutting down"))
}

// Reload reloads nginx and waits for new workers. nginx accepts the signal also if its
// configuration is invalid, and tries for 2.5 s to listen on an address in use. If there are no
// new workers, the error has the messages from its log.
func (a *Adapter) Reload(ctx context.Context, cause adapter.Cause) error {
	// Note the end of the error log and the current workers, to see what the reload changes. Without
	// a pid file, the workers are unknown, which is no error.
	path := a.errorLog(ctx)
	logEnd := size(path)
	before, err := reload.Children(a.cfg.Reload.PIDFile)
	if err != nil && a.cfg.Reload.PIDFile != "" {
		return err
	}

	err = a.Adapter.Reload(ctx, cause)
	if err == nil {
		a.awaitHandover(ctx, before)
		return nil
	}
	if errors.Is(err, reload.ErrNotRunning) {
		return err
	}
	if messages := emergencies(path, logEnd); messages != "" {
		return fmt.Errorf("%w: %s", err, messages)
	}
	return err
}

// awaitHandover waits until the old workers take no new connections. nginx tells them 0.1 s after
// the start of the new ones.
func (a *Adapter) awaitHandover(ctx context.Context, before []int) {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	for {
		now, err := reload.Children(a.cfg.Reload.PIDFile)
		stillAccepts := func(pid int) bool { return slices.Contains(now, pid) && !isShuttingDown(pid) }
		if err != nil || !slices.ContainsFunc(before, stillAccepts) {
			return
		}
		if err := reload.Pause(ctx); err != nil {
			return
		}
	}
}

// errorLogPattern finds the first error log in a configuration.
var errorLogPattern = regexp.MustCompile(`(?m)^\s*error_log\s+"?([^\s;"]+)`)

// errorLog returns the path of nginx's error log; empty if it is not a file.
func (a *Adapter) errorLog(ctx context.Context) string {
	b := installedBuild(ctx)
	main := a.cfg.Nginx.Main
	path := b.errorLog
	if main == "" {
		main = b.main
	}
	if text, err := textfile.ReadFile(main); err == nil {
		if m := errorLogPattern.FindSubmatch(text); m != nil {
			path = string(m[1])
		}
	}
	if !filepath.IsAbs(path) { // stderr, syslog:, or relative to a prefix that is not known
		return ""
	}
	return path
}

func size(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// emergencies returns the messages of level emerg in a log, from the byte offset mark on, as one
// line.
func emergencies(path string, mark int64) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	text, _ := io.ReadAll(io.NewSectionReader(f, mark, command.MaxOutput))
	messages := command.Reason(string(text))
	if !strings.Contains(messages, "[emerg]") {
		return ""
	}
	return messages
}

// Lint warns if a reload cannot be verified.
func (a *Adapter) Lint() []string {
	if r := a.cfg.Reload; len(r.Command) > 0 && r.PIDFile == "" {
		return []string{"set pid_file in the reload block, to verify reloads of nginx"}
	}
	return nil
}

var _ adapter.Adapter = (*Adapter)(nil)
