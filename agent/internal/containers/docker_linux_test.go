package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
)

// fakeDocker serves Docker's API on a Unix socket. Each of its containers is a real process, and a real
// port on which this test listens.
type fakeDocker struct {
	t      testing.TB
	socket string
	server *httptest.Server

	mu         sync.Mutex
	containers map[string]*fakeContainer // by ID
	created    int
	events     []event
	newEvent   chan struct{}
	requests   map[string]int // by the kind of request
	stopped    bool
	dropEvents bool
	images     map[string]fakeImage // by ID or name
	// onList runs after the containers were listed, and before the answer. It may take long, or fail.
	onList func(*http.Request, *[]map[string]any)
}

type fakeImage struct {
	labels   map[string]string
	manifest string // its digest
}

type fakeContainer struct {
	desired.Container
	fails    bool // its inspection does
	hangs    bool // likewise
	process  *exec.Cmd
	listener net.Listener
}

// filler gives answers about the size of Docker's, for the benchmarks.
func filler(pairs int) map[string]string {
	fields := map[string]string{}
	for n := range pairs {
		fields[fmt.Sprint("OtherField", n)] = "a value of another field"
	}
	return fields
}

// idleTimeout is when the fake closes an idle connection, as Podman does.
const idleTimeout = time.Second

func newFakeDocker(t testing.TB) *fakeDocker {
	dir, err := os.MkdirTemp("", "docker") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	d := &fakeDocker{
		t:          t,
		socket:     filepath.Join(dir, "docker.sock"),
		containers: map[string]*fakeContainer{},
		newEvent:   make(chan struct{}),
		requests:   map[string]int{},
		images:     map[string]fakeImage{"sha256:1": {labels: map[string]string{"SERVICE_NAME": "of-the-image"}}},
	}

	mux := http.NewServeMux()
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", "1.52") })
	mux.HandleFunc("/v1.52/events", d.serveEvents)
	mux.HandleFunc("/v1.52/containers/json", d.serveList)
	mux.HandleFunc("/v1.52/containers/{id}/json", d.serveInspection)
	mux.HandleFunc("/v1.52/images/{id}/json", d.serveImage)
	listener, err := net.Listen("unix", d.socket)
	if err != nil {
		t.Fatal(err)
	}
	d.server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	d.server.Config.IdleTimeout = idleTimeout
	d.server.Start()

	t.Cleanup(func() {
		d.server.CloseClientConnections()
		d.server.Close()
		for _, c := range d.containers {
			c.endProcess()
		}
		os.RemoveAll(dir)
	})
	return d
}

func (d *fakeDocker) locked(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

func (d *fakeDocker) dial(ctx context.Context) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped {
		d.requests["refused"]++
		return nil, docker.ErrStopped
	}
	return new(net.Dialer).DialContext(ctx, "unix", d.socket)
}

// setStopped stops or starts the daemon. It forgets its events, and the containers keep running.
func (d *fakeDocker) setStopped(stopped bool) {
	d.locked(func() {
		d.stopped = stopped
		d.events = nil
	})
	if stopped {
		d.server.CloseClientConnections()
	}
}

// counts returns how many requests of each kind have come.
func (d *fakeDocker) counts() (counts map[string]int) {
	d.locked(func() { counts = maps.Clone(d.requests) })
	return counts
}

func (d *fakeDocker) serveEvents(w http.ResponseWriter, r *http.Request) {
	nanoseconds := func(name string) int64 {
		n, _ := strconv.ParseInt(strings.Replace(r.FormValue(name), ".", "", 1), 10, 64)
		return n
	}
	since, until := nanoseconds("since"), nanoseconds("until")
	d.locked(func() { d.requests["events"]++ })
	end := time.After(time.Until(time.Unix(0, until)))

	for next := 0; ; {
		d.mu.Lock()
		waiting := d.events[min(next, len(d.events)):]
		next = len(d.events)
		changed := d.newEvent
		d.mu.Unlock()

		for _, e := range waiting {
			if e.TimeNano >= since && e.TimeNano <= until {
				_ = json.NewEncoder(w).Encode(e)
			}
		}
		_ = http.NewResponseController(w).Flush()
		select {
		case <-changed:
		case <-end:
			return
		case <-r.Context().Done():
			return
		}
	}
}

func (d *fakeDocker) serveList(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	d.requests["list"]++
	list := []map[string]any{}
	for _, c := range d.containers {
		list = append(list, map[string]any{
			"Id": c.ID, "Names": []string{c.Name}, "Labels": c.Config.Labels, "State": c.State.Status,
			"Status": fmt.Sprintf("Up %v (%s)", time.Since(c.State.StartedAt), c.State.Health.Status), "Other": filler(40),
		})
	}
	onList := d.onList
	d.mu.Unlock()

	if onList != nil {
		onList(r, &list)
	}
	_ = json.NewEncoder(w).Encode(list)
}

