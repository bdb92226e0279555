// Package setup implements "gossip-lbsync init": it puts the HAProxy or nginx of this host in front
// of a service.
//
// A plan is made from the unit and the files of the load balancer. It adds what is missing, and
// changes only lines of its own: it renders a frontend or site for the request, and merges the
// difference from the text that it has last written (init_record.go) into the file (merge.go).
//
// The files are written in an order in which the load balancer can start after each. So
// a run that was killed does no harm, and the next one completes it. A run that fails is undone.
//
// The settings of a new service are written out (defaults.go). As defaults, they would change
// existing load balancers in an upgrade. Requests to a dead host hang for failed_grace and then
// wait.fail, so these are 2 s and 200 ms. When ten agents restart at once, a grace of 1 s also
// loses no request, but a host then gets up to 1.6 times its share, against 1.2 with 3 s; the limit
// is 2.
//
// Users edit the files of the load balancer, and tools replace them, so they win over the record
// (merge_base.go). The files stored_*.go read what versions without a record have written.
// Certificates are linked, not copied, so a renewal needs only a reload.
package setup

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/filelock"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// ownUnit is the service of the package.
const ownUnit = "gossip-lbsync"

// Host is how Run reaches other programs.
type Host struct {
	Out, Err  io.Writer
	Systemctl func(ctx context.Context, args ...string) (string, error)
	// Preview returns what a pass with a configuration would do.
	Preview func(context.Context, *config.Config) (reconcile.Report, error)
	// RunDir is for files that must not survive a reboot. The default is /run, or the directory of
	// the PID file.
	RunDir string
	// TLSPort and CertbotPort replace the usual ports, which require root.
	TLSPort, CertbotPort uint16
}

// run is one execution of a request.
type run struct {
	facts
	Host
	*plan
	daemonUnit      unit                // of gossip-lbsync; zero if none reads the configuration
	daemonRuns      bool                // gossip-lbsync runs
	daemonHasTarget bool                // it runs, and writes the generated file
	mustLoad        bool                // the load balancer must load its files
	chain           []*x509.Certificate // of the request
	copies          []string            // paths of the backups that were saved
	undo            []func() error      // run in reverse order after a failure
}

// Run executes a request that has passed its Check.
func Run(ctx context.Context, req Request, host Host) error {
	r := &run{facts: facts{Request: req, files: os.DirFS("/"), ipv6: hasIPv6()}, Host: host}
	r.tlsPort = cmp.Or(host.TLSPort, httpsPort)
	r.certbotPort = cmp.Or(host.CertbotPort, certbotPort)
	if r.RunDir == "" {
		r.RunDir = "/run"
		if r.PIDFile != "" {
			r.RunDir = filepath.Dir(r.PIDFile)
		}
	}
	return r.run(ctx)
}

// run makes the plan, prints it, applies it, and waits until the service is served. If a change
// fails, it undoes all. A lock keeps two runs from changing files at the same time.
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

	if err := r.makePlan(ctx); err != nil {
		return err
	}
	if r.Remove {
		return r.remove(ctx)
	}

	if err := r.prepare(ctx); err != nil {
		return err
	}
	r.show(r.steps())
	if r.DryRun {
		return nil
	}

	if err := r.apply(ctx); err != nil {
		return r.rollBack(err)
	}
	r.showCopies()

	if err := r.awaitServing(ctx); err != nil {
		return err
	}
	if !r.daemonRuns && !r.daemonUnit.found {
		r.say("To keep its servers up to date, run: %s",
			suggest.Command("gossip-lbsync run -config", r.Config))
	}
	return nil
}

func (r *run) say(format string, args ...any) { fmt.Fprintf(r.Out, format+"\n", args...) }

// unloadedMarker is the path of a file that exists while the load balancer may lack written
// changes.
func (r *run) unloadedMarker() string {
	return filepath.Join(r.RunDir, "gossip-lbsync-init-"+r.Kind+".unloaded")
}

// makePlan reads the certificate, the units and the configuration, and sets r.plan. For a
// certificate of certbot, the plan includes the hook that reloads the load balancer after a
// renewal.
func (r *run) makePlan(ctx context.Context) (err error) {
	if r.Cert != "" && !r.Remove {
		if r.cert, r.chain, err = r.readCertificate(time.Now()); err != nil {
			return err
		}
	}
	if err := r.inspect(ctx); err != nil {
		return err
	}

	if r.Kind == config.KindHAProxy {
		r.knowsLine = func(line string) bool { return haproxyKnows(ctx, r.Timeout, line) }
		r.plan, err = planHAProxy(r.facts)
	} else {
		r.http2 = installedHTTP2(ctx, r.Timeout)
		r.lookup = func(name string) []netip.Addr {
			found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // nginx has just resolved it
			return found
		}
		r.plan, err = planNginx(ctx, r.facts, dumpNginx)
	}
	if err != nil {
		return err
	}

	r.noteUncovered()
	r.noteRenewal(r.facts)
	hook, err := r.renewalHook(r.cert)
	r.support = append(r.support, hook)
	return err
}

