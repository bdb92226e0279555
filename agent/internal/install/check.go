package install

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/install/compose"
)

// Check returns an error unless releases can be installed, and warnings about the Compose file.
func (in Installer) Check(ctx context.Context) (warnings []string, err error) {
	if in.Compose+in.Program == "" {
		// Without systemd, as in an image, there is no answer.
		if state, _ := in.System.Output(ctx, Command{Args: []string{"systemctl", "show", "--value", "--property=LoadState", in.Unit}}); strings.TrimSpace(state) == "not-found" {
			return nil, fmt.Errorf("this host has no unit %s; install it first", in.Unit)
		}
		return nil, nil
	}
	if in.Compose == "" {
		if err := in.checkProgram(); err != nil {
			return nil, err
		}
		return nil, checkScript(in.Program)
	}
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

func (p project) checkReferences() (warnings []string, err error) {
	for _, r := range p.projectFiles().References() {
		if strings.ContainsAny(r.Path, "$~:") { // a variable, a home folder or a URL
			warnings = append(warnings, fmt.Sprintf("the owner of %s is not checked; make sure that the user %s cannot change it", r.Path, User))
		} else if err := p.System.Trust(r.Path); err != nil && r.Defines {
			return nil, err
		} else if err != nil {
			warnings = append(warnings, err.Error())
		}
	}
	return warnings, nil
}

func (p project) fileWarnings(ctx context.Context) (list []string) {
	for _, s := range p.all.Released() {
		if before, _, _ := strings.Cut(s.Image, compose.Marker); !strings.ContainsAny(before[strings.LastIndex(before, "/")+1:], ":@") {
			list = append(list, fmt.Sprintf("a deploy can run images of other repositories as %s; write its image like 'registry.example.com/%s:${RELEASE}'", s.Name, p.Service))
		}
	}
	lasting := where(p.all.Released(), func(s compose.Service) bool {
		return !p.all.Await(s.Name, compose.WhenCompleted)
	})
	if len(lasting) > 0 && !slices.ContainsFunc(lasting, func(s compose.Service) bool { return !s.Ends }) {
		list = append(list, fmt.Sprintf("%s stays down after a reboot; add 'restart: unless-stopped' to it in %s", lasting[0].Name, p.Compose))
	}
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

// hostWarnings leaves containers without a service to the user: they may be of another file in the folder.
func (p project) hostWarnings(ctx context.Context) (list []string) {
	// Without that unit, as with a snap, the answer is another. docker.socket alone starts no container.
	if state, _ := p.System.Output(ctx, Command{Args: []string{"systemctl", "is-enabled", "docker.service"}}); strings.TrimSpace(state) == "disabled" {
		list = append(list, "Docker does not start at boot; run 'sudo systemctl enable docker'")
	}
	now, _ := p.list(ctx) // Docker need not run yet
	for _, c := range where(now, compose.Container.Runs) {
		if len(p.all.Named(c.Service())) == 0 && p.inFolder(c) {
			list = append(list, fmt.Sprintf("%s runs, but is no active service of %s, so no deploy replaces it; if it is obsolete, run 'docker stop %s'",
				c.Service(), p.Compose, strings.TrimPrefix(c.Name, "/")))
		}
	}
	return list
}
