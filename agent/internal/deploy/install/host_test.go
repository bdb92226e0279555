package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

const shopFile = `name: web
services:
  app:
    image: shop:${RELEASE}
    restart: always
    ports: [{published: "8080", target: 80}]
    environment: {PASSWORD: right}
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
  db: {image: "postgres:17"}
  migrate: {image: "shop:${RELEASE}"}
  proxy: {image: nginx, depends_on: {app: {condition: service_healthy}}}
  worker: {image: "shop:${RELEASE}", restart: always}
`

// fakeHost has a model of Docker and Compose 2, and a registry that lacks the release "none".
type fakeHost struct {
	Installer
	t         *testing.T
	onRun     func(context.Context, Command) error
	onPull    func(context.Context) error
	onStart   func(*compose.Container)
	onCreate  func(*compose.Container, compose.Service)
	resolve   func(Command) string // replaces the plain "compose config"
	step      func()               // before each command, and between the requests of Compose to Docker
	untrusted string
	closed    bool              // the port of the service
	answers   map[string]string // by the beginning of a command
	// onOutput answers a command in place of the model, unless it returns errNotModelled.
	onOutput func(context.Context, Command) (string, error)

	mu      sync.Mutex
	runs    []string
	outputs []string
	pulls   []string
	images  map[string]image
	stock   map[string]bool            // the images without a release that the host has from the start
	events  map[string][]observe.Event // by service
	all     compose.Containers
	created int
}

var errNotModelled = errors.New("not modelled")

// volumeLabel stands for an anonymous volume of a container.
const volumeLabel = "volume"

// needUnix skips a test on Windows. Inside synctest.Test, that does not end the outer test.
func needUnix(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("installs need systemd")
	}
}

func newFakeHost(t *testing.T, withCompose bool) *fakeHost {
	needUnix(t)
	dir := t.TempDir()
	h := &fakeHost{t: t, onStart: func(*compose.Container) {}, step: func() {}, images: map[string]image{}}
	h.stock = map[string]bool{"postgres:17": true, "nginx": true}
	spec := Spec{Service: "web", Program: filepath.Join(dir, "install")}
	if withCompose {
		spec = Spec{Service: "web", Compose: filepath.Join(dir, "compose.yaml"), Port: 8080}
	}
	must(t, os.WriteFile(spec.Source(), []byte(shopFile), 0o755))
	h.Installer = Installer{Spec: spec, System: h, StateDir: filepath.Join(dir, "state"), Log: io.Discard}
	return h
}

func (h *fakeHost) read(path string) string {
	data, err := os.ReadFile(path)
	must(h.t, err)
	return string(data)
}

func (h *fakeHost) write(name, text string) {
	must(h.t, os.WriteFile(absolute(h.folder(), name), []byte(text), 0o644))
}

func (h *fakeHost) edit(from, to string) {
	h.write(h.Compose, strings.ReplaceAll(h.read(h.Compose), from, to))
}

func (h *fakeHost) resolved(c Command) string {
	if h.resolve != nil {
		return h.resolve(c)
	}
	return strings.ReplaceAll(h.read(c.Args[slices.Index(c.Args, "-f")+1]), "${RELEASE}", c.Release)
}

func (h *fakeHost) find(key string) *compose.Container {
	if i := slices.IndexFunc(h.all, func(c compose.Container) bool { return c.ID == key || c.Name == key || c.Service() == key }); i >= 0 {
		return &h.all[i]
	}
	return nil
}

func (h *fakeHost) remove(ids ...string) {
	h.all = where(h.all, func(c compose.Container) bool { return !slices.Contains(ids, c.ID) })
}

func exit(c *compose.Container, code int) {
	c.State.Status, c.State.Running, c.State.ExitCode = "exited", false, code
}

// when changes the containers of a service at their start.
func (h *fakeHost) when(name string, change func(*compose.Container)) {
	h.onStart = func(c *compose.Container) {
		if c.Service() == name {
			change(c)
		}
	}
}

func (h *fakeHost) Run(ctx context.Context, c Command) error {
	h.step()
	h.mu.Lock()
	h.runs = append(h.runs, strings.Join(c.Args[1:], " "))
	h.mu.Unlock()
	if h.onRun != nil {
		return h.onRun(ctx, c)
	}
	switch last := c.Args[len(c.Args)-1]; c.Args[1] {
	case "pull":
		return h.pull(ctx, last)
	case "rm":
		h.remove(c.Args...)
	case "update":
		for _, id := range c.Args[3:] {
			h.find(id).HostConfig.RestartPolicy.Name = "no"
		}
	case "stop":
		for _, id := range c.Args[2:] {
			exit(h.find(id), 137)
		}
	case "rename":
		h.find(c.Args[2]).Name = last
	case "compose":
		return h.up(c)
	}
	return nil
}

