package install

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// modelHost adds mounts, ports, networks and volumes to a fakeHost. It reads the long syntax only.
type modelHost struct {
	*fakeHost
	config    modelConfig               // of the present command
	fields    struct{ Services object } // the same, with all fields
	password  string
	insides   map[string]*inside       // by the ID of the container
	resources map[string]modelResource // by kind and name
	// dialect is a default that this version of Compose prints for each service.
	dialect string
}

// inside is what a container has beyond a compose.Container.
type inside struct {
	modelService
	files   map[string]string // as of its start
	log     string
	stamps  string                   // in its fields
	configs map[string]modelResource // as of its creation
}

type modelService struct {
	Command          []string
	Networks         object
	Configs, Secrets []object
	Volumes          []struct{ Type, Source, Target string }
}

type modelResource struct {
	Name, Content string
	External      bool
	Labels        map[string]string
}

type modelConfig struct {
	Services                   map[string]modelService
	Volumes, Networks, Configs map[string]modelResource
}

func newModelHost(t *testing.T) *modelHost {
	m := &modelHost{fakeHost: newFakeHost(t, true)}
	m.Compose = filepath.Join(m.folder(), "web", "compose.yaml")
	m.resolve, m.onCreate, m.onStart = m.print, m.attach, m.boot
	m.Wipe()
	return m
}

func (m *modelHost) Wipe() {
	m.all, m.insides, m.resources = nil, map[string]*inside{}, map[string]modelResource{}
}

func (*modelHost) Settle() { time.Sleep(time.Second) } // virtual

func (m *modelHost) ReadFile(id, path string) string { return m.insides[id].files[path] }

func option(c Command, name string) string {
	if at := slices.Index(c.Args, name); at >= 0 {
		return c.Args[at+1]
	}
	return ""
}

// print is "compose config".
func (m *modelHost) print(c Command) string {
	env, _ := os.ReadFile(cmp.Or(option(c, "--env-file"), filepath.Join(c.Dir, ".env")))
	_, _ = fmt.Sscanf(string(env), "PASSWORD=%s", &m.password)
	if c.Stdin != "" {
		return "services: {probe: {environment: {PASSWORD: " + m.password + "}}}"
	}
	text := []byte(strings.NewReplacer("${RELEASE}", c.Release, `"./`, `"`+c.Dir+"/").Replace(m.read(option(c, "-f"))))
	var config object
	if json.Unmarshal(text, &config) != nil { // JSON is much faster
		must(m.t, yaml.Unmarshal(text, &config))
	}
	for _, kind := range []string{"volumes", "networks"} {
		for name, def := range config[kind].(object) {
			if def.(object)["name"] == nil {
				def.(object)["name"] = "web_" + name
			}
		}
	}
	for _, def := range config["services"].(object) {
		if m.dialect != "" {
			def.(object)[m.dialect] = "default"
		}
	}
	text, err := json.Marshal(config)
	must(m.t, err)
	return string(text)
}

func (m *modelHost) Run(ctx context.Context, c Command) error {
	if c.Args[1] != "compose" {
		return m.fakeHost.Run(ctx, c)
	}
	m.config = modelConfig{}
	m.fields.Services = nil
	text := []byte(m.print(c))
	must(m.t, errors.Join(json.Unmarshal(text, &m.config), json.Unmarshal(text, &m.fields)))
	if !slices.Contains(c.Args, "--no-deps") {
		c.Args = slices.AppendSeq(c.Args, maps.Keys(m.config.Services))
	}
	for kind, all := range map[string]map[string]modelResource{"volume": m.config.Volumes, "network": m.config.Networks} {
		for _, wanted := range all {
			switch present, exists := m.resources[kind+wanted.Name]; {
			case !exists && wanted.External:
				return errors.New("the external " + kind + " is missing")
			case !exists:
				m.resources[kind+wanted.Name] = wanted
			case kind == "network" && !wanted.External && !maps.Equal(present.Labels, wanted.Labels):
				return errors.New("the network has active endpoints")
			}
		}
	}
	return m.fakeHost.Run(ctx, c)
}

