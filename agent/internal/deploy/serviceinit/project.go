package serviceinit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/setup"
)

// resolver completes a Spec with the name and the files of its Compose project, as
// Installer.Resolve does.
type resolver func(install.Spec) (install.Spec, error)

func composeResolver(ctx context.Context) resolver {
	return func(s install.Spec) (install.Spec, error) { return install.New(s).Resolve(ctx) }
}

// readSpec returns the spec of a unit with the name of its project, or the zero value.
func readSpec(server string) (spec install.Spec, err error) {
	spec, ok := install.ParseServer(server)
	if !ok {
		return install.Spec{}, nil
	}
	spec.Project, err = install.New(spec).SavedProject()
	if errors.Is(err, fs.ErrPermission) {
		err = nil // a dry run needs no sudo
	}
	return spec, err
}

// changeProject records the name of the Compose project, unless the units are for another host.
func (s *serviceRun) changeProject() error {
	before := s.host.spec
	before.Service = s.Name
	after := install.Spec{Service: s.Name}
	if s.plan.spec != nil {
		after = *s.plan.spec
	}
	sameProject := !s.plan.newProject && before.Project == after.Project
	if sameProject || s.forOtherHost() {
		return nil
	}

	if err := install.New(after).SaveProject(); err != nil {
		return setup.WithSudo(err)
	}
	s.service.OnUndo(install.New(before).SaveProject)
	return nil
}

// planProject completes p.spec with the files and the name of its Compose project. Without force,
// it refuses to rename an existing project.
func (p *servicePlan) planProject(h serviceHost, force bool) error {
	present := h.spec
	known := present.Compose == p.spec.Compose // the service is already set up with this Compose file
	resolved, err := h.resolve(*p.spec)

	hasOneFile := len(present.Overrides) == 0 && len(p.spec.Overrides) == 0
	renamed := known && present.Project != "" && present.Project != resolved.Project
	switch {
	case known && present.Project == "" && hasOneFile:
		// Version 0.5.0 has set up the service, and has saved no name. Its unit stays as it is.
		if err == nil && len(resolved.Overrides) > 0 {
			p.warnings = append(p.warnings, "deploys use only "+present.Compose+", although COMPOSE_FILE has more files; "+
				"to use all, name each with -compose")
		}
		return nil
	case err != nil:
		return err
	case renamed && !force:
		return fmt.Errorf("the Compose project %s is now named %s, so it would start with empty volumes; "+
			"restore its name, or stop it and add -force",
			present.Project, resolved.Project)
	}

	p.spec = &resolved
	p.newProject = !known || present.Project != resolved.Project || !slices.Equal(present.Overrides, resolved.Overrides)
	return nil
}

// checkProject returns an error if s shares its Compose project name or its folder with another
// service. Compose treats all containers with the same project name as one project, and the .env of
// a folder can hold only one RELEASE.
func checkProject(s install.Spec, others []install.Spec, resolve resolver) error {
	for _, other := range others {
		dir := filepath.Dir(other.Compose)
		if dir == filepath.Dir(s.Compose) {
			return fmt.Errorf("the service %s has the Compose project in %s; give %s a directory with another name",
				other.Service, dir, s.Service)
		}

		if other.Project == "" { // its name is not saved, so ask Compose
			resolved, err := resolve(other)
			other.Project = resolved.Project
			if err != nil { // its broken file must not block this service
				other.Project = strings.ToLower(filepath.Base(dir))
			}
		}
		if other.Project == s.Project {
			return fmt.Errorf("the service %s has the Compose project %s, in %s; "+
				"give %s another name with 'name:' in %s, or with its directory",
				other.Service, other.Project, dir, s.Service, s.Compose)
		}
	}
	return nil
}

// checkOtherProjects is checkProject with the units that the host has now.
func (s *serviceRun) checkOtherProjects() error {
	if !s.plan.newProject {
		return nil
	}

	var others []install.Spec
	units, _ := os.ReadDir(s.UnitDir) // it may be new
	for _, unit := range units {
		if match, _ := filepath.Match(install.ServerUnit("*"), unit.Name()); match {
			text, _ := setup.ReadOptional(filepath.Join(s.UnitDir, unit.Name()))
			if spec, _ := readSpec(text); spec.Service != s.Name && spec.Compose != "" {
				others = append(others, spec)
			}
		}
	}
	return checkProject(*s.plan.spec, others, s.host.resolve)
}

// checkInstaller returns an error unless releases can be installed safely, and without a silent
// change of running containers. It passes all warnings to the user.
func (s *serviceRun) checkInstaller(ctx context.Context) error {
	if err := s.checkOtherProjects(); err != nil {
		return err
	}
	// If only keys change, do not check the Compose files. They may be broken, and the deploy that
	// repairs them may need the new key.
	if s.onlyKeys() && !s.plan.newProject {
		return nil
	}

	check := s.installer().Check
	awaitsFiles := len(s.keys.keys) > 0 && s.plan.spec.AwaitsFiles()
	if awaitsFiles { // the first release brings the Compose files
		check = s.installer().CheckAwaiting
	}
	warnings, err := check(ctx)
	if err != nil {
		return err
	}

	// The installer runs this program as root.
	if err := install.Trust(s.host.program, install.User); err != nil {
		return err
	}

	// The user may have started the project by hand, with other mounts or variables.
	if s.plan.newProject && !awaitsFiles {
		if err := s.installer().CheckTakeover(ctx); err != nil {
			if !s.Force {
				return fmt.Errorf("%w; -force accepts the difference", err)
			}
			warnings = append(warnings, err.Error())
		}
	}

	for _, text := range slices.Concat(s.plan.warnings, warnings) {
		s.Note("Warning: " + text + ".")
	}
	return nil
}
