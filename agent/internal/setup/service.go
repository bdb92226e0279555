package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/install"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

const packageUnitDir = "/etc/systemd/system"

// ServiceOptions describe a service of this host. With only a name, the service stays as it is.
type ServiceOptions struct {
	Name             string
	Port             uint16
	Check            string // the path or public URL of an HTTP check; "" checks the port
	Compose, Program string // at most one; see install.Spec
	Overrides        []string
	Unit             string
	Worker           bool // in place of Port and Check
	Dir              string
	FileMode         fs.FileMode

	Key       *bundle.HostKey // to add
	RemoveKey string          // an ID

	ConfigDir, UnitDir string

	Remove     bool
	Reinstall  bool // install the release even if it runs
	Force      bool // accept a change of a running Compose project
	MinHealthy *int // other instances that must serve during an install; nil is defaultMinHealthy
	DryRun     bool
	NoStart    bool // only write files
	NoWait     bool // leave the install of a new instance to the agent

	Timeout time.Duration // of an install, with the wait for other instances
	Token   string
	// Note receives what the user should know meanwhile.
	Note func(text string)
}

// ServiceResult describes the host after Service.
type ServiceResult struct {
	// Files has the new text of each file that differs; "" for a removed one.
	Files   map[string]string
	Deploys bool // the service has the handler
	Worker  bool
	Renames bool   // the Compose project gets another name, which Files does not show
	Release string // of the cluster; "" if it has none, or if that is unknown
	// ReleaseFiles is bundle.ID.Files of Release.
	ReleaseFiles string
	Keys         []string // the IDs of the host keys
	KeysChanged  bool
	// Installs means that the command has installed Release, or would.
	Installs bool
	// Instance is nil if no ready agent runs the service.
	Instance *api.LocalService
}

// ID returns the release with its files.
func (r ServiceResult) ID() bundle.ID { return bundle.ID{Tag: r.Release, Files: r.ReleaseFiles} }

func (r *ServiceResult) setRelease(value string) {
	id := bundle.IDOf([]byte(value))
	r.Release = id.Tag
	r.ReleaseFiles = id.Files
}

// Service sets up a service with its check and its handler, or removes it. After an error, the files
// are as they were, except for keys.
func Service(ctx context.Context, o ServiceOptions) (ServiceResult, error) {
	opts := Options{
		ConfigDir: o.ConfigDir,
		NoStart:   o.NoStart || o.DryRun && (!hasSystemd() || os.Geteuid() != 0),
		Token:     o.Token,
		Note:      o.Note,
	}
	if err := cmp.Or(o.complete(), opts.locate()); err != nil {
		return ServiceResult{}, unchanged(err)
	}
	o.ConfigDir = opts.ConfigDir
	o.NoStart = opts.NoStart
	unlock, err := lockService(o.ConfigDir, o.Name)
	if err != nil {
		return ServiceResult{}, unchanged(err)
	}
	defer unlock()
	s := &serviceRun{ServiceOptions: o}
	defer s.disconnect()
	if err := s.prepare(ctx, opts); err != nil {
		return ServiceResult{}, unchanged(err)
	}
	if !o.DryRun {
		if err = s.carryOut(ctx); err == nil {
			s.awaitKeys(ctx)
		}
	}
	return s.result, err
}

// CheckServiceName returns an error unless Service accepts a name.
func CheckServiceName(name string) error {
	_, err := definition.ServiceFromObject(map[string]any{"name": name}, true)
	if err == nil && len(name) > maxServiceName {
		return fmt.Errorf("the name of the service has more than %d characters", maxServiceName)
	}
	return err
}

// complete checks the options, and makes their paths absolute.
func (o *ServiceOptions) complete() (err error) {
	_, badCheck := parseCheck(o.Check)
	switch invalid := cmp.Or(CheckServiceName(o.Name), badCheck); {
	case invalid != nil:
		return invalid
	case o.Compose+o.Program+o.Dir != "" && runtime.GOOS != "linux":
		return errors.New("-dir, -compose and -run need systemd; on this system, write an entry handler for " + api.DeployKey(o.Name))
	}
	o.UnitDir = cmp.Or(o.UnitDir, packageUnitDir)
	if o.Unit != "" {
		o.Unit, err = install.ServiceUnit(o.Unit)
	}
	paths := []*string{&o.Compose, &o.Program, &o.Dir, &o.UnitDir}
	o.Overrides = slices.Clone(o.Overrides)
	for i := range o.Overrides {
		paths = append(paths, &o.Overrides[i])
	}
	for _, path := range paths {
		if *path != "" && err == nil {
			*path, err = filepath.Abs(*path)
		}
	}
	return err
}

// inspectService reads the files of the service.
func inspectService(ctx context.Context, o ServiceOptions, opts Options) (h serviceHost, err error) {
	if h.host, err = inspect(ctx, opts); err != nil {
		return h, err
	}
	paths := o.paths()
	for path, text := range map[string]*string{paths.settings: &h.present.settings, paths.socket: &h.present.socket, paths.server: &h.present.server} {
		if *text, err = readOptional(path); err != nil {
			return h, withSudo(err)
		}
	}
	if h.spec, err = readSpec(h.present.server); err != nil {
		return h, err
	}
	h.resolve = composeResolver(ctx)
	h.program, err = os.Executable()
	return h, err
}

