package install

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// This file checks that a service can install releases. The health check of 'gossip service init'
// is in setup/service_check.go.

// Check returns an error unless the unit, the program or the Compose project of the service can
// install releases. For a project, it also returns warnings about its files and the host.
func (in Installer) Check(ctx context.Context) (warnings []string, err error) {
	// An install only restarts units, which must exist.
	if in.Compose == "" && in.Program == "" {
		for _, unit := range in.Units {
			show := Command{Args: []string{"systemctl", "show", "--value", "--property=LoadState", unit}}
			state, _ := in.System.Output(ctx, show) // without systemd, as in an image, there is no answer
			if strings.TrimSpace(state) == "not-found" {
				return nil, fmt.Errorf("this host has no unit %s; install it first", unit)
			}
		}
		return nil, nil
	}

	// An install runs a program of the user.
	if in.Compose == "" {
		if err := in.checkProgram(); err != nil {
			return nil, err
		}
		return nil, checkScript(in.Program)
	}

	// An install runs Compose.
	p, err := in.readProject(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.compose.CheckVersions(ctx); err != nil {
		return nil, err
	}
	if warnings, err = p.checkReferences(); err != nil {
		return nil, err
	}
	return slices.Concat(warnings, p.fileWarnings(ctx), p.hostWarnings(ctx)), nil
}

// checkReferences checks that the user of the agent cannot change the files that the Compose files
// refer to. A writable file is an error if it can define containers, and otherwise a warning.
func (p project) checkReferences() (warnings []string, err error) {
	for _, r := range p.projectFiles().References() {
		if strings.ContainsAny(r.Path, "$~:") { // a variable, a home folder or a URL
			warnings = append(warnings,
				fmt.Sprintf("the owner of %s is not checked; make sure that the user %s cannot change it", r.Path, User))
			continue
		}

		if err := p.System.Trust(r.Path); err != nil {
			if r.Defines {
				return nil, err
			}
			warnings = append(warnings, err.Error())
		}
	}
	return warnings, nil
}

// fileWarnings returns warnings about likely mistakes in the Compose files.
func (p project) fileWarnings(ctx context.Context) (list []string) {
	// ${RELEASE}, which appears here as compose.Marker, should follow the ":" or "@" of an image.
	// Otherwise a release could choose the repository, and not only the tag or digest.
	for _, s := range p.active.Released() {
		beforeRelease, _, _ := strings.Cut(s.Image, compose.Marker)
		lastSegment := beforeRelease[strings.LastIndex(beforeRelease, "/")+1:]
		if !strings.ContainsAny(lastSegment, ":@") {
			list = append(list, fmt.Sprintf("a deploy can run images of other repositories as %s; "+
				"write its image like 'registry.example.com/%s:${RELEASE}'", s.Name, p.Service))
		}
	}

	// At least one long-running service of the release should have a restart policy. A service whose
	// completion others wait for, such as a migration, is not long-running.
	longRunning := where(p.active.Released(), func(s compose.Service) bool {
		return !p.active.Await(s.Name, compose.WhenCompleted)
	})
	anyRestarts := slices.ContainsFunc(longRunning, func(s compose.Service) bool { return !s.Ends })
	if len(longRunning) > 0 && !anyRestarts {
		list = append(list, fmt.Sprintf("%s stays down after a reboot; add 'restart: unless-stopped' to it in %s",
			longRunning[0].Name, p.Compose))
	}

	// When run by hand, Compose reads the files of COMPOSE_FILE, or else an override file.
	// A deploy reads only the files that were named with -compose.
	files, _ := p.compose.ListedFiles(ctx) // Compose has just read the same .env
	if len(files) == 0 {
		base := strings.TrimSuffix(p.Compose, filepath.Ext(p.Compose))
		files = []string{base + ".override.yaml", base + ".override.yml"}
	}
	for _, file := range without(files, p.composeFiles()) {
		if _, err := os.Stat(file); err == nil {
			list = append(list, fmt.Sprintf("deploys ignore %s; if this host needs it, name it with a further -compose", file))
		}
	}
	return list
}

// hostWarnings warns if Docker does not start at boot, and about running containers that belong to
// no active service. These are left to the user, because they may be of another file in the folder.
func (p project) hostWarnings(ctx context.Context) (list []string) {
	// Without docker.service, as with a snap, the answer is not "disabled". docker.socket alone
	// starts no container.
	state, _ := p.System.Output(ctx, Command{Args: []string{"systemctl", "is-enabled", "docker.service"}})
	if strings.TrimSpace(state) == "disabled" {
		list = append(list, "Docker does not start at boot; run 'sudo systemctl enable docker'")
	}

	now, _ := p.list(ctx) // Docker need not run yet
	for _, c := range where(now, compose.Container.Runs) {
		if len(p.active.Named(c.Service())) == 0 && p.inFolder(c) {
			list = append(list, fmt.Sprintf("%s runs, but is not an active service of %s, so no deploy replaces it; "+
				"if it is obsolete, run 'sudo docker stop %s'",
				c.Service(), p.Compose, strings.TrimPrefix(c.Name, "/")))
		}
	}
	return list
}