// prepare finds all obstacles that can be found without a change, such as a port in use or a
// service without instances. It also plans the generated file, and decides whether the load
// balancer must load its files.
func (r *run) prepare(ctx context.Context) error {
	if err := r.checkHiddenRoutes(); err != nil {
		return err
	}

	portInUse, err := inUse(r.at)
	if err != nil {
		return err
	}
	balancerHasPort := r.alreadyListens && r.runningArgv != nil
	if portInUse && !balancerHasPort {
		return fmt.Errorf("port %d is in use; `ss -ltnp` shows the program. Stop it, or choose another -listen", r.at.Port())
	}
	if r.addsIPv6 && inUseOnIPv6(r.at.Port()) {
		return fmt.Errorf("port %d is in use on IPv6; `ss -ltnp` shows the program. "+
			"Stop it, or use -listen %s for IPv4 only", r.at.Port(), r.at)
	}
	for _, at := range r.newTLS {
		tlsUsed, err := inUse(at)
		if err != nil {
			return err
		}
		if tlsUsed {
			return fmt.Errorf("port %d is in use; `ss -ltnp` shows the program. "+
				"Stop it, or choose another address with -listen", at.Port())
		}
	}

	if err := r.checkChain(ctx, nil); err != nil {
		return err
	}
	if err := r.findDaemon(ctx); err != nil {
		return err
	}
	if err := r.planGenerated(ctx); err != nil {
		return err
	}

	// Even without changes, the load balancer may be behind its files: a run was interrupted, it
	// does not listen on the port, or it still serves another certificate.
	_, err = os.Stat(r.unloadedMarker())
	interrupted := err == nil
	r.mustLoad = len(r.changes()) > 0 || r.restart || interrupted || !portInUse
	if !r.mustLoad {
		certErr := r.checkServedCertificate(ctx)
		r.mustLoad = certErr != nil
	}
	return nil
}

// findDaemon finds out whether gossip-lbsync runs, and whether it has the target.
func (r *run) findDaemon(ctx context.Context) error {
	status, err := r.status(ctx)
	r.daemonRuns = err == nil
	switch {
	case r.daemonRuns || r.DryRun:
		// It has answered, or nothing will be changed.
	case !errors.Is(err, control.ErrNotRunning):
		return err
	case record.Owned(r.cfg.StateDir):
		return fmt.Errorf("state directory %s: %w, which does not answer", r.cfg.StateDir, record.ErrLocked)
	}
	r.daemonHasTarget = slices.ContainsFunc(status.Targets, func(t reconcile.TargetStatus) bool {
		return t.Target == r.target.ID()
	})
	return nil
}

// inspect finds the command line of the running load balancer, by -pid-file or else by systemd.
// With systemd, it also reads the units of the load balancer and of gossip-lbsync.
func (r *run) inspect(ctx context.Context) (err error) {
	var pid int
	if r.PIDFile != "" {
		p, err := reload.Identify(r.PIDFile, "")
		if err != nil {
			return fmt.Errorf("%s must run if -pid-file is set: %w", r.Kind, err)
		}
		pid = p.PID
	} else {
		if r.unit, err = r.readUnit(ctx, r.Unit); err != nil {
			return fmt.Errorf("%w; without systemd, start %s and use -pid-file", err, r.Kind)
		}
		if !r.unit.found {
			return fmt.Errorf("systemd has no service %s, or it is masked; install %s, or use -unit or -pid-file", r.Unit, r.Kind)
		}
		if r.daemonUnit, err = r.readUnit(ctx, ownUnit); err != nil {
			return err
		}
		if !slices.Contains(r.daemonUnit.start, r.Config) {
			r.daemonUnit = unit{} // that service reads another configuration, so leave it alone
		}
		pid = r.unit.pid
	}

	r.runningArgv, err = commandLine(ctx, pid)
	return err
}

// commandLine returns the arguments of a process, or nil for the PID 0. It retries for a second,
// because HAProxy executes itself again after each start and reload, and has no command line for
// that moment.
func commandLine(ctx context.Context, pid int) ([]string, error) {
	if pid == 0 {
		return nil, nil
	}
	for range 100 {
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err != nil || len(line) > 0 {
			return strings.Split(strings.TrimRight(string(line), "\x00"), "\x00"), err
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, fmt.Errorf("the process %d has no command line, so it has probably ended; start the load balancer", pid)
}

func (r *run) readUnit(ctx context.Context, name string) (unit, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	text, err := r.Systemctl(ctx, "show", "-p", unitProperties, "--", name)
	return parseUnit(name, text), err
}

// loadVerb returns how the load balancer loads its files.
func (r *run) loadVerb() string {
	switch {
	case r.runningArgv == nil:
		return "start"
	case r.restart:
		return "restart"
	}
	return "reload"
}

// steps returns what apply does after it has written the files.
func (r *run) steps() (steps []string) {
	if r.mustLoad {
		steps = append(steps, r.loadVerb()+" "+r.Kind)
	}
	if r.daemonUnit.found && r.daemonUnit.pid == 0 {
		steps = append(steps, "start "+ownUnit)
	}
	for _, u := range []unit{r.unit, r.daemonUnit} {
		if u.disabled {
			steps = append(steps, "enable "+u.name)
		}
	}
	return steps
}

// show prints the plan.
func (r *run) show(steps []string) {
	for _, c := range r.changes() {
		if r.Routes && c.path == r.generated.path && c.next != nil { // its spare backends have thousands of lines
			r.say("Write the backends to %s", c.path)
			continue
		}
		r.say("%s", c.diff())
	}
	for _, note := range r.notes {
		r.say("%s", note)
	}
	for _, warning := range r.warnings {
		fmt.Fprintf(r.Err, "Warning: %s.\n", warning)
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

func (r *run) showCopies() {
	for _, path := range r.copies {
		r.say("Kept a copy: %s", path)
	}
}