// serviceRun is one run of Service.
type serviceRun struct {
	ServiceOptions
	host            serviceHost
	plan            servicePlan
	keys            keyPlan
	settings, units []file
	agent           localAgent
	log             undoLog
	result          ServiceResult
}

// prepare makes all checks.
func (s *serviceRun) prepare(ctx context.Context, opts Options) (err error) {
	if s.host, err = inspectService(ctx, s.ServiceOptions, opts); err != nil {
		return err
	}
	present, unread := keyStore(s.Name).Keys()
	if s.keys, err = planKeys(present, unread, s.ServiceOptions); err != nil {
		return err
	}
	if len(s.keys.keys) > 0 {
		s.host.resolve = withFiles(s.host.resolve, s.host.spec)
	}
	if s.plan, err = planService(s.host, s.ServiceOptions); err != nil {
		return err
	}
	s.settings, s.units = s.plan.changes(s.host.present, s.paths())
	s.result = ServiceResult{
		Files:   map[string]string{},
		Deploys: s.plan.spec != nil,
		Worker:  s.plan.own != nil && s.plan.own.IsWorker(),
	}
	s.result.Renames = s.plan.newProject && s.host.spec.Project != "" && s.host.spec.Project != s.plan.spec.Project
	for _, f := range slices.Concat(s.settings, s.units) {
		s.result.Files[f.path] = string(f.data)
	}
	s.result.Keys = s.keys.keys.IDs()
	s.result.KeysChanged = s.keys.adds || s.keys.removes
	if err := s.checkKeys(); err != nil {
		return err
	}
	if s.plan.spec != nil {
		if err := s.checkInstaller(ctx); err != nil {
			return err
		}
	} else if s.Reinstall {
		return fmt.Errorf("%s has nothing to install on this host; add -compose or -run", s.Name)
	}
	if s.NoStart {
		return nil
	}
	if err := s.connect(ctx); err != nil || s.Remove {
		return err
	}
	if err := s.checkRemoval(ctx); err != nil {
		return err
	}
	return s.decideInstall(ctx)
}

func (s *serviceRun) installer() install.Installer { return install.New(*s.plan.spec) }

// decideInstall also refuses a change that would take a serving instance out of traffic.
func (s *serviceRun) decideInstall(ctx context.Context) error {
	if s.plan.own != nil {
		if err := checkRegistered(s.Name, s.agent.instances); err != nil {
			return err
		}
	}
	changed, serves := len(s.result.Files) > 0, s.agent.serves()
	if s.plan.spec != nil {
		value, unknown := s.agent.release(ctx, s.Name)
		s.result.setRelease(value)
		switch {
		case unknown != nil && (s.Reinstall || serves && changed):
			return fmt.Errorf("the release is unknown: %w", unknown)
		case s.result.Release == "" && s.Reinstall:
			err := fmt.Errorf("the cluster has no release of %s; use 'gossip deploy %[1]s RELEASE'", s.Name)
			if !s.DryRun { // that deploy must not skip a release whose first deploy has failed
				err = errors.Join(err, s.installer().Forget(ctx))
			}
			return err
		}
		// If nothing has changed and the instance is out of traffic, its handler may be at work.
		due := changed || serves
		if s.onlyKeys() {
			due = s.Key != nil && s.Key.ID() == s.result.ID().Key()
		}
		missing := s.result.Release != "" && due && !s.installer().Has(s.result.ID())
		s.result.Installs = s.Reinstall || s.result.Renames && s.result.Release != "" || missing && (!s.NoWait || len(s.agent.instances) > 0)
	}
	if serves && len(s.settings) > 0 && !s.result.Installs {
		if err := s.agent.probe(ctx, s.plan.own); err != nil {
			return fmt.Errorf("%s gets traffic, but would fail the new check: %w", s.Name, err)
		}
	}
	return nil
}

// carryOut drains a serving instance for its install. Hosts that do so at once take turns.
func (s *serviceRun) carryOut(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	if !s.result.Installs || !s.agent.serves() {
		err = s.change(ctx)
		if err == nil && !s.Remove && !s.NoWait {
			s.result.Instance = s.agent.awaitResult(ctx, s.plan.own, s.Name)
		}
		return err
	}
	minimum := defaultMinHealthy(s.agent.all, len(s.agent.instances))
	if s.MinHealthy != nil {
		minimum = *s.MinHealthy
	}
	began := false
	err = s.agent.ServiceUpdate(ctx, api.ServiceUpdateRequest{
		Service:    s.Name,
		MinHealthy: minimum,
		Wait:       s.Timeout,
		Drain:      api.DefaultRolloutDrain,
		Timeout:    s.Timeout,
	}, func(ctx context.Context) error {
		began = true
		return s.change(ctx)
	}, func(r api.ServiceUpdateRecord) {
		if r.Text != "" {
			s.Note(r.Text)
		}
	})
	if err != nil && !began && minimum > 1 {
		return fmt.Errorf("the install needs a drain: %w. If fewer instances can take the load, lower -min-healthy", err)
	}
	if err != nil && !began {
		return fmt.Errorf("the install needs a drain: %w. If requests may fail, add -min-healthy 0", err)
	}
	if err == nil {
		s.result.Instance = s.agent.awaitResult(ctx, s.plan.own, s.Name)
	}
	return err
}