func (d *fakeDocker) serveInspection(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests["inspect"]++
	switch c := d.containers[r.PathValue("id")]; {
	case c == nil:
		w.WriteHeader(http.StatusNotFound)
	case c.fails:
		w.WriteHeader(http.StatusInternalServerError)
	case c.hangs:
		d.mu.Unlock()
		<-r.Context().Done()
		d.mu.Lock()
	default:
		_ = json.NewEncoder(w).Encode(struct {
			desired.Container
			Other map[string]string
		}{c.Container, filler(180)})
	}
}

func (d *fakeDocker) serveImage(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests["image"]++
	image, found := d.images[r.PathValue("id")]
	if !found {
		w.WriteHeader(http.StatusNotFound)
		return
	}

	digest := "sha256:of-the-whole-build"
	if r.FormValue("platform") == fakePlatform {
		digest = image.manifest
	}
	_ = json.NewEncoder(w).Encode(map[string]any{
		"Config": map[string]any{"Labels": image.labels}, "Descriptor": map[string]any{"digest": digest},
	})
}

const fakePlatform = `{"architecture":"amd64","os":"linux"}`

// change changes a container, and emits an event, such as "start" or "kill 15".
func (d *fakeDocker) change(c *fakeContainer, action string, do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if do != nil {
		do()
	}
	if d.dropEvents {
		return
	}

	e := event{Type: "container", Action: action, TimeNano: time.Now().UnixNano()}
	e.Actor.ID = c.ID
	e.Actor.Attributes = maps.Clone(c.Config.Labels)
	e.Actor.Attributes["name"] = c.ShortName()
	if signal, found := strings.CutPrefix(action, "kill "); found {
		e.Action = "kill"
		e.Actor.Attributes["signal"] = signal
	}
	d.events = append(d.events, e)
	close(d.newEvent)
	d.newEvent = make(chan struct{})
}

// create adds a container that publishes its port 80. Each label is KEY=VALUE, without SERVICE_. A text
// such as 90/tcp publishes another port, at the same port of the host.
func (d *fakeDocker) create(name string, labels ...string) *fakeContainer {
	c := &fakeContainer{}
	c.Name = "/" + name
	c.Image = "sha256:1"
	c.State.Status = "created"
	c.HostConfig.PortBindings = map[string][]desired.Binding{"80/tcp": {{}}}
	c.Config.Labels = map[string]string{}
	for _, label := range labels {
		if key, value, found := strings.Cut(label, "="); found {
			c.Config.Labels["SERVICE_"+key] = value
		} else {
			c.HostConfig.PortBindings[label] = []desired.Binding{{}}
		}
	}
	d.change(c, "create", func() {
		d.created++
		c.ID = fmt.Sprintf("%064x", d.created)
		d.containers[c.ID] = c
	})
	return c
}

// listen opens a port that passes TCP checks. With 0, it is a free one.
func listen(t testing.TB, port uint16) net.Listener {
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	return listener
}

func (c *fakeContainer) port() uint16 { return c.listener.Addr().(*net.TCPAddr).AddrPort().Port() }

func (d *fakeDocker) start(c *fakeContainer) { d.startOn(c, listen(d.t, 0)) }

func (d *fakeDocker) startOn(c *fakeContainer, listener net.Listener) {
	process := exec.Command("sleep", "600")
	if err := process.Start(); err != nil {
		d.t.Fatal(err)
	}
	d.change(c, "start", func() {
		c.process = process
		c.listener = listener
		c.State.Status = "running"
		c.State.Pid = process.Process.Pid
		c.State.StartedAt = time.Now()
		c.NetworkSettings.Ports = map[string][]desired.Binding{}
		for port := range c.HostConfig.PortBindings {
			c.NetworkSettings.Ports[port] = []desired.Binding{{HostIP: "0.0.0.0", HostPort: fmt.Sprint(c.port())}}
		}
	})
}

func (d *fakeDocker) run(name string, labels ...string) *fakeContainer {
	c := d.create(name, labels...)
	d.start(c)
	return c
}

// endProcess ends the process without Docker's knowledge. The port stays open, as if another container
// had taken it.
func (c *fakeContainer) endProcess() {
	if c.process != nil {
		_ = c.process.Process.Kill()
		_ = c.process.Wait()
		c.process = nil
	}
}

func (d *fakeDocker) exit(c *fakeContainer, code int) {
	c.endProcess()
	d.change(c, "die", func() {
		c.State.Status = "exited"
		c.State.Pid = 0
		c.State.ExitCode = code
		c.State.FinishedAt = time.Now()
		c.NetworkSettings.Ports = nil
	})
}

func (d *fakeDocker) stop(c *fakeContainer) {
	d.change(c, "kill 15", nil)
	d.exit(c, 143)
	d.change(c, "stop", nil)
}

func (d *fakeDocker) remove(c *fakeContainer) {
	c.endProcess()
	d.change(c, "destroy", func() { delete(d.containers, c.ID) })
}

// recreate replaces a container in the order of 'docker compose up'. between runs while neither has the name.
func (d *fakeDocker) recreate(old *fakeContainer, between func(), labels ...string) *fakeContainer {
	c := d.create("0123456789ab_"+old.ShortName(), labels...)
	d.stop(old)
	d.remove(old)
	between()
	d.change(c, "rename", func() { c.Name = old.Name })
	d.start(c)
	return c
}
