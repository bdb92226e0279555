package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/safefile"
)

// project is the Compose project of a service. Its Spec has the name.
type project struct {
	Installer
	tool    []string // docker compose, or docker-compose
	v1      bool     // the tool is Compose 1
	options []string // select the files and the name
	config  tree     // resolved, with the marker
	all     services // without those of inactive profiles
}

func (in Installer) composeFiles() []string { return append([]string{in.Compose}, in.Overrides...) }

func (in Installer) folder() string { return filepath.Dir(in.Compose) }

func (in Installer) envFile() string { return filepath.Join(in.folder(), ".env") }

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

func (p project) compose(release string, args ...string) Command {
	return Command{Args: slices.Concat(p.tool, p.options, args), Dir: p.folder(), Release: release}
}

func (in Installer) trustFiles() error {
	for _, file := range append(in.composeFiles(), in.envFile()) {
		if err := in.System.Trust(file); err != nil {
			return public(err)
		}
	}
	return nil
}

// findCompose returns a project that has only its tool.
func (in Installer) findCompose(ctx context.Context) (project, error) {
	if err := in.trustFiles(); err != nil {
		return project{}, err
	}
	for _, tool := range [][]string{{"docker", "compose"}, {"docker-compose"}} {
		if version, err := in.System.Output(ctx, Command{Args: append(tool, "version", "--short"), Dir: "/"}); err == nil {
			return project{Installer: in, tool: tool, v1: strings.HasPrefix(version, "1.")}, nil
		}
	}
	return project{}, public(errors.New("neither 'docker compose' nor 'docker-compose' runs on this host; install Docker and Compose"))
}

// openProject returns a project with its tool and its configuration. Each start of Compose prolongs the
// drain, so it first tries Compose 2, which alone prints a name.
func (in Installer) openProject(ctx context.Context, release string, options []string) (p project, err error) {
	if err = in.trustFiles(); err != nil {
		return p, err
	}
	p = project{Installer: in, tool: []string{"docker", "compose"}, options: options}
	if p.config, err = p.readConfig(ctx, p.compose(release, "config")); err == nil && textAt(p.config, "name") != "" {
		return p, nil
	}
	if p, err = in.findCompose(ctx); err != nil {
		return p, err
	}
	p.options = options
	p.config, err = p.readConfig(ctx, p.compose(release, "config"))
	return p, err
}

// fileOptions select the files of the host.
func (in Installer) fileOptions() (options []string) {
	for _, file := range in.composeFiles() {
		options = append(options, "-f", file)
	}
	if in.Project != "" {
		options = append(options, "--project-name="+in.Project)
	}
	return options
}

// readProject lets Compose read its files, so that anchors, "extends", profiles and variables work.
func (in Installer) readProject(ctx context.Context) (project, error) {
	for _, file := range in.composeFiles() {
		if _, err := os.Stat(file); err != nil {
			return project{}, err
		}
	}
	p, err := in.openProject(ctx, marker, in.fileOptions())
	if err != nil {
		return p, err
	}
	p.all, p.Project = servicesOf(p.config), cmp.Or(in.Project, textAt(p.config, "name"))
	if p.v1 || p.Project == "" {
		if err := p.applyVariables(ctx); err != nil {
			return p, err
		}
	}
	if len(p.all.released()) == 0 {
		return p, because("no image in the Compose file has ${RELEASE}",
			fmt.Errorf("no image in %s has the release; write it like 'image: registry.example.com/%s:${RELEASE}'", p.Compose, p.Service))
	}
	return p, nil
}

func (p project) readConfig(ctx context.Context, c Command) (tree, error) {
	text, err := p.System.Output(ctx, c)
	if err != nil {
		return nil, err
	}
	return parseConfig(text)
}

// applyVariables is for Compose 1, which prints no name, and the services of all profiles.
func (p *project) applyVariables(ctx context.Context) error {
	vars, err := p.variables(ctx)
	name := cmp.Or(p.Project, textAt(vars, "COMPOSE_PROJECT_NAME"), filepath.Base(p.folder()))
	p.Project = normalName(name)
	active := strings.Split(textAt(vars, "COMPOSE_PROFILES"), ",")
	p.all = where(p.all, func(s service) bool {
		profiles := listAt(p.config, "services", s.Name, "profiles")
		return len(profiles) == 0 || slices.ContainsFunc(profiles, func(name any) bool { return slices.Contains(active, textAt(name)) })
	})
	return err
}

func normalName(project string) string {
	return regexp.MustCompile(`[^-_a-z0-9]`).ReplaceAllString(strings.ToLower(project), "")
}

