package lbbench

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// instance is an instance of the service web that an agent has registered.
type instance struct {
	agent *harness.Agent
	id    string
	web   *webServer
}

// webServer counts its requests. It can fail its health check while it still answers requests.
type webServer struct {
	*harness.Service
	requests atomic.Int64
	ill      atomic.Bool
}

func newWebServer(name string) (*webServer, error) {
	w := &webServer{}
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { w.requests.Add(1) })
	mux.HandleFunc("/health", func(rw http.ResponseWriter, _ *http.Request) {
		if w.ill.Load() {
			http.Error(rw, "the disk is full", http.StatusServiceUnavailable)
		}
	})
	var err error
	if w.Service, err = harness.NewService(name, mux); err == nil {
		err = w.Open()
	}
	return w, err
}

// register starts a web server on a new port, and registers it.
func (i *instance) register(ctx context.Context) (err error) {
	if i.web, err = newWebServer(i.agent.Name + "-" + i.id); err != nil {
		return err
	}
	_, err = i.agent.Must(ctx, "service", "register", "-name=web", "-id="+i.id, fmt.Sprint("-port=", harness.Port(i.web.Addr)),
		"-check-http=http://"+i.web.Addr+"/health", "-interval=1s")
	return err
}

// serves waits until the web server gets requests, or none for half a second.
func (w *webServer) serves(ctx context.Context, want bool) error {
	return harness.Eventually(ctx, func() error {
		before := w.requests.Load()
		pause(ctx, 500*time.Millisecond)
		if got := w.requests.Load() - before; (got > 0) != want {
			return fmt.Errorf("%s got %d requests in half a second", w.Name, got)
		}
		return nil
	})
}

// trouble takes the instance out of service in each way and back, and changes its port.
func (i *instance) trouble(ctx context.Context) error {
	maintenance := func(state string) func() error {
		return func() error {
			_, err := i.agent.Must(ctx, "service", "maintenance", i.id, state)
			return err
		}
	}
	old := i.web
	for _, step := range []struct {
		what   string
		do     func() error
		serves bool
	}{
		{"maintenance", maintenance("on"), false},
		{"back from maintenance", maintenance("off"), true},
		{"its check fails", func() error { old.ill.Store(true); return nil }, false},
		{"its check passes", func() error { old.ill.Store(false); return nil }, true},
		{"another port", func() error { return i.register(ctx) }, false},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
		if err := old.serves(ctx, step.serves); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	if err := i.web.serves(ctx, true); err != nil {
		return fmt.Errorf("at the new port: %w", err)
	}
	return old.Stop(ctx)
}

// instances registers two instances on each of two hosts, and waits until the load balancer uses all of them.
func (b *balancer) instances(ctx context.Context) (all []*instance, err error) {
	for _, name := range []string{"host-1", "host-2"} {
		agent, err := b.StartAgent(ctx, harness.AgentConfig{Name: name, Args: []string{"-join=" + b.lb.Gossip, "-dns-addr="}})
		if err != nil {
			return nil, err
		}
		for _, id := range []string{"web", "second"} {
			i := &instance{agent: agent, id: id}
			if err := i.register(ctx); err != nil {
				return nil, err
			}
			all = append(all, i)
		}
	}
	for _, i := range all {
		if err := harness.Eventually(ctx, func() error {
			if _, err := harness.Get(ctx, b.addr); err != nil || i.web.requests.Load() == 0 {
				return fmt.Errorf("no request has reached %s: %w", i.web.Name, err)
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return all, b.InSync(ctx, "lbsync.hcl")
}

// services calls trouble for two of the instances.
func (t trial) services(tb testing.TB) (seen, error) {
	ctx, cancel := context.WithTimeout(tb.Context(), 5*time.Minute)
	defer cancel()
	stage, err := harness.New(*bin)
	if err != nil {
		return seen{}, err
	}
	defer stage.Close()
	b, err := t.start(ctx, stage)
	if err != nil {
		return seen{}, err
	}
	all, err := b.instances(ctx)
	if err != nil {
		return seen{}, err
	}
	endLoad := startLoad(b.addr, *rate, t.kept)
	for _, i := range []*instance{all[0], all[3]} { // one on each host
		if err = i.trouble(ctx); err != nil {
			err = fmt.Errorf("%s on %s: %w", i.id, i.agent.Name, err)
			break
		}
	}
	s := endLoad()
	if err != nil || s.failed > 0 {
		for _, p := range stage.Processes() {
			tb.Logf("%s:\n%s", p.Name, harness.LastLines(p.Log(), 40))
		}
		if log, err := os.ReadFile(stage.Path("nginx-error.log")); err == nil {
			tb.Logf("nginx-error.log:\n%s", harness.LastLines(string(log), 200))
		}
	}
	return s, err
}

var serviceTrials = []trial{
	{name: "haproxy", balancer: "haproxy", advice: true, kept: true},
	{name: "nginx", balancer: "nginx", often: true},
}

// TestServices: no request fails while instances enter maintenance, fail their health checks,
// return, and change their ports.
func TestServices(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts the programs")
	}
	for _, trial := range serviceTrials {
		t.Run(trial.name, func(t *testing.T) {
			t.Parallel()
			for _, err := range []error{lookPath(trial.balancer), lookPath(*bin + "/gossip-lbsync")} {
				if err != nil {
					t.Skip(err)
				}
			}
			s, err := trial.services(t)
			if err != nil {
				t.Error(err)
			}
			if s.failed > 0 || s.requests == 0 {
				t.Errorf("%d of %d requests failed: %v", s.failed, s.requests, s.causes)
			}
		})
	}
}

func lookPath(program string) error {
	_, err := harness.LookPath(program)
	return err
}
