package node_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/service"
)

// reporter is an installer that answers each connection with its present report.
type reporter struct {
	mu     sync.Mutex
	report protocol.Report
	conns  []net.Conn
}

func (r *reporter) dial(context.Context, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, server) }()
	go func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.conns = append(r.conns, server)
		_ = json.NewEncoder(server).Encode(r.report)
	}()
	return client, nil
}

// set changes the report, and returns the number of connections so far. Without send, only new ones get it.
func (r *reporter) set(code api.DifferenceCode, send bool) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report = protocol.Report{Order: protocol.Order{Release: "v1"}, Observed: &api.Observation{}}
	if code != "" {
		r.report.Observed.Differences = []api.Difference{{Code: code, Text: string(code)}}
	}
	for i := 0; send && i < len(r.conns); i++ {
		_ = json.NewEncoder(r.conns[i]).Encode(r.report)
	}
	return len(r.conns)
}

func TestWorkerCheck(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b, installer, cfg := clustertest.New(t), new(reporter), agent.DefaultConfig()
		defer b.End()
		cfg.NodeName, cfg.LogLevel = inmemory.Name(0), "ERR"
		cfg.EventHandlers = []string{"entry:deploy/jobs/release=gossip service install jobs"}
		for name, port := range map[string]int{"jobs": 0, "web": 80} {
			s, err := definition.ServiceFromObject(map[string]any{"name": name, "port": port, "meta": map[string]any{definition.WorkerMeta: "true"}}, true)
			if cfg.Services = append(cfg.Services, s); err != nil {
				t.Fatal(err)
			}
		}
		a := clustertest.StartAgent(t, b.Net, inmemory.Addr(0), cfg, host.Host{DialInstaller: installer.dial})
		b.Agents[cfg.NodeName] = a
		expect := func(when api.DifferenceCode, want service.Status) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if jobs, web := a.Parts().Services.Status("jobs"), a.Parts().Services.Status("web"); jobs != want || web != service.Passing {
				t.Fatalf("%s: the worker is %s, and the service with a port %s", when, jobs, web)
			}
		}
		expect("before an install", service.Critical)
		for _, code := range []api.DifferenceCode{api.DifferenceUnknown, api.DifferenceStarting, api.DifferenceTolerated, ""} {
			installer.set(api.DifferenceStopped, true)
			expect(api.DifferenceStopped, service.Critical)
			installer.set(code, true)
			expect(code, service.Passing)
		}
		before := installer.set("", false)
		time.Sleep(time.Minute)
		if after := installer.set("", false); after != before {
			t.Errorf("an idle worker has cost %d connections", after-before)
		}

		u, err := a.Parts().Updates.Begin(t.Context(), update.Request{Service: "jobs"})
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		installer.set(api.DifferenceCrashing, false)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := u.Verify(ctx); err == nil {
			t.Error("a report from before the change has passed the gate")
		}
		installer.set(api.DifferenceCrashing, true)
		installer.set("", false)
		if err := u.Finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect("with an outdated report", service.Passing)
	})
}
