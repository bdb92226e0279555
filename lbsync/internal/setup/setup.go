// Package setup implements "gossip-lbsync init": it puts the HAProxy or nginx of this host in front
// of a service.
//
// A plan is made from the unit and the files of the load balancer. It only adds, and only what is
// missing. Its files are written in an order in which the load balancer can start after each. So
// a run that was killed does no harm, and the next one completes it. A run that fails is undone.
package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/safefile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/nginx"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// ownUnit is the service of the package.
const ownUnit = "gossip-lbsync"

// Host is how Run reaches other programs.
type Host struct {
	Out       io.Writer
	Systemctl func(ctx context.Context, args ...string) (string, error)
	// Preview returns what a pass with a configuration would do.
	Preview func(context.Context, *config.Config) (reconcile.Report, error)
	// RunDir is for files that must not survive a reboot. The default is /run, or the directory of
	// the PID file.
	RunDir string
}

// run is one execution of a request.
type run struct {
	facts
	Host
	*plan
	service unit // of gossip-lbsync; zero if none reads the configuration
	daemon  bool // gossip-lbsync runs
	follows bool // it runs, and writes the generated file
	load    bool // the load balancer must load its files
	copies  []string
	undo    []func() error
}

// Run executes a request that has passed its Check.
func Run(ctx context.Context, req Request, host Host) error {
	r := &run{facts: facts{Request: req, files: os.DirFS("/")}, Host: host}
	if r.RunDir == "" {
		if r.RunDir = "/run"; r.PIDFile != "" {
			r.RunDir = filepath.Dir(r.PIDFile)
		}
	}
	err := r.run(ctx)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		return fmt.Errorf("%w; repeat the command with sudo", err)
	}
	return err
}

func (r *run) run(ctx context.Context) error {
	if !r.DryRun {
		lock, err := filelock.Open(filepath.Join(r.RunDir, "gossip-lbsync-init.lock"))
		if errors.Is(err, filelock.ErrHeld) {
			return fmt.Errorf("the configuration is %w, which runs init", record.ErrLocked)
		}
		if err != nil {
			return err
		}
		defer func() { _ = lock.Release() }()
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	r.show()
	if r.DryRun {
		return nil
	}
	if err := r.apply(ctx); err != nil {
		return r.rollBack(err)
	}
	for _, path := range r.copies {
		r.say("kept a copy: %s", path)
	}
	if err := r.awaitServing(ctx); err != nil {
		return err
	}
	if !r.daemon && !r.service.found {
		r.say("To keep its servers up to date, run: gossip-lbsync run -config %s", r.Config)
	}
	return nil
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Out, format+"\n", args...) }

// unloaded is the path of a file that exists while the load balancer may lack written changes.
func (r *run) unloaded() string {
	return filepath.Join(r.RunDir, "gossip-lbsync-init-"+r.Kind+".unloaded")
}

// prepare makes the plan, and finds all obstacles that can be found without a change.
func (r *run) prepare(ctx context.Context) (err error) {
	if err := r.inspect(ctx); err != nil {
		return err
	}
	if r.Kind == config.KindHAProxy {
		r.plan, err = planHAProxy(r.facts)
	} else {
		r.plan, err = planNginx(ctx, r.facts, dumpNginx)
	}
	if err != nil {
		return err
	}
	used, err := inUse(r.at)
	if err != nil {
		return err
	}
	if used && (!r.listens || r.running == nil) {
		return fmt.Errorf("port %d is in use; `ss -ltnp` shows the program. Stop it, or choose another -listen", r.at.Port())
	}
	status, err := r.status(ctx)
	if r.daemon = err == nil; !r.daemon && !errors.Is(err, control.ErrNotRunning) && !r.DryRun {
		return err
	}
	if errors.Is(err, control.ErrNotRunning) && record.Owned(r.cfg.StateDir) {
		return fmt.Errorf("state directory %s: %w, which does not answer", r.cfg.StateDir, record.ErrLocked)
	}
	r.follows = slices.ContainsFunc(status.Targets, func(t reconcile.TargetStatus) bool { return t.Target == r.target.ID() })
	if err := r.render(ctx); err != nil {
		return err
	}
	_, err = os.Stat(r.unloaded())
	r.load = err == nil || len(r.changes()) > 0 || r.restart || !used
	return nil
}

