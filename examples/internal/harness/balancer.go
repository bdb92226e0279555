package harness

import (
	"context"
	"embed"
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

//go:embed haproxy.cfg lbsync.hcl
var balancerFiles embed.FS

// Balancer is an HAProxy whose servers gossip-lbsync keeps equal to the members that publish the service web.
type Balancer struct {
	Addr    string // host:port of the web page
	HAProxy *Process
	Sync    *Process
	Backend string // path of the file that gossip-lbsync writes
}

// ErrNoHAProxy reports that haproxy is not on the PATH.
var ErrNoHAProxy = errors.New("haproxy is not on the PATH")

// StartBalancer starts HAProxy, and gossip-lbsync with this agent, and waits until HAProxy responds.
func (s *Stage) StartBalancer(ctx context.Context, agent *Agent) (*Balancer, error) {
	return s.startBalancer(ctx, agent, "")
}

// StartRuntimeBalancer is like StartBalancer, but gossip-lbsync uses HAProxy's Runtime API. So it
// changes servers without reloads, and counts responses.
func (s *Stage) StartRuntimeBalancer(ctx context.Context, agent *Agent) (*Balancer, error) {
	return s.startBalancer(ctx, agent, fmt.Sprintf("runtime {\n    socket = %q\n  }\n  ",
		s.Path("haproxy.sock")))
}

// startBalancer writes the configuration of HAProxy and gossip-lbsync, starts both, and waits until
// HAProxy responds. runtimeBlock is inserted into lbsync.hcl before the reload block; it may be
// empty.
func (s *Stage) startBalancer(ctx context.Context, agent *Agent, runtimeBlock string) (*Balancer, error) {
	haproxy, err := LookPath("haproxy")
	if err != nil {
		return nil, ErrNoHAProxy
	}
	addr, err := loopback.FreeAddr(Loopback(1))
	if err != nil {
		return nil, err
	}

	b := &Balancer{Addr: addr, Backend: s.Path("backend.cfg")}
	replace := map[string]string{
		"127.0.0.1:8080": addr,
		"127.0.0.1:7373": agent.RPC,
		"/run/haproxy":   s.Dir,
		"reload {":       runtimeBlock + "reload {",
	}
	if err := s.Unpack(balancerFiles, replace); err != nil {
		return nil, err
	}

	// HAProxy starts only if the section of the backend exists. It may be empty.
	if _, err := s.Write("backend.cfg", "backend web\n"); err != nil {
		return nil, err
	}
	b.HAProxy, err = s.Start("haproxy", haproxy,
		"-W", "-S", s.Path("haproxy-master.sock"), "-f", s.Path("haproxy.cfg"), "-f", b.Backend)
	if err != nil {
		return nil, err
	}
	b.Sync, err = s.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", s.Path("lbsync.hcl"))
	if err != nil {
		return nil, err
	}

	return b, Eventually(ctx, func() error {
		_, err := Get(ctx, b.Addr)
		return err
	}, b.HAProxy, b.Sync)
}
