package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Marker is the value of RELEASE that shows which images depend on it.
const Marker = "gossip-release-marker"

// The conditions of depends_on for which Compose waits.
const (
	WhenHealthy   = "service_healthy"
	WhenCompleted = "service_completed_successfully"
)

// Service is what an install needs to know about a service of a Compose file.
type Service struct {
	Name     string `json:"name"`
	Image    string `json:"image,omitempty"` // with the marker
	Replicas int    `json:"replicas"`
	// Needs has the services that it depends on, with their conditions.
	Needs   map[string]string `json:"needs,omitempty"`
	Ports   []string          `json:"ports,omitempty"`   // those of the host, or ranges of them
	Replace bool              `json:"replace,omitempty"` // it has ReplaceLabel
	Pulls   bool              `json:"pulls,omitempty"`   // its pull_policy also pulls an image that the host has
	Retries bool              `json:"retries,omitempty"` // Docker restarts it only after a failure
	Ends    bool              `json:"ends,omitempty"`    // Docker does not restart it after an exit with 0
	// UsesRelease means that ${RELEASE} is in its settings, also if its image lacks it.
	UsesRelease bool `json:"uses_release,omitempty"`
	// Hash is a simpler Definition for deploys without files. It shows an edit on the host.
	Hash       string     `json:"hash"`
	Definition Definition `json:"definition,omitzero"` // only with files

	// The state of the installer lacks the following.
	Mounts          map[string]Mount `json:"-"` // by their paths in the container
	Optional        []string         `json:"-"` // the Needs with "required: false"
	EnvFiles        []string         `json:"-"` // those that Compose has not resolved, as 2.24.7 does
	ContainerName   string           `json:"-"`
	Local           bool             `json:"-"` // its pull_policy forbids a pull
	Builds          bool             `json:"-"` // Compose can build its image
	Rebuilds        bool             `json:"-"` // Compose builds its image at each start
	PassesRelease   bool             `json:"-"` // its command, entrypoint or environment has ${RELEASE}
	Platform        string           `json:"-"`
	PreStart        bool             `json:"-"` // it has a pre_start hook
	HasProfile      bool             `json:"-"`
	InheritsVolumes bool             `json:"-"` // by volumes_from
	StopGrace       time.Duration    `json:"-"`
}

// Services are sorted by name.
type Services []Service

// parseServices returns the services, sorted by name.
func (p Project) parseServices() (list Services) {
	for _, name := range slices.Sorted(maps.Keys(treeAt(p.config, "services"))) {
		list = append(list, p.parseService(name))
	}
	return list
}

// parseService reads one service from the output of "compose config".
func (p Project) parseService(name string) Service {
	def := treeAt(p.config, "services", name)
	pullPolicy := textAt(def, "pull_policy")
	replicas, _ := strconv.Atoi(cmp.Or(textAt(def, "scale"), textAt(def, "deploy", "replicas"), "1"))
	stopGrace, _ := time.ParseDuration(textAt(def, "stop_grace_period"))
	s := Service{
		Name:            name,
		Image:           textAt(def, "image"),
		Needs:           needsOf(def),
		Hash:            hashOf(def),
		Replicas:        replicas,
		Replace:         strings.EqualFold(textAt(def, "labels", ReplaceLabel), "true"),
		Retries:         strings.HasPrefix(restartPolicy(def), "on-failure"),
		Ends:            !RestartsAlways(restartPolicy(def)),
		Pulls:           !slices.Contains([]string{"", "never", "missing", "if_not_present", "build"}, pullPolicy),
		Local:           pullPolicy == "never" || pullPolicy == "build",
		UsesRelease:     p.usesRelease(name),
		Builds:          def["build"] != nil,
		Rebuilds:        pullPolicy == "build",
		PassesRelease:   p.passesRelease(name),
		Platform:        textAt(def, "platform"),
		Mounts:          p.Mounts(name),
		ContainerName:   textAt(def, "container_name"),
		PreStart:        def["pre_start"] != nil,
		HasProfile:      def["profiles"] != nil,
		InheritsVolumes: def["volumes_from"] != nil,
		StopGrace:       stopGrace,
	}

	for needed, how := range treeAt(def, "depends_on") {
		if textAt(how, "required") == "false" {
			s.Optional = append(s.Optional, needed)
		}
	}
	for _, file := range listAt(def, "env_file") {
		s.EnvFiles = append(s.EnvFiles, cmp.Or(textAt(file), textAt(file, "path")))
	}

	// A port is "[ADDRESS:]HOST:CONTAINER", or a mapping. Only the port of the host matters.
	for _, port := range listAt(def, "ports") {
		if parts := strings.Split(textAt(port), ":"); len(parts) > 1 {
			s.Ports = append(s.Ports, parts[len(parts)-2])
		} else if published := textAt(port, "published"); published != "" {
			s.Ports = append(s.Ports, published)
		}
	}
	return s
}