// variables returns Compose's own settings in .env. Compose reads them, because the syntax of that
// file depends on its version.
func (p project) variables(ctx context.Context) (tree, error) {
	if env, err := p.readEnv(); !strings.Contains(env, "COMPOSE_") {
		return nil, err
	}
	p.options = []string{"-f", "-", "--env-file", p.envFile(), "--project-directory", p.folder()}
	probe := p.compose(marker, "config")
	probe.Stdin = `{version: "2.1", services: {probe: {image: probe, environment:
  [COMPOSE_FILE, COMPOSE_PATH_SEPARATOR, COMPOSE_PROFILES, COMPOSE_PROJECT_NAME]}}}`
	config, err := p.readConfig(ctx, probe)
	return treeAt(config, "services", "probe", "environment"), err
}

// ofAllProfiles returns the services in the files, active or not.
func (p project) ofAllProfiles(ctx context.Context) (services, error) {
	if p.v1 {
		return servicesOf(p.config), nil
	}
	profiles, err := p.System.Output(ctx, p.compose(marker, "config", "--profiles"))
	var args []string
	for name := range strings.FieldsSeq(profiles) {
		args = append(args, "--profile="+name)
	}
	if err != nil || len(args) == 0 {
		return p.all, err
	}
	config, err := p.readConfig(ctx, p.compose(marker, append(args, "config")...))
	return servicesOf(config), err
}

// Resolve returns the Spec with the name of its project. If it has one file, and COMPOSE_FILE in .env
// begins with that, the others become its Overrides.
func (in Installer) Resolve(ctx context.Context) (Spec, error) {
	if in.Compose == "" {
		return in.Spec, nil
	}
	if _, err := os.Stat(in.Compose); err != nil {
		return in.Spec, err
	}
	p, err := in.findCompose(ctx)
	if err != nil {
		return in.Spec, err
	}
	files, err := p.listedFiles(ctx)
	switch at := slices.Index(files, in.Compose); {
	case err != nil:
		return in.Spec, err
	case len(in.Overrides) > 0 || len(files) < 2:
	case at == 0:
		in.Overrides = files[1:]
	case at > 0:
		return in.Spec, fmt.Errorf("COMPOSE_FILE in %s has several files; use '-compose %s'", in.envFile(), strings.Join(files, " -compose "))
	}
	if p, err = in.readProject(ctx); err != nil {
		return in.Spec, err
	}
	return p.Spec, nil
}

// listedFiles returns those of COMPOSE_FILE.
func (p project) listedFiles(ctx context.Context) (files []string, err error) {
	vars, err := p.variables(ctx)
	for file := range strings.SplitSeq(textAt(vars, "COMPOSE_FILE"), cmp.Or(textAt(vars, "COMPOSE_PATH_SEPARATOR"), ":")) {
		if file != "" {
			files = append(files, absolute(p.folder(), file))
		}
	}
	return files, err
}

// checkVersions refuses a Compose that would stop a container, and then fail with "KeyError:
// 'ContainerConfig'".
func (p project) checkVersions(ctx context.Context) error {
	if !p.v1 {
		return nil
	}
	version, _ := p.System.Output(ctx, docker("version", "--format", "{{.Server.Version}}")) // Docker need not run yet
	var major int
	if _, _ = fmt.Sscanf(version, "%d", &major); major >= 26 {
		return fmt.Errorf("docker-compose 1 cannot replace containers of Docker %d; install Compose 2 (docker-compose-v2 or docker-compose-plugin)", major)
	}
	return nil
}

func (in Installer) readEnv() (string, error) {
	data, err := os.ReadFile(in.envFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}

// storeRelease lets a later "docker compose up" by hand find the release. It returns the new .env.
func (in Installer) storeRelease(release string) (string, error) {
	old, err := in.readEnv()
	env := withRelease(old, release)
	if err != nil || env == old {
		return env, err
	}
	return env, safefile.Write(in.envFile(), []byte(env), safefile.Options{NewMode: 0o644})
}

// withRelease returns the content of an .env file in which RELEASE has a value. All other bytes stay.
func withRelease(env, release string) string {
	var b strings.Builder
	mark, done := "", false
	if rest, ok := strings.CutPrefix(env, "\uFEFF"); ok {
		mark, env = "\uFEFF", rest
	}
	for line := range strings.Lines(env) {
		name, _, assigns := strings.Cut(line, "=")
		if assigns && strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), "export ")) == "RELEASE" {
			line, done = name+"="+release+line[len(strings.TrimRight(line, "\r\n")):], true
		}
		b.WriteString(line)
	}
	if !done && regexp.MustCompile(`\$\{?RELEASE\b`).MatchString(env) { // a line sees only those before it
		return mark + "RELEASE=" + release + "\n" + env
	}
	if !done {
		if env != "" && !strings.HasSuffix(env, "\n") {
			b.WriteString("\n")
		}
		b.WriteString("RELEASE=" + release + "\n")
	}
	return mark + b.String()
}