// change installs the release before the agent gets the handler, so that a failure can be undone.
func (s *serviceRun) change(ctx context.Context) error {
	// An interrupt must not leave systemd or the agent with files that are gone.
	steps, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout+stepTimeout)
	defer cancel()
	err := s.changeProject()
	if err == nil && s.plan.spec != nil {
		err = s.changeUnits(steps)
	}
	if err == nil { // again, because another service may have been set up meanwhile
		err = s.checkOtherProjects()
	}
	if err == nil && !s.Remove {
		err = s.changeKeys(steps)
	}
	if err == nil && s.result.Installs {
		if err = s.install(ctx); err != nil {
			return s.log.undo(fmt.Errorf("the install of %s has failed, so the settings stay as they were: %w", s.result.ID(), err))
		}
	}
	if err == nil {
		err = s.changeSettings(steps)
	}
	if err == nil && s.plan.spec == nil {
		err = s.changeUnits(steps)
	}
	if err == nil && s.Remove { // last, because the installer would accept each tag
		err = s.changeKeys(steps)
	}
	if err != nil {
		return unchanged(s.log.undo(err))
	}
	return nil
}

func (s *serviceRun) write(files []file) error {
	log, err := s.host.write(files)
	s.log = append(s.log, log...)
	return err
}

func (s *serviceRun) changeSettings(ctx context.Context) error {
	s.log = append(s.log, func() error { _ = s.agent.reload(ctx); return nil }) // it may refuse another file
	if err := s.write(s.settings); err != nil || s.NoStart {
		return err
	}
	if s.agent.Client == nil { // at a boot, it may have started and read the old files meanwhile
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	return s.agent.reload(ctx)
}

// changeUnits writes or removes the units, and starts or stops the socket.
func (s *serviceRun) changeUnits(ctx context.Context) error {
	socket := install.SocketUnit(s.Name)
	had := s.host.present.socket != ""
	wanted := s.plan.spec != nil
	if !had && !wanted {
		return s.write(s.units)
	}
	set := func(on bool) error {
		err := enable(s.UnitDir, socket, on)
		switch {
		case err != nil || s.NoStart:
			return withSudo(err)
		case on:
			err = cmp.Or(systemctl(ctx, "daemon-reload"), systemctl(ctx, "start", socket))
			if err == nil && had && len(s.units) > 0 {
				// The installer that reports to the agent has the old options. The agent connects again.
				err = systemctl(ctx, "stop", install.Unit(s.Name)+"@*.service")
			}
			return err
		}
		_ = systemctl(ctx, "stop", socket) // it fails if the unit was never loaded
		return systemctl(ctx, "daemon-reload")
	}
	if s.host.spec.Source() != "" && !wanted && !s.NoStart {
		// The user may change the service by hand from now on.
		if err := install.New(s.host.spec).Forget(ctx); err != nil {
			return err
		}
	}
	s.log = append(s.log, func() error {
		if err := set(had); had {
			return err
		}
		return nil // the units are gone, and the same fault may recur
	})
	if err := s.write(s.units); err != nil {
		return err
	}
	return set(wanted)
}

// enable is "systemctl enable" for a socket in any folder.
func enable(dir, unit string, on bool) error {
	link := filepath.Join(dir, "sockets.target.wants", unit)
	if !on {
		return remove(link)
	}
	if err := new(undoLog).makeDir(filepath.Dir(link), owner{}, ""); err != nil {
		return err
	}
	if err := os.Symlink("../"+unit, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// install returns when the release runs and passes the check. A deploy may change it meanwhile.
func (s *serviceRun) install(ctx context.Context) (err error) {
	if s.Reinstall || s.result.Renames {
		if err := s.installer().Forget(ctx); err != nil {
			return err
		}
	}
	for installed := ""; ; {
		release, err := s.agent.release(ctx, s.Name)
		if err != nil {
			return err
		}
		if release == installed || release == "" {
			break
		}
		installed = release
		s.result.setRelease(release)
		s.Note("installing " + s.result.ID().String())
		order := protocol.Order{AfterUndo: s.agent.afterUndo(ctx, s.Name)}
		if err := protocol.Request(ctx, protocol.SocketPath(s.Name), order, []byte(release)); err != nil {
			return err
		}
	}
	if err = s.verify(ctx); err != nil { // or the next attempt would skip the install, and ignore a corrected file
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
		defer cancel()
		err = errors.Join(err, s.installer().Forget(ctx))
	}
	return err
}
