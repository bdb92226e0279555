package install

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gossip/gossip/agent/internal/install/observe"
)

// marker is the value of RELEASE that shows which images depend on it.
const marker = "gossip-release-marker"

// The conditions of depends_on for which Compose waits.
const (
	whenHealthy   = "service_healthy"
	whenCompleted = "service_completed_successfully"
)

// tree is a YAML mapping. Many fields have a short and a long form, and Compose 1 prints both.
type tree = map[string]any

// at returns the value below some keys, or nil.
func at(value any, keys ...string) any {
	for _, key := range keys {
		value = treeAt(value)[key]
	}
	return value
}

func treeAt(value any, keys ...string) tree {
	t, _ := at(value, keys...).(tree)
	return t
}

// textAt returns "" unless the value is a scalar.
func textAt(value any, keys ...string) string {
	switch value := at(value, keys...).(type) {
	case nil, tree, []any:
		return ""
	default:
		return fmt.Sprint(value)
	}
}

// listAt takes a scalar for a list with one element.
func listAt(value any, keys ...string) []any {
	if text := textAt(value, keys...); text != "" {
		return []any{text}
	}
	list, _ := at(value, keys...).([]any)
	return list
}

// parseConfig reads the output of "compose config".
func parseConfig(text string) (config tree, err error) {
	if yaml.Unmarshal([]byte(text), &config) != nil { // the error could quote a secret
		return nil, errors.New("the output of 'docker compose config' is not valid YAML; update Compose")
	}
	return config, nil
}

// service is what an install needs to know about a service of a Compose file.
type service struct {
	Name     string `json:"name"`
	Image    string `json:"image,omitempty"` // with the marker
	Replicas int    `json:"replicas"`
	// Needs has the services that it depends on, with their conditions.
	Needs   map[string]string `json:"needs,omitempty"`
	Ports   []string          `json:"ports,omitempty"`   // those of the host, or ranges of them
	Replace bool              `json:"replace,omitempty"` // by its label
	Pulls   bool              `json:"pulls,omitempty"`   // also if the host has the image
	Retries bool              `json:"retries,omitempty"` // Docker restarts it only after a failure
	Ends    bool              `json:"ends,omitempty"`    // Docker does not restart it after an exit with 0
	Hash    string            `json:"hash"`              // of its definition
}

type services []service

// servicesOf returns the services of a resolved configuration, sorted by name.
func servicesOf(config tree) (list services) {
	for _, name := range slices.Sorted(maps.Keys(treeAt(config, "services"))) {
		def := treeAt(config, "services", name)
		s := service{Name: name, Image: textAt(def, "image"), Needs: needsOf(def), Hash: hashOf(def)}
		s.Replicas, _ = strconv.Atoi(cmp.Or(textAt(def, "scale"), textAt(def, "deploy", "replicas"), "1"))
		s.Replace = strings.EqualFold(textAt(def, "labels", "gossip.replace"), "true")
		s.Retries = strings.HasPrefix(restartPolicy(def), "on-failure")
		s.Ends = !restartsAlways(restartPolicy(def))
		s.Pulls = !slices.Contains([]string{"", "never", "missing", "if_not_present", "build"}, textAt(def, "pull_policy"))
		for _, port := range listAt(def, "ports") {
			if parts := strings.Split(textAt(port), ":"); len(parts) > 1 {
				s.Ports = append(s.Ports, parts[len(parts)-2])
			} else if published := textAt(port, "published"); published != "" {
				s.Ports = append(s.Ports, published)
			}
		}
		list = append(list, s)
	}
	return list
}

func restartPolicy(def tree) string {
	return cmp.Or(textAt(def, "deploy", "restart_policy", "condition"), textAt(def, "restart"))
}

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

// hashOf leaves out RELEASE, which "env_file: .env" gives to a service.
func hashOf(def tree) string {
	def, env := maps.Clone(def), maps.Clone(treeAt(def, "environment"))
	delete(def, "environment")
	delete(env, "RELEASE")
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%#v %#v", def, env)))
}

func (s service) released() bool { return strings.Contains(s.Image, marker) }

func (s service) image(release string) string { return strings.ReplaceAll(s.Image, marker, release) }

// matches reports whether some release in place of the marker turns a pattern into a text.
func matches(pattern, text string) bool {
	ok, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), marker, ".*")+"$", text)
	return ok || pattern == text
}

func (s service) publishes(port uint16) bool {
	return slices.ContainsFunc(s.Ports, func(ports string) bool {
		var first, last uint16
		_, _ = fmt.Sscanf(ports, "%d-%d", &first, &last)
		return first <= port && port <= max(first, last)
	})
}

func (list services) names() (names []string) {
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

func (list services) named(names ...string) services {
	return where(list, func(s service) bool { return slices.Contains(names, s.Name) })
}

func (list services) released() services { return where(list, service.released) }

// replaced returns the services that a deploy replaces. Without the dependents, a proxy would keep the
// address of the old container, and a sidecar its network.
func (list services) replaced() services {
	return list.withDependents(func(s service) bool { return s.released() || s.Replace })
}

// withDependents returns the services that match, and those that depend on them.
func (list services) withDependents(match func(service) bool) services {
	names := where(list, match).names()
	for i := 0; i < len(names); i++ {
		for _, s := range list {
			if _, needs := s.Needs[names[i]]; needs && !slices.Contains(names, s.Name) {
				names = append(names, s.Name)
			}
		}
	}
	return list.named(names...)
}

// await reports whether any of the services waits for another with a condition.
func (list services) await(name, condition string) bool {
	return slices.ContainsFunc(list, func(s service) bool { return s.Needs[name] == condition })
}

// expected describes the replaced services after their start. port is that of the check.
func (list services) expected(release string, port uint16, now containers, wasHealthy map[string]bool) (result []observe.Service) {
	runs := slices.ContainsFunc(now.of(list.replaced().names()...), container.runs)
	oneShot := func(s service) bool {
		own := now.of(s.Name)
		return list.await(s.Name, whenCompleted) || runs && len(own) > 0 && len(where(own, container.finished)) == len(own)
	}
	lasting := where(list.released(), func(s service) bool { return s.Replicas > 0 && !oneShot(s) }).names()
	for _, s := range list.replaced() {
		passed, tested := wasHealthy[s.Name]
		e := observe.Service{Name: s.Name, Replicas: s.Replicas, OneShot: oneShot(s), WasUnhealthy: tested && !passed, Untested: !tested}
		if s.released() {
			checked := port != 0 && (s.publishes(port) || len(lasting) == 1)
			e.Image, e.Worker = s.image(release), slices.Contains(lasting, s.Name) && !checked
		}
		e.MayEnd = s.Ends && e.Worker
		result = append(result, e)
	}
	return result
}
