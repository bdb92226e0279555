package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

const requestInterval = 500 * time.Millisecond

// These files follow the tutorial and load-balancers.md. DIR is replaced.
const (
	haproxyConfig = `global
    stats socket DIR/admin.sock mode 600 level admin expose-fd listeners
    nbthread 1
    maxconn 200
defaults
    mode http
    balance roundrobin
    timeout connect 5s
    timeout client 50s
    timeout server 50s
frontend www
    bind :80
    default_backend web
`
	haproxyTarget = `target "haproxy" "edge" {
  config = "DIR/balancer.conf"
  file { dest = "DIR/servers.conf" }
  runtime { socket = "DIR/admin.sock" }
  reload { master = "DIR/master.sock" }
  backend "web" {
    service = "web"
    options = "check inter 2s"
  }
}
`
	nginxPreamble = `daemon off;
user root;
error_log stderr;
events {}
`
	nginxPaths = `    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
`
	nginxConfig = nginxPreamble + `pid DIR/nginx.pid;
http {
` + nginxPaths + `    include DIR/servers.conf;
    server {
        listen 80;
        location / {
            proxy_pass http://web;
            proxy_connect_timeout 2s;
        }
    }
}
`
	nginxTarget = `target "nginx" "edge" {
  config = "DIR/balancer.conf"
  file { dest = "DIR/servers.conf" }
  reload { pid_file = "DIR/nginx.pid" }
  upstream "web" { service = "web" }
}
`
)

// balancer is HAProxy or nginx on the host edge, with gossip-lbsync and a client.
type balancer struct {
	proxy, sync  *harness.Process
	stopRequests func()
}

func (d *drill) installBalancer() {
	config, target := haproxyConfig, haproxyTarget
	if d.fleet.nginx {
		config, target = nginxConfig, nginxTarget
	}
	fill := strings.NewReplacer("DIR", d.path(d.edge, "")).Replace
	d.write("edge/balancer.conf", fill(config))
	path := d.write("edge/lbsync.hcl", fill(fmt.Sprintf(
		"state_dir = \"DIR/lbsync\"\nsource \"gossip\" {\n%s}\nservice \"web\" {}\n%s", d.sourceOptions(), target)))
	d.step(d.edge, "gossip-lbsync once -no-reload -config %s", path)
	if r := d.run(d.edge, nil, "gossip-lbsync", "once", "-no-reload", "-config", path); r.Code != 0 {
		d.stuck(d.edge, "cannot run `gossip-lbsync once`: %s", r.Stdout+r.Stderr)
	}
	d.startBalancer()
}

func (d *drill) startBalancer() {
	h, b := d.edge, &d.balancer
	d.step(h, "start the load balancer, gossip-lbsync, and two requests a second")
	config := d.path(h, "balancer.conf")
	if d.fleet.nginx {
		b.proxy = d.spawn(h, "nginx", d.system("nginx"), "-p", d.path(h, ""), "-c", config)
	} else {
		b.proxy = d.spawn(h, "haproxy", d.system("haproxy"), "-W", "-S", d.path(h, "master.sock"), "-f", config, "-f", d.path(h, "servers.conf"))
	}
	ns := h.ns
	d.must(d.eventually(func() error {
		conn, err := ns.dial(context.Background(), "tcp", balancerAddr)
		if err == nil {
			conn.Close()
		}
		return err
	}))
	d.startSync()
	b.stopRequests = every(requestInterval, func() { go d.request(ns) })
}

func (d *drill) startSync() {
	d.balancer.sync = d.spawn(d.edge, "lbsync", "gossip-lbsync", "run", "-config", d.path(d.edge, "lbsync.hcl"))
}

func (d *drill) restartSync() {
	d.step(d.edge, "restart gossip-lbsync")
	d.balancer.sync.Stop()
	d.startSync()
}

// killBalancer ends the programs of edge after it has lost power.
func (d *drill) killBalancer() {
	d.balancer.stopRequests()
	d.balancer.sync.Kill()
	d.balancer.proxy.Kill()
}

func (d *drill) request(ns *namespace) {
	start := time.Now()
	status, body, err := ns.get(balancerAddr, "/")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d", status)
	}
	d.judge(d.oracle.Request(start, time.Now(), body, err))
}
