package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// applyVariables derives the name and the inactive services from .env. Compose 1 needs that,
// because it prints no name, and prints the services of all profiles.
func (p *Project) applyVariables(ctx context.Context) error {
	vars, err := p.ownVariables(ctx)
	p.Name = NormalName(cmp.Or(p.Name, textAt(vars, "COMPOSE_PROJECT_NAME"), filepath.Base(p.Dir())))

	active := strings.Split(textAt(vars, "COMPOSE_PROFILES"), ",")
	isActive := func(profile any) bool { return slices.Contains(active, textAt(profile)) }
	for name, def := range treeAt(p.config, "services") {
		profiles := listAt(def, "profiles")
		if len(profiles) > 0 && !slices.ContainsFunc(profiles, isActive) {
			p.inactive = append(p.inactive, name)
		}
	}
	return err
}

// ownVariables returns Compose's own settings in .env.
func (p Project) ownVariables(ctx context.Context) (tree, error) {
	if env, err := p.ReadEnv(); !strings.Contains(env, "COMPOSE_") {
		return nil, err
	}
	return p.variables(ctx, "COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR", "COMPOSE_PROFILES", "COMPOSE_PROJECT_NAME")
}

// variables lets Compose read values from .env, because the syntax of that file depends on its
// version.
func (p Project) variables(ctx context.Context, names ...string) (tree, error) {
	p.selection = []string{"-f", "-", "--env-file", p.EnvFile(), "--project-directory", p.Dir()}
	probe := p.command(Marker, "config")
	list, _ := json.Marshal(names)
	probe.Stdin = fmt.Sprintf(`{version: "2.1", services: {probe: {image: probe, environment: %s}}}`, list)
	config, err := p.readConfig(ctx, probe)
	return treeAt(config, "services", "probe", "environment"), err
}

// ListedFiles returns the files of COMPOSE_FILE.
func (p Project) ListedFiles(ctx context.Context) (files []string, err error) {
	vars, err := p.ownVariables(ctx)
	separator := cmp.Or(textAt(vars, "COMPOSE_PATH_SEPARATOR"), ":")
	for file := range strings.SplitSeq(textAt(vars, "COMPOSE_FILE"), separator) {
		if file != "" {
			files = append(files, absolute(p.Dir(), file))
		}
	}
	return files, err
}

// UnsetVariables returns the variables that the files use, and that Compose has replaced with nothing.
// The list is not nil. A name is a secret: for the password "abc$def", it is "def".
func (p Project) UnsetVariables() []string { return append([]string{}, p.unset...) }

// unsetIn returns the sorted names in the warnings of Compose, which have no codes.
func unsetIn(warnings string) (names []string) {
	for _, m := range regexp.MustCompile(`The (\S+) variable is not set`).FindAllStringSubmatch(warnings, -1) {
		names = append(names, strings.Trim(m[1], `\"`))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// passesRelease reports whether ${RELEASE} is in the command, the entrypoint or the environment of a
// service. Variables from env files do not count, because a database often shares such a file with
// the application.
func (p Project) passesRelease(name string) bool {
	def := treeAt(p.config, "services", name)
	if hasMarker(def["command"], def["entrypoint"]) {
		return true
	}

	for variable, value := range treeAt(def, "environment") {
		if hasMarker(value) && !p.derivedInEnvFile(variable) {
			return true
		}
	}
	return false
}

// derivedInEnvFile reports whether an env file of the project gives a variable a value with a $.
// "compose config" does not show where a variable comes from.
func (p Project) derivedInEnvFile(variable string) bool {
	assignment := regexp.MustCompile(`(?m)^\s*(export\s+)?` + regexp.QuoteMeta(variable) + `\s*[=:].*\$`)
	return slices.ContainsFunc(append(p.namedEnvFiles(), p.EnvFile()), func(path string) bool {
		content, _ := os.ReadFile(path) // an env file can be optional
		return assignment.Match(content)
	})
}

// Environment returns the variables of a service. A variable without a value is nil.
func (p Project) Environment(name string) map[string]*string {
	vars := map[string]*string{}
	for key, value := range treeAt(p.config, "services", name, "environment") {
		vars[key] = nil
		if value != nil {
			vars[key] = new(unescape(textAt(value)))
		}
	}
	return vars
}
