package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// marker is the value of RELEASE that shows which images depend on it.
const marker = "gossip-release-marker"

// project is a Compose file.
type project struct {
	Installer
	tool     []string // docker compose, or docker-compose
	all      []service
	released []service // those whose image has the release
}

// service is a service of a Compose file.
type service struct {
	name, image, restart string
	optional             bool     // it has profiles, so "up" does not start it
	needs                []string // the services that it depends on
}

func (p project) envFile() string { return filepath.Join(filepath.Dir(p.Compose), ".env") }

func (p project) compose(release string, args ...string) Command {
	return Command{Args: slices.Concat(p.tool, []string{"-f", p.Compose}, args), Dir: filepath.Dir(p.Compose), Release: release}
}

func docker(args ...string) Command {
	return Command{Args: append([]string{"docker"}, args...), Dir: "/"}
}

// readProject lets Compose read its file, so that anchors, "extends" and variables work.
func (in Installer) readProject(ctx context.Context) (project, error) {
	p := project{Installer: in}
	if _, err := os.Stat(p.Compose); err != nil {
		return p, err
	}
	if err := cmp.Or(p.System.Trust(p.Compose), p.System.Trust(p.envFile())); err != nil {
		return p, err
	}
	for _, extension := range []string{".yaml", ".yml"} {
		override := strings.TrimSuffix(p.Compose, filepath.Ext(p.Compose)) + ".override" + extension
		if _, err := os.Stat(override); err == nil {
			return p, fmt.Errorf("a deploy reads only one file; move the content of %s into %s", override, p.Compose)
		}
	}
	for _, tool := range [][]string{{"docker", "compose"}, {"docker-compose"}} {
		if _, err := p.System.Output(ctx, Command{Args: append(tool, "version", "--short"), Dir: "/"}); err == nil {
			p.tool = tool
			break
		}
	}
	if p.tool == nil {
		return p, errors.New("neither 'docker compose' nor 'docker-compose' runs on this host; install Docker and Compose")
	}
	text, err := p.System.Output(ctx, p.compose(marker, "config"))
	if err != nil {
		return p, err
	}
	p.all = parseServices(text)
	p.released = slices.DeleteFunc(slices.Clone(p.all), func(s service) bool { return s.optional || !strings.Contains(s.image, marker) })
	if len(p.released) == 0 {
		return p, fmt.Errorf("no image in %s has the release; write it like 'image: registry.example.com/%s:${RELEASE}'", p.Compose, p.Service)
	}
	return p, nil
}

// parseServices reads the output of "compose config". Compose 1 prints only YAML, but both versions
// print it in one form: keys have a fixed indentation, and further lines of a value a deeper one.
func parseServices(text string) (list []service) {
	section, field := "", ""
	for line := range strings.Lines(text) {
		rest := strings.TrimLeft(line, " ")
		item, listed := strings.CutPrefix(strings.TrimSpace(rest), "- ")
		key, value, _ := strings.Cut(item, ":")
		key, value = strings.Trim(key, `'"`), strings.Trim(value, ` '"`)
		switch depth, last := len(line)-len(rest), len(list)-1; {
		case key == "":
		case depth == 0:
			section = key
		case section != "services":
		case depth == 2:
			list = append(list, service{name: key})
		case last < 0:
		case depth == 4 && !listed:
			field = key
			list[last].set(key, value)
		case depth <= 6 && (field == "depends_on" || field == "links"):
			list[last].needs = append(list[last].needs, key)
		}
	}
	return list
}

func (s *service) set(field, value string) {
	switch field {
	case "image":
		s.image = value
	case "restart":
		s.restart = value
	case "profiles":
		s.optional = true
	case "network_mode":
		if name, ok := strings.CutPrefix(value, "service:"); ok {
			s.needs = append(s.needs, name)
		}
	}
}

func namesOf(list []service) (names []string) {
	for _, s := range list {
		names = append(names, s.name)
	}
	return names
}

// replaced returns the services that have the release, and those that depend on them. A proxy would
// otherwise keep the address of the old container, and a sidecar its network.
func (p project) replaced() []string {
	names := namesOf(p.released)
	for i := 0; i < len(names); i++ {
		for _, s := range p.all {
			if !s.optional && slices.Contains(s.needs, names[i]) && !slices.Contains(names, s.name) {
				names = append(names, s.name)
			}
		}
	}
	return names
}

// warnings leaves containers without a service to the user: they may be of another file in the folder.
func (p project) warnings(ctx context.Context) (list []string) {
	if !slices.ContainsFunc(p.released, func(s service) bool { return s.restart == "always" || s.restart == "unless-stopped" }) {
		list = append(list, fmt.Sprintf("%s stays down after a reboot; add 'restart: unless-stopped' to it in %s", p.released[0].name, p.Compose))
	}
	running, _ := p.System.Output(ctx, docker("ps", "--format", `{{.Label "com.docker.compose.service"}} {{.Names}}`,
		"--filter", "label=com.docker.compose.project.working_dir="+filepath.Dir(p.Compose))) // Docker need not run yet
	for line := range strings.Lines(running) {
		if name, container, _ := strings.Cut(strings.TrimSpace(line), " "); !slices.Contains(namesOf(p.all), name) {
			list = append(list, fmt.Sprintf("%s runs, but is not in %s, so no deploy replaces it; to remove it, run 'docker rm -f %s'", name, p.Compose, container))
		}
	}
	return list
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
	if !done {
		if env != "" && !strings.HasSuffix(env, "\n") {
			b.WriteString("\n")
		}
		b.WriteString("RELEASE=" + release + "\n")
	}
	return mark + b.String()
}
