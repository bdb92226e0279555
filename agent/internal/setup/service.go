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
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// ServiceOptions describe a service of this host. With only a name, the service stays as it is.
type ServiceOptions struct {
	Name             string
	Port             uint16
	Check            string   // the path or public URL of an HTTP check; "" checks the port
	Smoke            []string // the paths of the smoke test
	Compose, Program string   // at most one; see install.Spec
	Overrides        []string
	Units            []string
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
	// A dry run also works without root or systemd, and then looks only at the files.
	limitedDryRun := o.DryRun && (!hasSystemd() || os.Geteuid() != 0)
	opts := Options{
		ConfigDir: o.ConfigDir,
		Service:   o.ConfigDir == "" && hasInstalledService(ctx),
		NoStart:   o.NoStart || limitedDryRun,
		Token:     o.Token,
		Note:      o.Note,
	}
	optionsErr := o.complete()
	locateErr := opts.locate()
	if err := cmp.Or(optionsErr, locateErr); err != nil {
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
	if o.DryRun {
		return s.result, nil
	}

	if err := s.carryOut(ctx); err != nil {
		return s.result, err
	}
	s.awaitKeys(ctx)
	return s.result, nil
}

// CheckServiceName returns an error unless Service accepts a name.
func CheckServiceName(name string) error {
	const strict = true
	_, err := definition.ServiceFromObject(map[string]any{"name": name}, strict)
	if err == nil && len(name) > maxServiceName {
		return fmt.Errorf("the name of the service has more than %d characters", maxServiceName)
	}
	return err
}

// complete checks the options, and makes their paths absolute.
func (o *ServiceOptions) complete() (err error) {
	if err := CheckServiceName(o.Name); err != nil {
		return err
	}
	if _, err := parseCheck(o.Check); err != nil {
		return err
	}
	if err := definition.CheckSmokePaths(o.Smoke); err != nil {
		return fmt.Errorf("-smoke: %w", err)
	}
	if o.installsReleases() && runtime.GOOS != "linux" {
		return errors.New("-dir, -compose and -run need systemd; " +
			"on this system, write an entry handler for " + api.DeployKey(o.Name))
	}

	o.UnitDir = cmp.Or(o.UnitDir, packageUnitDir)
	if o.Units, err = install.ServiceUnits(o.Units); err != nil {
		return err
	}

	paths := []*string{&o.Compose, &o.Program, &o.Dir, &o.UnitDir}
	o.Overrides = slices.Clone(o.Overrides)
	for i := range o.Overrides {
		paths = append(paths, &o.Overrides[i])
	}
	for _, path := range paths {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	return nil
}

// inspectService reads the files of the service.
func inspectService(ctx context.Context, o ServiceOptions, opts Options) (h serviceHost, err error) {
	if h.host, err = inspect(ctx, opts); err != nil {
		return h, err
	}

	paths := o.paths()
	texts := map[string]*string{
		paths.settings: &h.present.settings,
		paths.socket:   &h.present.socket,
		paths.server:   &h.present.server,
	}
	for path, text := range texts {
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
	plan            servicePlan // its spec is nil if the service gets no installer
	keys            keyPlan
	settings, units []file // the files that change
	agent           localAgent
	log             undoLog
	result          ServiceResult
}

// prepare inspects the host, plans the keys and the files, fills in s.result, and makes all checks.
func (s *serviceRun) prepare(ctx context.Context, opts Options) (err error) {
	if s.host, err = inspectService(ctx, s.ServiceOptions, opts); err != nil {
		return err
	}

	present, readErr := keyStore(s.Name).Keys()
	if s.keys, err = planKeys(present, readErr, s.ServiceOptions); err != nil {
		return err
	}
	if len(s.keys.keys) > 0 { // with a key, the Compose files may come with a release
		s.host.resolve = withFiles(s.host.resolve, s.host.spec)
	}
	if s.plan, err = planService(s.host, s.ServiceOptions); err != nil {
		return err
	}
	s.settings, s.units = s.plan.changes(s.host.present, s.paths())

	s.result = ServiceResult{
		Files:       map[string]string{},
		Deploys:     s.plan.spec != nil,
		Worker:      s.plan.own != nil && s.plan.own.IsWorker(),
		Renames:     s.plan.newProject && s.host.spec.Project != "" && s.host.spec.Project != s.plan.spec.Project,
		Keys:        s.keys.keys.IDs(),
		KeysChanged: s.keys.adds || s.keys.removes,
	}
	for _, f := range slices.Concat(s.settings, s.units) {
		s.result.Files[f.path] = string(f.data)
	}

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

	// The remaining checks need the agent. A removal needs only the connection.
	if s.NoStart {
		return nil
	}
	if err := s.connect(ctx); err != nil || s.Remove {
		return err
	}
	if err := s.checkKeyRemoval(ctx); err != nil {
		return err
	}
	return s.decideInstall(ctx)
}

// carryOut makes the change, and waits for the first result of the check. If the change installs a
// release on a serving instance, the agent drains that first. Hosts that do so at once take turns.
func (s *serviceRun) carryOut(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()

	needsDrain := s.result.Installs && s.agent.serves()
	if !needsDrain {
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

	request := api.ServiceUpdateRequest{
		Service:    s.Name,
		MinHealthy: minimum,
		Wait:       s.Timeout,
		Drain:      api.DefaultRolloutDrain,
		Timeout:    s.Timeout,
	}
	began := false
	whileDrained := func(ctx context.Context) error {
		began = true
		return s.change(ctx)
	}
	onProgress := func(r api.ServiceUpdateRecord) {
		if r.Text != "" {
			s.Note(r.Text)
		}
	}
	err = s.agent.ServiceUpdate(ctx, request, whileDrained, onProgress)

	switch {
	case err == nil:
		s.result.Instance = s.agent.awaitResult(ctx, s.plan.own, s.Name)
		return nil
	case began: // the drain was not the problem
		return err
	case minimum > 1:
		return fmt.Errorf("the install needs a drain: %w. If fewer instances can take the load, lower -min-healthy", err)
	default:
		return fmt.Errorf("the install needs a drain: %w. If requests may fail, add -min-healthy 0", err)
	}
}

// change sets up the installer, installs the release, and gives the agent its settings. The install
// comes before the agent gets the handler, so that a failure can be undone.
func (s *serviceRun) change(ctx context.Context) error {
	// An interrupt must not leave systemd or the agent with files that are gone.
	stepsCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.Timeout+stepTimeout)
	defer cancel()

	if err := s.setUpInstaller(stepsCtx); err != nil {
		return unchanged(s.log.undo(err))
	}
	if s.result.Installs {
		if err := s.install(ctx); err != nil {
			err = fmt.Errorf("the install of %s has failed, so the settings stay as they were: %w", s.result.ID(), err)
			return s.log.undo(err)
		}
	}
	if err := s.changeSettings(stepsCtx); err != nil {
		return unchanged(s.log.undo(err))
	}
	if err := s.removeUnusedInstaller(stepsCtx); err != nil {
		return unchanged(s.log.undo(err))
	}
	return nil
}

// setUpInstaller writes what an install needs: the name of the Compose project, the units, and the
// keys.
func (s *serviceRun) setUpInstaller(ctx context.Context) error {
	if err := s.changeProject(); err != nil {
		return err
	}
	if s.plan.spec != nil {
		if err := s.changeUnits(ctx); err != nil {
			return err
		}
	}

	// prepare has checked this, but another service may have been set up meanwhile.
	if err := s.checkOtherProjects(); err != nil {
		return err
	}

	if s.Remove {
		return nil // removeUnusedInstaller removes the keys
	}
	return s.changeKeys(ctx)
}

// removeUnusedInstaller removes the units of a service without a handler, and the keys of a removed
// service. The keys go last, because without them the installer would accept each tag.
func (s *serviceRun) removeUnusedInstaller(ctx context.Context) error {
	if s.plan.spec == nil {
		if err := s.changeUnits(ctx); err != nil {
			return err
		}
	}
	if s.Remove {
		return s.changeKeys(ctx)
	}
	return nil
}

// write changes some files, and logs how to undo that.
func (s *serviceRun) write(files []file) error {
	log, err := s.host.write(files)
	s.log = append(s.log, log...)
	return err
}

// changeSettings writes the settings of the service, and lets the agent reload them.
func (s *serviceRun) changeSettings(ctx context.Context) error {
	// An undo restores the files, and then reloads. That may fail because of another file.
	s.log = append(s.log, func() error {
		_ = s.agent.reload(ctx)
		return nil
	})
	if err := s.write(s.settings); err != nil || s.NoStart {
		return err
	}

	if s.agent.Client == nil { // at a boot, the agent may have started and read the old files meanwhile
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	return s.agent.reload(ctx)
}
