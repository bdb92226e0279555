//go:build long && linux

package programs_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// lastServer is a fleet with one host behind HAProxy and nginx. Their settings have the default guards.
type lastServer struct {
	*fleet.Fleet
	t     *testing.T
	stage *harness.Stage
	host  *fleet.Host
}

func startLastServer(ctx context.Context, t *testing.T) lastServer {
	t.Helper()
	s := stage(t)
	f := startFleet(ctx, t, s, fleet.Config{Hosts: 1, HAProxy: true, Nginx: true})
	return lastServer{f, t, s, f.Hosts[0]}
}

// restart starts an agent again that has ended.
func (l lastServer) restart(a *harness.Agent) {
	l.t.Helper()
	a.Process = must(l.stage.Start(a.Name, a.Args[0], a.Args[1:]...))(l.t)
}

// keepsServing sends requests for a time, and fails if one fails.
func (l lastServer) keepsServing(ctx context.Context, period time.Duration) {
	l.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(period); time.Now().Before(end); <-tick.C {
		for _, b := range l.Balancers {
			if _, err := harness.Get(ctx, b.Addr); err != nil {
				l.t.Fatalf("%s: %v", b.Name, err)
			}
		}
	}
}

// awaitEmpty waits until each load balancer has no server, and 'status -check' fails for that reason.
func (l lastServer) awaitEmpty(ctx context.Context) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, b := range l.Balancers {
		must(0, harness.Eventually(ctx, func() error {
			r, err := l.stage.Run(ctx, nil, "gossip-lbsync", "status", "-check", "-config", b.Name+".hcl")
			applied := strings.Contains(r.Stdout, " outage for ")
			if err == nil && (r.Code != 1 || !applied || !strings.Contains(r.Stderr, "service web has no servers")) {
				err = fmt.Errorf("%s: %+v", b.Name, r)
			}
			return err
		}))(l.t)
	}
}

// stopApplication ends the web server, and waits until its port is closed.
func (l lastServer) stopApplication(ctx context.Context) {
	l.t.Helper()
	l.Close()
	must(0, harness.Eventually(ctx, func() error {
		if _, err := harness.Get(ctx, l.host.Web); err == nil {
			return fmt.Errorf("%s still answers", l.host.Web)
		}
		return nil
	}))(l.t)
}

// keepsServer fails if a load balancer loses its server within a time.
func (l lastServer) keepsServer(ctx context.Context, period time.Duration) {
	l.t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for end := time.Now().Add(period); time.Now().Before(end); <-tick.C {
		for _, b := range l.Balancers {
			r := must(l.stage.Run(ctx, nil, "gossip-lbsync", "status", "-config", b.Name+".hcl"))(l.t)
			if !strings.Contains(r.Stdout, "held: at least 1 must stay") {
				l.t.Fatalf("%s: %+v", b.Name, r)
			}
		}
	}
}

// listenAgain starts a program on the port of the web server.
func (l lastServer) listenAgain(name string) *http.Server {
	l.t.Helper()
	var port net.Listener
	must(0, loopback.Rebind(func() (err error) {
		port, err = net.Listen("tcp", l.host.Web)
		return err
	}))(l.t)
	server := &http.Server{Handler: harness.Web(name), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(port) }()
	return server
}

// noRequestReachesStranger starts another program on the port of the web server.
func (l lastServer) noRequestReachesStranger(ctx context.Context) {
	l.t.Helper()
	defer l.listenAgain("a stranger").Close()

	// HAProxy would mark the server as up within this time.
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); <-tick.C {
		for _, b := range l.Balancers {
			if body, err := harness.Get(ctx, b.Addr); err == nil {
				l.t.Fatalf("%s answers %q", b.Name, body)
			}
		}
	}
}