func restartPolicy(def tree) string {
	return cmp.Or(textAt(def, "deploy", "restart_policy", "condition"), textAt(def, "restart"))
}

// needsOf returns the services that a service depends on through depends_on, links or network_mode.
// Only the long form of depends_on has a condition.
func needsOf(def tree) map[string]string {
	needs := map[string]string{}
	for _, item := range slices.Concat(listAt(def, "depends_on"), listAt(def, "links")) {
		name, _, _ := strings.Cut(textAt(item), ":")
		needs[name] = ""
	}
	if name, ok := strings.CutPrefix(textAt(def, "network_mode"), "service:"); ok {
		needs[name] = ""
	}
	for name, how := range treeAt(def, "depends_on") {
		needs[name] = textAt(how, "condition")
	}
	return needs
}

// hashOf returns the Service.Hash of a definition. It leaves out RELEASE, which "env_file: .env"
// gives to a service.
func hashOf(def tree) string {
	env := maps.Clone(treeAt(def, "environment"))
	def = maps.Clone(def)
	delete(def, "environment")
	delete(env, "RELEASE")
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%#v %#v", def, env)))
}

// Released reports whether its image has the release.
func (s Service) Released() bool { return strings.Contains(s.Image, Marker) }

// ImageOf returns its image in a release.
func (s Service) ImageOf(release string) string { return strings.ReplaceAll(s.Image, Marker, release) }

// Matches reports whether some release in place of the marker turns a pattern into a text.
func Matches(pattern, text string) bool {
	if !strings.Contains(pattern, Marker) {
		return pattern == text
	}
	ok, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), Marker, ".*")+"$", text)
	return ok || pattern == text
}

// Publishes reports whether it uses a port of the host.
func (s Service) Publishes(port uint16) bool {
	return slices.ContainsFunc(s.Ports, func(ports string) bool {
		var first, last uint16
		_, _ = fmt.Sscanf(ports, "%d-%d", &first, &last)
		return first <= port && port <= max(first, last)
	})
}

// Names returns the name of each service.
func (list Services) Names() (names []string) {
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

// Named returns the services with some names.
func (list Services) Named(names ...string) Services {
	return list.Where(func(s Service) bool { return slices.Contains(names, s.Name) })
}

// Released returns the services whose image has the release.
func (list Services) Released() Services { return list.Where(Service.Released) }

// Replaced returns the services that a deploy replaces. Without the dependents, a proxy would keep the
// address of the old container, and a sidecar its network.
func (list Services) Replaced() Services {
	return list.WithDependents(func(s Service) bool { return s.Released() || s.Replace })
}

// WithDependents returns the services that match, and those that depend on them.
func (list Services) WithDependents(match func(Service) bool) Services {
	names := list.Where(match).Names()
	for i := 0; i < len(names); i++ { // names grows, so indirect dependents are found
		for _, s := range list {
			if _, needs := s.Needs[names[i]]; needs && !slices.Contains(names, s.Name) {
				names = append(names, s.Name)
			}
		}
	}
	return list.Named(names...)
}

// WithDependencies returns the services that match, and those that they depend on.
func (list Services) WithDependencies(match func(Service) bool) Services {
	found := list.Where(match)
	for i := 0; i < len(found); i++ { // found grows, so indirect dependencies are included
		needed := list.Named(slices.Collect(maps.Keys(found[i].Needs))...)
		found = append(found, needed.Except(found.Names()...)...)
	}
	return list.Named(found.Names()...)
}

// Has reports whether a service is in the list.
func (list Services) Has(name string) bool {
	return slices.ContainsFunc(list, func(s Service) bool { return s.Name == name })
}

// Require reports whether any of the services starts only if a one-shot has succeeded.
func (list Services) Require(name string) bool {
	return list.Where(func(s Service) bool { return !slices.Contains(s.Optional, name) }).Await(name, WhenCompleted)
}

// Await reports whether any of the services waits for another with a condition.
func (list Services) Await(name, condition string) bool {
	return slices.ContainsFunc(list, func(s Service) bool { return s.Needs[name] == condition })
}

// Where returns a copy with the services that match.
func (list Services) Where(match func(Service) bool) Services {
	return slices.DeleteFunc(slices.Clone(list), func(s Service) bool { return !match(s) })
}

// Except returns a copy without some services.
func (list Services) Except(names ...string) Services {
	return list.Where(func(s Service) bool { return !slices.Contains(names, s.Name) })
}