func (m *modelHost) attach(c *compose.Container, s compose.Service) {
	def := m.config.Services[s.Name]
	m.insides[c.ID] = &inside{modelService: def, stamps: stampsIn(fmt.Sprint(m.fields.Services[s.Name])), configs: m.config.Configs}
	for _, v := range def.Volumes {
		mount := compose.Attachment{Type: v.Type, Source: v.Source, Destination: v.Target}
		if v.Type == "volume" {
			mount.Name = m.config.Volumes[v.Source].Name
			mount.RW = true
		}
		c.Mounts = append(c.Mounts, mount)
	}
	if strings.HasPrefix(s.Image, "store:") {
		name := fmt.Sprintf("%x", sha256.Sum256([]byte(c.Config.Labels[volumeLabel])))
		m.resources["volume"+name] = modelResource{Name: name}
		c.Mounts = append(c.Mounts, compose.Attachment{Type: "volume", Name: name, Destination: "/anonymous", RW: true})
	}
	for _, port := range s.Ports {
		c.HostConfig.PortBindings = map[string][]struct{ HostPort string }{"80/tcp": {{port}}}
	}
}

func (m *modelHost) boot(c *compose.Container) {
	for _, other := range m.all {
		if ports := c.HostConfig.PortBindings; ports != nil && other.ID != c.ID && other.Runs() && reflect.DeepEqual(ports, other.HostConfig.PortBindings) {
			c.State.Status, c.State.Running, c.State.Error = "created", false, "port is already allocated"
			return
		}
	}
	in := m.insides[c.ID]
	in.files = map[string]string{}
	for _, mount := range c.Mounts {
		if mount.Type == "bind" {
			data, err := os.ReadFile(mount.Source)
			if errors.Is(err, fs.ErrNotExist) {
				must(m.t, os.Mkdir(mount.Source, 0o755))
			}
			in.files[mount.Destination] = string(data)
		}
	}
	for _, config := range in.Configs {
		name := config["source"].(string)
		in.files["/"+name] = in.configs[name].Content
	}
	if in.Secrets != nil {
		in.files["/run/secrets/secret"] = m.password
	}
	succeeds := in.Command == nil || in.Command[0] == serveCommand
	if slices.Contains(in.Command, "/scripts/run.sh") {
		script, _ := os.ReadFile(filepath.Join(c.Mounts[0].Source, "run.sh"))
		_, _ = fmt.Sscanf(string(script), migrationScript, &in.log, &succeeds)
		in.log += " " + in.files["/stamp"]
	}
	if !succeeds {
		exit(c, 1)
	}
}

func (m *modelHost) Output(ctx context.Context, c Command) (string, error) {
	var found []any
	switch kind := c.Args[1]; kind {
	case "logs":
		return m.insides[c.Args[len(c.Args)-1]].log, nil
	case "container":
		for _, one := range m.all.Where(func(one compose.Container) bool { return slices.Contains(c.Args, one.ID) }) {
			seen := inspected{Container: one, Args: m.insides[one.ID].Command}
			seen.Stamps = m.insides[one.ID].stamps
			seen.NetworkSettings.Networks = object{}
			for name := range m.insides[one.ID].Networks {
				seen.NetworkSettings.Networks["web_"+name] = nil
			}
			found = append(found, seen)
		}
	case "volume", "network":
		names := ""
		for key, r := range m.resources {
			if key == kind+r.Name {
				names += r.Name + "\n"
				if slices.Contains(c.Args, r.Name) {
					found = append(found, r)
				}
			}
		}
		if c.Args[2] == "ls" {
			return names, nil
		}
	default:
		return m.fakeHost.Output(ctx, c)
	}
	text, err := json.Marshal(found)
	return string(text), err
}