func (h *fakeHost) pull(ctx context.Context, name string) error {
	if h.pulls = append(h.pulls, name); h.onPull != nil {
		return h.onPull(ctx)
	}
	if strings.HasSuffix(name, ":none") {
		return errors.New("manifest unknown")
	}
	h.images[name] = image{ID: "id of " + name}
	return nil
}

func (h *fakeHost) up(c Command) error {
	p := h.parse(h.resolved(c))
	list := p.Active().Named(c.Args...)
	for _, s := range list {
		if h.find(s.Name) == nil || !slices.Contains(c.Args, keep) {
			if err := h.create(s, p); err != nil {
				return err
			}
		}
	}
	for left := list; len(left) > 0 && !slices.Contains(c.Args, "--no-start"); {
		s := where(left, func(s compose.Service) bool { return len(left.Named(slices.Collect(maps.Keys(s.Needs))...)) == 0 })[0]
		left = where(left, func(other compose.Service) bool { return other.Name != s.Name })
		for _, d := range h.all.Of(list.Names()...) {
			switch when := s.Needs[d.Service()]; {
			case when == compose.WhenCompleted && d.Runs(), when == compose.WhenHealthy && d.Is(compose.Starting):
				h.t.Fatalf("Compose waits for %s", d.Service())
			case when == compose.WhenCompleted && d.Failed(), when == compose.WhenHealthy && d.Is(compose.Unhealthy):
				return errors.New("dependency failed to start")
			}
		}
		h.step()
		if own := h.find(s.Name); !own.Runs() {
			own.State.Status, own.State.Running, own.State.Health.Status = "running", true, compose.Healthy
			time.Sleep(time.Millisecond) // virtual
			own.State.StartedAt, own.State.ExitCode = time.Now(), 0
			if s.Name == "migrate" {
				exit(own, 0)
			}
			if h.onStart(own); !own.Started() {
				return errors.New("up has failed")
			}
		}
	}
	return nil
}

// create takes the steps of Compose 2.
func (h *fakeHost) create(s compose.Service, p compose.Project) error {
	h.created++
	c := compose.Container{ID: fmt.Sprint(h.created), Name: s.Name, Created: time.Now(), Image: cmp.Or(h.images[s.Image].ID, s.Image)}
	time.Sleep(time.Millisecond) // virtual
	c.State.Status, c.HostConfig.RestartPolicy.Name, c.Config.Image = "created", map[bool]string{false: "always"}[s.Ends], s.Image
	c.Config.Labels = map[string]string{compose.ServiceLabel: s.Name, compose.ProjectLabel: "web", compose.FolderLabel: h.folder(), compose.FilesLabel: h.Compose}
	c.Config.Labels[volumeLabel] = c.ID
	for name, value := range p.Environment(s.Name) {
		c.Config.Env = append(c.Config.Env, name+"="+*value)
	}
	old := h.find(s.Name)
	if old != nil {
		c.Name = old.ID + "_" + s.Name
		c.Config.Labels[volumeLabel] = old.Config.Labels[volumeLabel]
	}
	if h.onCreate != nil {
		h.onCreate(&c, s)
	}
	if old == nil {
		h.all = append(h.all, c)
		return nil
	}
	if h.find(c.Name) != nil {
		return errors.New("the name is in use")
	}
	h.all = append(h.all, c)
	h.step()
	exit(h.find(old.ID), 137)
	h.step()
	h.remove(old.ID)
	h.step()
	h.find(c.ID).Name = s.Name
	return nil
}