// inspect finds the units and the running load balancer.
func (r *run) inspect(ctx context.Context) (err error) {
	pid := 0
	if r.PIDFile != "" {
		p, err := reload.Identify(r.PIDFile, "")
		if err != nil {
			return fmt.Errorf("%s must run if -pid-file is set: %w", r.Kind, err)
		}
		pid = p.PID
	} else {
		if r.unit, err = r.lookUp(ctx, r.Unit); err != nil {
			return fmt.Errorf("%w; without systemd, start %s and use -pid-file", err, r.Kind)
		}
		if !r.unit.found {
			return fmt.Errorf("systemd has no service %s, or it is masked; install %s, or use -unit or -pid-file", r.Unit, r.Kind)
		}
		if r.service, err = r.lookUp(ctx, ownUnit); err != nil {
			return err
		}
		if !slices.Contains(r.service.start, r.Config) {
			r.service = unit{}
		}
		pid = r.unit.pid
	}
	if pid == 0 {
		return nil
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	r.running = strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
	return err
}

func (r *run) lookUp(ctx context.Context, name string) (unit, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	text, err := r.Systemctl(ctx, "show", "-p", unitProperties, "--", name)
	return parseUnit(name, text), err
}

// verb returns how the load balancer loads its files.
func (r *run) verb() string {
	switch {
	case r.running == nil:
		return "start"
	case r.restart:
		return "restart"
	}
	return "reload"
}

// show prints the plan.
func (r *run) show() {
	for _, c := range r.changes() {
		r.say("%s", c.diff())
	}
	var steps []string
	if r.load {
		steps = append(steps, r.verb()+" "+r.Kind)
	}
	if r.service.found && !r.daemon {
		steps = append(steps, "start "+ownUnit)
	}
	for _, u := range []unit{r.unit, r.service} {
		if u.disabled {
			steps = append(steps, "enable "+u.name)
		}
	}
	switch {
	case len(steps) == 0:
		r.say("Nothing to change.")
	case r.DryRun:
		r.say("Without -dry-run: %s.", strings.Join(steps, ", "))
	default:
		r.say("Steps: %s.", strings.Join(steps, ", "))
	}
}

// apply makes the changes. Each step first registers how to undo it.
func (r *run) apply(ctx context.Context) error {
	if r.load {
		if err := r.install(ctx); err != nil {
			return err
		}
	}
	if err := r.startDaemon(ctx); err != nil {
		return err
	}
	for _, u := range []unit{r.unit, r.service} {
		if !u.disabled {
			continue
		}
		if err := r.systemctl(ctx, "enable", u.name); err != nil {
			return err
		}
		r.onFailure(func() error { return r.systemctl(context.WithoutCancel(ctx), "disable", u.name) })
	}
	return remove(r.unloaded())
}

// install writes the files, and makes the load balancer load them.
func (r *run) install(ctx context.Context) error {
	always := context.WithoutCancel(ctx)
	if err := safefile.Create(r.unloaded(), nil, 0o644); err == nil {
		r.onFailure(func() error { return remove(r.unloaded()) })
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	for _, c := range r.support {
		if err := r.write(c); err != nil {
			return err
		}
	}
	if err := r.checkStaged(ctx); err != nil {
		return err
	}
	if r.daemon && r.own.due() {
		r.onFailure(func() error { return r.reloadDaemon(always) })
	}
	if err := r.write(r.own); err != nil {
		return err
	}
	if err := r.generate(ctx); err != nil {
		return err
	}
	loaded := false
	r.onFailure(func() error { // after the files below are restored
		switch {
		case !loaded:
			return nil
		case r.running == nil:
			return r.systemctl(always, "stop", r.unit.name)
		}
		return r.activate(always)
	})
	for _, c := range r.balancer {
		if err := r.write(c); err != nil {
			return err
		}
	}
	if err := r.check(ctx, nil); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	loaded = true
	return r.activate(ctx)
}

// checkStaged validates the changes before they are made.
func (r *run) checkStaged(ctx context.Context) error {
	staged := map[string]string{}
	for _, c := range append([]change{r.generated}, r.balancer...) {
		if !c.due() {
			continue
		}
		if err := r.mkdir(filepath.Dir(c.path)); err != nil {
			return err
		}
		s, err := safefile.Stage(c.path, c.next, safefile.Options{})
		if err != nil {
			return err
		}
		defer s.Discard()
		staged[c.path] = s.Path()
	}
	if err := r.check(ctx, staged); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	return nil
}

// generate writes the file of the target, or waits until the running gossip-lbsync has done that.
func (r *run) generate(ctx context.Context) error {
	if !r.follows {
		return r.write(r.generated)
	}
	if err := r.reloadDaemon(ctx); err != nil {
		return err
	}
	return r.await(ctx, func(ctx context.Context) error {
		if c, err := edit(r.files, r.generated.path); err != nil || !slices.Contains(r.names(c.old), r.Name) {
			return errors.Join(fmt.Errorf("the running gossip-lbsync has not added %s to %s; does it read %s?", r.Name, r.generated.path, r.Config), err, r.inSync(ctx))
		}
		if r.verb() != "reload" {
			return nil
		}
		return r.inSync(ctx) // two reloads at the same time would lose the states of the servers
	})
}

// activate makes the load balancer load its files.
func (r *run) activate(ctx context.Context) error {
	if verb := r.verb(); verb != "reload" {
		return r.systemctl(ctx, verb, r.unit.name)
	}
	if how := r.target.Reload; how.Master == "" && how.PIDFile == "" && len(how.Command) == 0 {
		return fmt.Errorf("target %s in %s has no reload block", r.target.ID(), r.Config)
	}
	cause := adapter.Cause{Reason: "init has changed its configuration"}
	if r.Kind == config.KindNginx {
		a, err := nginx.New(r.target)
		if err != nil {
			return err
		}
		return a.Reload(ctx, cause)
	}
	a, err := haproxy.New(r.target, record.Peek(r.cfg.StateDir).Memory(r.target.ID()))
	if err != nil {
		return err
	}
	return a.ReloadInstalled(ctx, cause)
}

// startDaemon makes gossip-lbsync follow the target.
func (r *run) startDaemon(ctx context.Context) error {
	switch {
	case r.daemon && !r.follows:
		return r.reloadDaemon(ctx)
	case r.daemon || !r.service.found:
		return nil
	}
	r.onFailure(func() error { return r.systemctl(context.WithoutCancel(ctx), "stop", ownUnit) })
	return r.systemctl(ctx, "start", ownUnit)
}

func (r *run) reloadDaemon(ctx context.Context) error {
	if _, err := control.Ask[[]string](ctx, r.cfg.StateDir, control.Reload, control.Subject{}); err != nil {
		return fmt.Errorf("cannot reload gossip-lbsync: %w", err)
	}
	return nil
}

func (r *run) systemctl(ctx context.Context, verb, name string) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if _, err := r.Systemctl(ctx, verb, "--", name); err != nil {
		return fmt.Errorf("cannot %s %s: %w; see: journalctl -u %[2]s", verb, name, err)
	}
	return nil
}

func (r *run) onFailure(undo func() error) { r.undo = append(r.undo, undo) }

// rollBack undoes the steps in reverse order. It stops at an error, because a file that is not
// restored needs those that were written before it.
func (r *run) rollBack(cause error) error {
	for _, undo := range slices.Backward(r.undo) {
		if err := undo(); err != nil {
			return fmt.Errorf("%w\nnot all changes are undone: %w", cause, err)
		}
	}
	return fmt.Errorf("%w\nall changes are undone", cause)
}
