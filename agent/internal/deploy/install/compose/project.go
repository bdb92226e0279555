// Package compose runs Docker Compose, and returns its projects and containers as typed values. No
// other package knows the YAML of Compose, or how Compose 1 differs.
package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Command is a program with its arguments. No shell reads them.
type Command struct {
	Args    []string
	Dir     string
	Release string // the value of RELEASE
	Stdin   string // only for Output
	Stderr  bool   // Output also returns standard error
	Inherit bool   // Output passes on the variables that systemd gives each unit

	// Stdout, unless nil, gets the standard output, which Output then does not return.
	Stdout io.Writer
	// Warnings, unless nil, gets a copy of the standard error of Output. It may have secrets.
	Warnings io.Writer
}

// Runner runs a short command, and returns its standard output.
type Runner interface {
	Output(ctx context.Context, c Command) (string, error)
}

// ErrNotInstalled means that the host has no Compose.
var ErrNotInstalled = errors.New("neither 'docker compose' nor 'docker-compose' runs on this host; install Docker and Compose")

// Files select a project.
type Files struct {
	Paths []string // absolute; at least one
	Name  string   // with "", Compose derives it
}

// Dir returns the folder of the project.
func (f Files) Dir() string { return filepath.Dir(f.Paths[0]) }

// EnvFile returns the path of .env.
func (f Files) EnvFile() string { return filepath.Join(f.Dir(), ".env") }

func (f Files) options() (options []string) {
	for _, file := range f.Paths {
		options = append(options, "-f", file)
	}
	if f.Name != "" {
		options = append(options, "--project-name="+f.Name)
	}
	return options
}

// NormalName returns what Compose makes of the name of a project.
func NormalName(name string) string {
	return regexp.MustCompile(`[^-_a-z0-9]`).ReplaceAllString(strings.ToLower(name), "")
}

// Project is a project as the Compose of this host has resolved it.
type Project struct {
	Files
	runner    Runner
	tool      []string // docker compose, or docker-compose
	v1        bool     // the tool is Compose 1
	selection []string // the options that select the files and the name
	config    tree
	inactive  []string // the services in config whose profiles are off
	unset     []string // see UnsetVariables
}

// Find detects which Compose this host has, and returns a project whose files are not read yet.
func Find(ctx context.Context, runner Runner, files Files) (Project, error) {
	for _, tool := range [][]string{{"docker", "compose"}, {"docker-compose"}} {
		if version, err := runner.Output(ctx, Command{Args: append(tool, "version", "--short"), Dir: "/"}); err == nil {
			return Project{Files: files, runner: runner, tool: tool, v1: strings.HasPrefix(version, "1.")}, nil
		}
	}
	return Project{}, ErrNotInstalled
}

// Read lets Compose resolve the files with the Marker, so that anchors, "extends", profiles and
// variables work.
func Read(ctx context.Context, runner Runner, files Files) (Project, error) {
	p, err := open(ctx, runner, files, Marker, files.options())
	if err != nil {
		return p, err
	}
	p.Name = cmp.Or(files.Name, textAt(p.config, "name"))
	if p.v1 || p.Name == "" {
		err = p.applyVariables(ctx)
	}
	return p, err
}

// open runs "compose config". Each start of Compose prolongs the drain, so it first assumes Compose
// 2, which alone prints a name. It detects the tool only if that fails.
func open(ctx context.Context, runner Runner, files Files, release string, selection []string) (p Project, err error) {
	p = Project{Files: files, runner: runner, tool: []string{"docker", "compose"}, selection: selection}
	err = p.resolve(ctx, release)
	if err == nil && textAt(p.config, "name") != "" {
		return p, nil
	}

	if p, err = Find(ctx, runner, files); err != nil {
		return p, err
	}
	p.selection = selection
	err = p.resolve(ctx, release)
	return p, err
}

// resolve reads the files. Its warnings show the unset variables, without a further start of Compose.
func (p *Project) resolve(ctx context.Context, release string) (err error) {
	var warnings strings.Builder
	c := p.command(release, "config")
	c.Warnings = &warnings
	p.config, err = p.readConfig(ctx, c)
	p.unset = unsetIn(warnings.String())
	return err
}

// At returns the same project, whose commands use other files.
func (p Project) At(runner Runner, files Files) Project {
	p.runner = runner
	p.Files = files
	p.selection = files.options()
	return p
}

func (p Project) command(release string, args ...string) Command {
	return Command{Args: slices.Concat(p.tool, p.selection, args), Dir: p.Dir(), Release: release}
}

func (p Project) readConfig(ctx context.Context, c Command) (config tree, err error) {
	text, err := p.runner.Output(ctx, c)
	if err != nil {
		return nil, err
	}
	if yaml.Unmarshal([]byte(text), &config) != nil { // the error could quote a secret
		return nil, errors.New("the output of 'docker compose config' is not valid YAML; update Compose")
	}
	return config, nil
}

// Active returns the services without those of inactive profiles.
func (p Project) Active() Services { return p.parseServices().Except(p.inactive...) }

// OfAllProfiles returns the services in the files, active or not.
func (p Project) OfAllProfiles(ctx context.Context) (Services, error) {
	if p.v1 {
		return p.parseServices(), nil
	}

	profiles, err := p.runner.Output(ctx, p.command(Marker, "config", "--profiles"))
	var args []string
	for name := range strings.FieldsSeq(profiles) {
		args = append(args, "--profile="+name)
	}
	if err != nil || len(args) == 0 {
		return p.Active(), err
	}

	p.config, err = p.readConfig(ctx, p.command(Marker, append(args, "config")...))
	return p.parseServices(), err
}

// Up returns the command that starts some services. It waits only for the dependencies among them.
func (p Project) Up(release string, list Services, options ...string) Command {
	if !p.v1 && slices.ContainsFunc(list, func(s Service) bool { return s.Pulls }) {
		options = append(options, "--pull=missing")
	}
	return p.command(release, slices.Concat([]string{"up", "--no-deps"}, options, list.Names())...)
}

// CreatesAllFirst reports whether Up creates all containers before it starts the first.
func (p Project) CreatesAllFirst() bool { return !p.v1 }

// InheritsByOldImage reports whether the old image, and not the new one, decides which anonymous volumes
// a new container gets, besides those that its service lists.
func (p Project) InheritsByOldImage() bool { return p.v1 }

// CheckVersions refuses a Compose that would stop a container, and then fail with "KeyError:
// 'ContainerConfig'".
func (p Project) CheckVersions(ctx context.Context) error {
	if !p.v1 {
		return nil
	}

	ask := Command{Args: []string{"docker", "version", "--format", "{{.Server.Version}}"}, Dir: "/"}
	version, _ := p.runner.Output(ctx, ask) // Docker need not run yet
	var major int
	_, _ = fmt.Sscanf(version, "%d", &major)
	if major >= 26 {
		return fmt.Errorf("docker-compose 1 cannot replace containers of Docker %d; "+
			"install Compose 2 (docker-compose-v2 or docker-compose-plugin)", major)
	}
	return nil
}
