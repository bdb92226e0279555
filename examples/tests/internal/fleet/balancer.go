package fleet

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// Balancer is HAProxy or nginx with its own gossip-lbsync.
type Balancer struct {
	Name string // haproxy or nginx
	Addr string // host:port
	Sync *harness.Process

	stage *harness.Stage
}

// In these files, DIR, NAME, LISTEN and AGENT are replaced. The load balancers accept all waiting
// connections at once: on a busy machine, they run too rarely to accept a few at a time.
const (
	syncConfig = `state_dir = "NAME-state"
source "gossip" {
  address = "AGENT"
  settle  = "100ms"
}
service "web" {
  endpoint { allow_loopback = true }
}
`
	haproxyTarget = `target "haproxy" "edge" {
  config = "haproxy.conf"
  file { dest = "haproxy-servers.conf" }
  reload { master = "haproxy-master.sock" }
  runtime { socket = "haproxy.sock" }
  backend "web" {
    service = "web"
    options = "check inter 200ms"
  }
}
`
	haproxyConfig = `global
    stats socket DIR/haproxy.sock mode 600 level admin expose-fd listeners
    nbthread 1
    maxconn 400
    tune.maxaccept -1
defaults
    mode http
    timeout connect 1m
    timeout client 1m
    timeout server 1m
    retries 0
frontend edge
    bind LISTEN
    default_backend web
`
	nginxTarget = `target "nginx" "edge" {
  config = "nginx.conf"
  file { dest = "nginx-servers.conf" }
  reload { pid_file = "nginx.pid" }
  upstream "web" { service = "web" }
}
`
	nginxConfig = `daemon off;
pid nginx.pid;
error_log nginx-error.log notice;
events { multi_accept on; }
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    include nginx-servers.conf;
    server {
        listen LISTEN;
        location / {
            proxy_pass http://web;
            proxy_next_upstream off;
        }
    }
}
`
)

func (f *Fleet) startBalancers(ctx context.Context) error {
	s := f.stage
	if f.cfg.HAProxy {
		err := f.startBalancer(ctx, "haproxy", haproxyTarget, haproxyConfig,
			"-W", "-S", s.Path("haproxy-master.sock"), "-f", s.Path("haproxy.conf"), "-f", s.Path("haproxy-servers.conf"))
		if err != nil {
			return err
		}
	}
	if f.cfg.Nginx {
		return f.startBalancer(ctx, "nginx", nginxTarget, nginxConfig, "-p", s.Dir, "-c", "nginx.conf")
	}
	return nil
}

// startBalancer starts the program name with args, waits until it answers, and starts its
// gossip-lbsync. config is the configuration of the program, and target its block in that of
// gossip-lbsync.
func (f *Fleet) startBalancer(ctx context.Context, name, target, config string, args ...string) error {
	s := f.stage
	program, err1 := harness.LookPath(name)
	addr, err2 := loopback.FreeAddr(harness.Loopback(1))
	fill := strings.NewReplacer("DIR", s.Dir, "NAME", name, "LISTEN", addr, "AGENT", f.LB.RPC).Replace
	_, err3 := s.Write(name+".conf", fill(config))
	_, err4 := s.Write(name+".hcl", fill(syncConfig+target))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}

	if err := s.WriteFirst(ctx, name+".hcl"); err != nil {
		return err
	}
	if _, err := s.Start(name, program, args...); err != nil {
		return err
	}
	err := harness.Eventually(ctx, func() error {
		_, err := harness.Get(ctx, addr)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	b := &Balancer{Name: name, Addr: addr, stage: s}
	f.Balancers = append(f.Balancers, b)
	return b.StartSync(ctx)
}

// StartSync starts gossip-lbsync, and waits until it is in sync. It may be called again after Sync
// has ended.
func (b *Balancer) StartSync(ctx context.Context) (err error) {
	if b.Sync, err = b.stage.Start("lbsync-"+b.Name, "gossip-lbsync", "run", "-config", b.Name+".hcl"); err != nil {
		return err
	}
	return b.stage.InSync(ctx, b.Name+".hcl")
}
