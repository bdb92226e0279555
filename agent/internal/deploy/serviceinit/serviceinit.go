// Package serviceinit is the half of 'gossip service init' that belongs to deploys. It sets up the
// installer of a service with its keys, and installs the release of the cluster. Package setup has
// the course of the command, and defines the service.
package serviceinit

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

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/setup"
)

// Options describe a service of this host, and how its releases are installed. NoWait also leaves
// the install of a new instance to the agent.
type Options struct {
	setup.ServiceOptions

	Compose, Program string // at most one; see install.Spec
	Overrides        []string
	Units            []string
	Dir              string
	FileMode         fs.FileMode
	UnitDir          string

	Key       *bundle.HostKey // to add
	RemoveKey string          // an ID

	Reinstall  bool // install the release even if it runs
	Force      bool // accept a change of a running Compose project
	MinHealthy *int // other instances that must serve during an install; nil is defaultMinHealthy
}

// Result describes the host after Run.
type Result struct {
	setup.ServiceResult

	Deploys bool   // the service has the handler
	Renames bool   // the Compose project gets another name, which Files does not show
	Release string // of the cluster; "" if it has none, or if that is unknown
	// ReleaseFiles is bundle.ID.Files of Release.
	ReleaseFiles string
	Keys         []string // the IDs of the host keys
	KeysChanged  bool
	// Installs means that the command has installed Release, or would.
	Installs bool
}

// ID returns the release with its files.
func (r Result) ID() bundle.ID { return bundle.ID{Tag: r.Release, Files: r.ReleaseFiles} }

func (r *Result) setRelease(value string) {
	id := bundle.IDOf([]byte(value))
	r.Release = id.Tag
	r.ReleaseFiles = id.Files
}

// Run sets up a service with its check and its handler, or removes it. After an error, the files
// are as they were, except for keys.
//
// It installs the release before it adds the handler. So it can drain, show the cause of a failure,
// and undo its files.
func Run(ctx context.Context, o Options) (_ Result, err error) {
	s := &serviceRun{Options: o}
	if s.result.ServiceResult, err = setup.Service(ctx, o.ServiceOptions, s); err != nil {
		return Result{}, err
	}
	for _, unit := range s.units {
		s.result.Files[unit.Path] = unit.Text
	}
	return s.result, nil
}

// serviceRun is one run of Run. It implements setup.Releases.
type serviceRun struct {
	Options
	service *setup.ServiceRun
	host    serviceHost
	plan    servicePlan // its spec is nil if the service gets no installer
	keys    keyPlan
	units   []setup.ServiceFile // those that change
	agent   localAgent
	result  Result
}

func (s *serviceRun) changesFiles() bool { return s.service.ChangesSettings() || len(s.units) > 0 }

// Complete checks the options, and makes their paths absolute.
func (o *Options) Complete() (installs bool, err error) {
	if o.installsReleases() && runtime.GOOS != "linux" {
		return false, errors.New("-dir, -compose and -run need systemd; " +
			"on this system, write an entry handler for " + api.DeployKey(o.Name))
	}

	o.UnitDir = cmp.Or(o.UnitDir, packageUnitDir)
	if o.Units, err = install.ServiceUnits(o.Units); err != nil {
		return false, err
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
			return false, err
		}
	}
	return o.installsReleases(), nil
}

// Inspect reads the units of the service, and plans its keys.
func (s *serviceRun) Inspect(ctx context.Context, service *setup.ServiceRun) (err error) {
	s.service = service
	s.ServiceOptions = service.ServiceOptions // these are complete
	s.agent = localAgent{&service.Agent}
	if s.host, err = inspectHost(ctx, service, s.paths()); err != nil {
		return err
	}

	present, readErr := keyStore(s.Name).Keys()
	if s.keys, err = planKeys(present, readErr, s.Options); err != nil {
		return err
	}
	if len(s.keys.keys) > 0 { // with a key, the Compose files may come with a release
		s.host.resolve = withFiles(s.host.resolve, s.host.spec)
	}

	paths := s.paths()
	return cmp.Or(
		setup.CheckOwnFile(paths.socket, s.host.present.socket),
		setup.CheckOwnFile(paths.server, s.host.present.server),
	)
}

func inspectHost(ctx context.Context, service *setup.ServiceRun, paths unitFiles) (h serviceHost, err error) {
	h = serviceHost{cfg: service.Config, origins: service.Origins, settings: service.Present}
	texts := map[string]*string{paths.socket: &h.present.socket, paths.server: &h.present.server}
	for path, text := range texts {
		if *text, err = setup.ReadOptional(path); err != nil {
			return h, setup.WithSudo(err)
		}
	}

	if h.spec, err = readSpec(h.present.server); err != nil {
		return h, err
	}
	h.resolve = composeResolver(ctx)
	h.program, err = os.Executable()
	return h, err
}

// Plan plans the units and the handler, fills in s.result, and makes the checks that need no agent.
func (s *serviceRun) Plan(ctx context.Context) (err error) {
	if s.plan, err = planService(s.host, s.Options, s.service.Plan); err != nil {
		return err
	}
	s.service.Plan.Settings += s.plan.handler
	s.units = s.plan.changes(s.host.present, s.paths())

	s.result = Result{
		Deploys:     s.plan.spec != nil,
		Renames:     s.plan.newProject && s.host.spec.Project != "" && s.host.spec.Project != s.plan.spec.Project,
		Keys:        s.keys.keys.IDs(),
		KeysChanged: s.keys.adds || s.keys.removes,
	}

	if err := s.checkKeys(); err != nil {
		return err
	}
	if s.NoStart { // otherwise Decide has the address of the agent
		if err := s.refuseBlindCheck(ctx); err != nil {
			return err
		}
	}
	if s.plan.spec != nil {
		return s.checkInstaller(ctx)
	}
	if s.Reinstall {
		return fmt.Errorf("%s has nothing to install on this host; add -compose or -run", s.Name)
	}
	return nil
}

// Decide makes the checks that need the agent, and reports whether the command installs a release.
func (s *serviceRun) Decide(ctx context.Context) (installs bool, err error) {
	if err := s.checkKeyRemoval(ctx); err != nil {
		return false, err
	}
	if err := s.refuseBlindCheck(ctx); err != nil {
		return false, err
	}
	if s.plan.spec != nil { // the service has an installer
		err = s.decideRelease(ctx, s.agent.Serves())
	}
	return s.result.Installs, err
}