func (h *fakeHost) Output(ctx context.Context, c Command) (string, error) {
	h.step()
	line, last := strings.Join(c.Args, " "), c.Args[len(c.Args)-1]
	h.mu.Lock()
	h.outputs = append(h.outputs, line)
	h.mu.Unlock()
	for start, answer := range h.answers {
		if strings.HasPrefix(line, start) {
			return answer, nil
		}
	}
	if h.onOutput != nil {
		if text, err := h.onOutput(ctx, c); !errors.Is(err, errNotModelled) {
			return text, err
		}
	}
	encode := func(value any) (string, error) {
		data, err := json.Marshal(value)
		return string(data), err
	}
	switch {
	case strings.HasPrefix(line, "docker pull"):
		return "", h.pull(ctx, last)
	case last == "config":
		return h.resolved(c), nil
	case strings.HasPrefix(line, "docker image inspect"):
		name := strings.TrimPrefix(last, "id of ")
		if found, ok := h.images[name]; ok || h.stock[name] {
			return encode([]image{found})
		}
		return "", errors.New("no such image")
	case strings.HasPrefix(line, "docker image rm"):
		delete(h.images, last)
	case strings.HasPrefix(line, "docker ps"):
		filter := strings.SplitN(last, "=", 3)
		return strings.Join(where(h.all, func(c compose.Container) bool { return c.Config.Labels[filter[1]] == filter[2] }).IDs(), "\n"), nil
	case strings.HasPrefix(line, "docker container inspect"):
		return encode(where(h.all, func(found compose.Container) bool { return slices.Contains(c.Args, found.ID) }))
	case strings.HasPrefix(line, "docker logs"):
		return "log of " + h.find(last).Config.Image + "\n", nil
	}
	return "", nil
}

func (h *fakeHost) Trust(path string) error {
	if filepath.Base(path) == h.untrusted {
		return errors.New("untrusted")
	}
	return nil
}

func (h *fakeHost) Listens(context.Context, uint16) bool { return !h.closed }

func (h *fakeHost) Observe(observe.Expected) observe.Source { return h }

func (*fakeHost) Close() {}

func (h *fakeHost) Read(context.Context) (f observe.Facts, err error) {
	for _, c := range h.all {
		i := observe.Instance{Part: c.Service(), Image: c.Config.Image, ImageID: c.Image, Phase: observe.Exited, Failed: c.Failed(), Created: c.Created, Started: c.State.StartedAt}
		if c.Runs() {
			i.Phase = observe.Running
		}
		i.Events = h.events[c.Service()]
		f.Instances = append(f.Instances, i)
	}
	return f, nil
}

// do carries out an order. It returns "skipped", the error, or the warnings in brackets.
func (h *fakeHost) do(purpose protocol.Purpose, release, rollout string) string {
	return h.carry(protocol.Order{Release: release, Purpose: purpose, Rollout: rollout}, nil)
}

func (h *fakeHost) carry(order protocol.Order, value []byte) string {
	h.runs, h.outputs, h.pulls = nil, nil, nil
	if err := h.Install(h.t.Context(), order, value); err != nil {
		return err.Error()
	}
	if len(h.runs) == 0 {
		return "skipped"
	}
	return fmt.Sprint(h.last().Warnings)
}

func (h *fakeHost) last() Last {
	last, err := h.Last(h.t.Context())
	must(h.t, err)
	return last
}

// running describes the containers that run.
func (h *fakeHost) running() (list []string) {
	for _, c := range where(h.all, compose.Container.Runs) {
		list = append(list, strings.Join(append([]string{c.Name, c.Config.Image}, c.Config.Env...), "/"))
	}
	slices.Sort(list)
	return list
}

func shopWith(release string) string {
	return fmt.Sprintf("[app/shop:%s/PASSWORD=right db/postgres:17 proxy/nginx worker/shop:%[1]s]", release)
}

// want compares a value with a text in which * is any text.
func (h *fakeHost) want(got any, pattern string) {
	h.t.Helper()
	if !compose.Matches(strings.ReplaceAll(pattern, "*", compose.Marker), fmt.Sprint(got)) {
		h.t.Fatalf("got %v, want %s", got, pattern)
	}
}

// withShop runs a test in virtual time, on a host that has installed v1.
func withShop(t *testing.T, test func(h *fakeHost)) {
	needUnix(t)
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, true)
		h.want(h.do(protocol.ForDeploy, "v1", "first"), "[]")
		test(h)
	})
}

// printed is a Compose that prints one text.
type printed string

func (p printed) Output(context.Context, Command) (string, error) { return string(p), nil }

func (h *fakeHost) parse(config string) compose.Project {
	p, err := compose.Read(h.t.Context(), printed(config), h.projectFiles())
	must(h.t, err)
	return p
}

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

func (h *fakeHost) report() protocol.Report {
	w := watcher{in: h.Installer}
	defer w.close()
	return w.report(h.t.Context())
}