// The host also has the tag role=web, which publishes the service without a port.
func TestLastInstanceIsDeregistered(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	l := startLastServer(ctx, t)
	metrics := must(loopback.FreeAddr(harness.Loopback(1)))(t)
	observer := must(l.stage.StartAgent(ctx, harness.AgentConfig{
		Name: "observer", HTTP: metrics, Args: []string{"-join=" + l.LB.Gossip},
	}))(t)
	expect := func(code int, series bool) {
		t.Helper()
		must(0, harness.Eventually(ctx, func() error {
			r := must(observer.Command(ctx, "status"))(t)
			page := must(harness.GetPath(ctx, metrics, "/metrics"))(t)
			hasSeries := strings.Contains(page, `gossip_service_traffic{service="web",state="down",traffic="none"} 0`)
			if r.Code != code || hasSeries != series {
				return fmt.Errorf("want exit code %d; the series for the alert exists: %t; %+v", code, hasSeries, r)
			}
			return nil
		}))(t)
	}

	must(l.stage.Write("web-1/web.hcl", ""))(t)
	must(l.host.Must(ctx, "reload"))(t)
	l.awaitEmpty(ctx)
	l.stopApplication(ctx)
	l.noRequestReachesStranger(ctx)

	must(l.host.Must(ctx, "tags", "-delete=role"))(t)
	expect(1, true)

	// The operator says that the service may be gone.
	for _, b := range l.Balancers {
		const block = `service "web" {`
		name := b.Name + ".hcl"
		settings := string(must(os.ReadFile(l.stage.Path(name)))(t))
		must(l.stage.Write(name, strings.Replace(settings, block, block+"\n  guard { allow_empty = true }", 1)))(t)
		if r := must(l.stage.Run(ctx, nil, "gossip-lbsync", "reload", "-config", name))(t); r.Code != 0 {
			t.Fatalf("reload: %+v", r)
		}
	}
	expect(0, false)
}

// Neither agent has a data folder, so each begins without the entries of the cluster.
func TestLastServerOutlastsRestartsOfAgents(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	l := startLastServer(ctx, t)
	const period = 4 * time.Second // for a withdrawal to take effect

	l.host.Kill()
	l.restart(l.host.Agent)
	l.keepsServing(ctx, period)

	l.LB.Kill()
	l.restart(l.LB)
	l.keepsServing(ctx, period)
	must(l.host.Must(ctx, "join", l.LB.Gossip))(t)
	l.keepsServing(ctx, period)
	must(0, l.Serving(ctx, 1))(t)

	must(l.host.Must(ctx, "leave"))(t)
	l.keepsServing(ctx, period)
	l.host.Stop()
	l.restart(l.host.Agent)
	l.keepsServing(ctx, period)
}

func TestLastServerOutlastsAnAgentThatForgetsIt(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	l := startLastServer(ctx, t)

	// Move the service from the file into the memory of the agent.
	must(l.stage.Write("web-1/web.hcl", ""))(t)
	must(l.host.Must(ctx, "reload"))(t)
	l.awaitEmpty(ctx)
	_, port, _ := net.SplitHostPort(l.host.Web)
	must(l.host.Must(ctx, "service", "register", "-name=web", "-port="+port))(t)
	for _, b := range l.Balancers {
		must(0, harness.Eventually(ctx, func() error {
			_, err := harness.Get(ctx, b.Addr)
			return err
		}))(t)
	}

	l.host.Kill()
	l.restart(l.host.Agent)
	l.keepsServing(ctx, 8*time.Second)
}

func TestLastServerOfAFailedMember(t *testing.T) {
	t.Parallel()
	ctx := within(t)
	l := startLastServer(ctx, t)

	l.host.Kill()
	must(0, l.LB.Sees(ctx, l.host.Name, "failed"))(t)
	l.keepsServing(ctx, 20*time.Second) // failed_grace, and several attempts to connect

	// HAProxy drops the server for its own check. nginx keeps it, because its host still answers.
	l.stopApplication(ctx)
	all := l.Balancers
	l.Balancers = all[:1]
	l.awaitEmpty(ctx)
	l.Balancers = all[1:]
	l.keepsServer(ctx, 10*time.Second) // several refused attempts to connect
	defer l.listenAgain("restarted").Close()
	l.keepsServing(ctx, time.Second)
}
