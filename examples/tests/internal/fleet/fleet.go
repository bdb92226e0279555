// Package fleet runs hosts with a real web server behind real load balancers, for tests of deploys.
// The web server needs a second to start, and a deploy kills it. The load balancers never repeat a
// request, so each request that reaches a stopped server fails. A program that uses the package must
// call RunWebServer.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// FirstRelease is the release with which hosts start.
const FirstRelease = "v1"

// Config describes a fleet.
type Config struct {
	Hosts          int // named web-1, web-2 and so on
	HAProxy, Nginx bool
	PreferZone     int // the value of gossip-prefer-zone; 0 leaves the key out
	// Args returns further flags for the agent of a host, such as handlers that run Host.Install.
	// Optional.
	Args func(*Host) []string
}

// Fleet is a cluster of an agent lb, its load balancers, and hosts with the service web.
type Fleet struct {
	LB        *harness.Agent
	Hosts     []*Host
	Balancers []*Balancer

	stage *harness.Stage
	cfg   Config
}

// Host is an agent with a web server.
type Host struct {
	*harness.Agent
	Name string
	Web  string // host:port
	// Install is the path of a script that restarts the web server with the release in its argument.
	Install string
	// CLI is the beginning of a shell command that runs gossip for this agent.
	CLI string
}

// Start starts a fleet, and waits until the load balancers use all hosts, and all hosts know them.
// Call Close, also after an error.
func Start(ctx context.Context, s *harness.Stage, cfg Config) (f *Fleet, err error) {
	f = &Fleet{stage: s, cfg: cfg}
	if f.LB, err = s.StartAgent(ctx, harness.AgentConfig{Name: "lb"}); err != nil {
		return f, err
	}
	for range cfg.Hosts {
		if _, err := f.AddHost(ctx); err != nil {
			return f, err
		}
	}
	if err := f.Serving(ctx, cfg.Hosts); err != nil {
		return f, err
	}

	if err := f.startBalancers(ctx); err != nil {
		return f, err
	}
	// Each gossip-lbsync announces itself in an entry under _balancer/. A draining host waits only
	// for the load balancers that it knows, so wait until all hosts have these entries.
	for _, b := range f.Balancers {
		if err := f.allPrint(ctx, b.Name+"-state", "kv", "ls", "_balancer/"); err != nil {
			return f, err
		}
	}
	return f, nil
}

// AddHost starts another host with FirstRelease.
func (f *Fleet) AddHost(ctx context.Context) (*Host, error) {
	h := &Host{Name: fmt.Sprint("web-", len(f.Hosts)+1)}
	h.Install = f.stage.Path(h.Name + "/install")
	f.Hosts = append(f.Hosts, h)

	web, webErr := loopback.FreeAddr(harness.Loopback(1))
	rpc, rpcErr := loopback.FreeAddr(harness.Loopback(1))
	h.Web = web
	h.CLI = f.stage.Program("gossip") + " -rpc-addr=" + rpc
	service, filesErr := f.writeHostFiles(h)
	err := errors.Join(webErr, rpcErr, filesErr)
	if err != nil {
		return nil, err
	}

	if r, err := f.stage.Run(ctx, nil, "/bin/sh", h.Install, FirstRelease); err != nil || r.Code != 0 {
		return nil, errors.Join(err, fmt.Errorf("install on %s: %s", h.Name, r.Stderr))
	}

	args := []string{"-config-file=" + service, "-join=" + f.LB.Gossip, "-tag=role=web"}
	if f.cfg.Args != nil {
		args = append(args, f.cfg.Args(h)...)
	}
	h.Agent, err = f.stage.StartAgent(ctx, harness.AgentConfig{Name: h.Name, RPC: rpc, Args: args})
	return h, err
}

// writeHostFiles writes the files of a host, and returns the path of its service definition. The
// host's web server is a link to this program; see RunWebServer.
func (f *Fleet) writeHostFiles(h *Host) (string, error) {
	self, selfErr := os.Executable()
	_, addressErr := f.stage.Write(h.Name+"/address", h.Web)
	meta := ""
	if f.cfg.PreferZone > 0 {
		meta = fmt.Sprintf(`meta { gossip-prefer-zone = "%d" }`, f.cfg.PreferZone)
	}
	service, serviceErr := f.stage.Write(h.Name+"/web.hcl", fmt.Sprintf(definition, harness.Port(h.Web), meta, h.Web))
	_, installErr := f.stage.Write(h.Name+"/install", install)
	chmodErr := os.Chmod(h.Install, 0o755)
	linkErr := os.Symlink(self, h.path("server"))
	return service, errors.Join(selfErr, addressErr, serviceErr, installErr, chmodErr, linkErr)
}

const definition = `service {
  name = "web"
  port = %d
  %s
  check {
    http     = "http://%s/health"
    interval = "1s"
  }
}
`

func (h *Host) path(name string) string { return filepath.Join(filepath.Dir(h.Install), name) }

// Releases returns all releases that the host has started, oldest first.
func (h *Host) Releases() []string {
	text, _ := os.ReadFile(h.path("releases"))
	return strings.Fields(string(text))
}

// Serving waits until n instances get traffic, in the view of each agent.
func (f *Fleet) Serving(ctx context.Context, n int) error {
	return f.allPrint(ctx, fmt.Sprintf("traffic goes to %d of", n), "why", "web")
}

// allPrint waits until a command prints a text on each agent.
func (f *Fleet) allPrint(ctx context.Context, want, command string, args ...string) error {
	agents := []*harness.Agent{f.LB}
	for _, h := range f.Hosts {
		agents = append(agents, h.Agent)
	}

	for _, a := range agents {
		err := harness.Eventually(ctx, func() error {
			r, err := a.Command(ctx, command, args...)
			if err == nil && !strings.Contains(r.Stdout, want) {
				err = fmt.Errorf("%s on %s does not print %q: %s%s", command, a.Name, want, r.Stdout, r.Stderr)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Close makes the web servers exit within a second. The stage stops all other programs.
func (f *Fleet) Close() {
	for _, h := range f.Hosts {
		_ = os.Remove(h.path("address"))
	}
}
