package containers

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// host has a real agent, a watcher, and a fakeDocker.
type host struct {
	*fakeDocker
	dataDir   string
	configure func(*agent.Config)
	timing    timing

	agent       atomic.Pointer[agent.Agent]
	client      *client.Client
	stopWatcher func()
	slowAgent   atomic.Bool
}

// slowConn can delay each request of the watcher, as a slow disk of the agent does.
type slowConn struct {
	net.Conn
	slow *atomic.Bool
}

func (c slowConn) Write(data []byte) (int, error) {
	if c.slow.Load() {
		time.Sleep(40 * time.Millisecond)
	}
	return c.Conn.Write(data)
}

// newHost starts the agent and the watcher. Only events cause changes, unless a test sets timing.list.
func newHost(t testing.TB, change func(*host)) *host {
	h := &host{
		fakeDocker: newFakeDocker(t),
		dataDir:    filepath.Join(t.TempDir(), "data"),
		timing:     defaultTiming,
	}
	h.timing.poll = 20 * time.Millisecond
	h.timing.report = 40 * time.Millisecond
	h.timing.list = time.Hour
	h.timing.retry = 50 * time.Millisecond
	if change != nil {
		change(h)
	}
	h.startAgent()
	h.startWatcher()
	return h
}

func (h *host) startAgent() {
	a := agenttest.Start(h.t, "web-1", func(cfg *agent.Config) {
		cfg.DataDir = h.dataDir
		cfg.LogLevel = "info"
		if h.configure != nil {
			h.configure(cfg)
		}
	})
	h.agent.Store(a)
	h.client = agenttest.Dial(h.t, a)
}

func (h *host) stopAgent() { agenttest.Stop(h.t, h.agent.Load()) }

// startWatcher returns after the first comparison.
func (h *host) startWatcher() {
	log := &harness.Buffer{Limit: 1 << 20}
	ready := make(chan struct{})
	cfg := Config{
		Agent: client.Config{Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", h.agent.Load().RPCAddr())
			return slowConn{conn, &h.slowAgent}, err
		}},
		Docker: h.dial,
		Log:    hclog.New(&hclog.LoggerOptions{Output: log}),
		Ready:  func() { close(ready) },
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- watch(ctx, cfg, h.timing) }()
	select {
	case err := <-ended:
		cancel()
		h.t.Fatalf("the watcher does not start: %v", err)
	case <-ready:
	}

	h.stopWatcher = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			h.t.Errorf("the watcher has failed: %v", err)
		}
	})
	stop := h.stopWatcher
	h.t.Cleanup(func() {
		stop()
		if h.t.Failed() {
			h.t.Logf("log of the watcher:\n%s", log)
		}
	})
}

func (h *host) services() []api.LocalService {
	h.t.Helper()
	services, err := h.client.Services(h.t.Context())
	h.must(err)
	return services
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// state describes the instances, as in "a passing; b critical, drain (container: the container is paused)".
func (h *host) state() string {
	var lines []string
	for _, s := range h.services() {
		line := strings.TrimSuffix(strings.TrimPrefix(s.ID, "docker:"), ":80") + " " + string(s.Status)
		if s.Drain {
			line += ", drain"
		}
		if s.Flapping {
			line += ", flapping"
		}
		if s.Output != "" {
			line += " (" + s.Output + ")"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

// matches reports whether a state is the wanted one, in which * stands for any text.
func matches(state, want string) bool {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, ".*") + "$").MatchString(state)
}

func (h *host) await(want string) {
	h.t.Helper()
	agenttest.Poll(h.t, want, func() bool { return matches(h.state(), want) }, h.state)
}

func (h *host) is(want string) {
	h.t.Helper()
	if got := h.state(); !matches(got, want) {
		h.t.Fatalf("got %q, want %q", got, want)
	}
}

// awaitFailure waits for the text with which the agent warns of a failure of the watcher.
func (h *host) awaitFailure(want string) {
	h.t.Helper()
	h.awaitWarning(codes.ContainersFailing, want)
}

// awaitWarning waits for the text and the remedy of a finding of the agent. With "", there is none.
func (h *host) awaitWarning(code, want string) {
	h.t.Helper()
	warning := func() string {
		resp, err := h.client.Doctor(h.t.Context(), api.DoctorRequest{Node: "web-1"})
		h.must(err)
		for _, f := range resp.Local {
			if f.Code == code {
				return f.Text + " " + f.Remedy
			}
		}
		return ""
	}
	agenttest.Poll(h.t, want, func() bool { return matches(warning(), want) }, warning)
}

// awaitRequests waits for further requests of a kind. After some of "events", the watcher has handled
// the earlier events.
func (h *host) awaitRequests(kind string, more int) {
	h.t.Helper()
	want := h.counts()[kind] + more
	agenttest.Poll(h.t, "requests of the kind "+kind,
		func() bool { return h.counts()[kind] >= want },
		func() string { return fmt.Sprint(h.counts()) })
}

// awaitPort waits until the only instance has the port of a container, and then for a state.
func (h *host) awaitPort(c *fakeContainer, want string) {
	h.t.Helper()
	agenttest.Poll(h.t, "the new port", func() bool {
		services := h.services()
		return len(services) == 1 && services[0].Port == c.port()
	}, h.state)
	h.await(want)
}

// update runs 'gossip service update'.
func (h *host) update(name string, checkTimeout time.Duration, change func()) error {
	req := api.ServiceUpdateRequest{Service: name, Action: api.UpdateChange, CheckTimeout: checkTimeout}
	return h.client.ServiceUpdate(h.t.Context(), req, func(context.Context) error {
		change()
		return nil
	}, nil)
}
