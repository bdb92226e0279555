package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

const (
	requestInterval = 500 * time.Millisecond
	// busyInterval gives each of three hosts twice the 20 requests in a watch that -max-errors needs.
	busyInterval = 80 * time.Millisecond
	// shareInterval lets two users fill the window in which the oracle judges nine hosts in under 2 s.
	shareInterval = 40 * time.Millisecond
	stickyClients = 5
)

// These files follow the tutorial and load-balancers.md. DIR is replaced. Without gossip-lbsync init,
// the operator also writes a site and a target.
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
SITE`
	haproxySite = `frontend www
    bind :80
    default_backend web
`
	haproxyTarget = `target "haproxy" "edge" {
  config = "DIR/balancer.conf"
  file { dest = "DIR/conf.d/servers.cfg" }
  runtime { socket = "DIR/admin.sock" }
  reload { master = "DIR/master.sock" }
  backend "web" {
    service = "web"
    options = "check inter 2s"
    lines = [LINES]
  }
}
`
	nginxPreamble = `daemon off;
user root;
error_log stderr;
events {}
`
	nginxPaths = `    access_log off;
    client_body_temp_path DIR/body;
    proxy_temp_path DIR/proxy;
    fastcgi_temp_path DIR/fastcgi;
    uwsgi_temp_path DIR/uwsgi;
    scgi_temp_path DIR/scgi;
`
	nginxConfig = nginxPreamble + `pid DIR/balancer.pid;
http {
` + nginxPaths + `    include DIR/conf.d/*.conf;
SITE}
`
	nginxSite = `    server {
        listen 80;
        location / {
            proxy_pass http://web;
            proxy_connect_timeout 2s;
        }
    }
`
	nginxTarget = `target "nginx" "edge" {
  config = "DIR/balancer.conf"
  file { dest = "DIR/conf.d/servers.conf" }
  reload { pid_file = "DIR/balancer.pid" }
  upstream "web" { service = "web" }
}
`
)

// balancer is HAProxy or nginx on the host edge, with gossip-lbsync and a client.
type balancer struct {
	proxy, sync *harness.Process
	users       *load.Load
}

// installBalancer sets up the load balancer from nothing, and starts it with its users.
func (d *drill) installBalancer() {
	h := d.edge
	kind := "haproxy"
	config := haproxyConfig
	site := haproxySite
	target := haproxyTarget
	if d.fleet.nginx {
		kind = "nginx"
		config = nginxConfig
		site = nginxSite
		target = nginxTarget
	}
	lines := ""
	service := ""
	if d.fleet.sticky {
		lines = `"cookie SRV insert indirect nocache"`
	}
	if d.fleet.failover {
		service = " failover = true "
	}
	if d.fleet.keeps {
		service = "\n  guard { keep_while_up = true }\n"
	}
	byHand := fmt.Sprintf("service \"web\" {%s}\n%s", service, target)
	if d.fleet.usesInit() {
		site = ""
		byHand = ""
	}
	d.must(os.RemoveAll(d.path(h, "conf.d")))
	d.must(os.Mkdir(d.path(h, "conf.d"), 0o755))
	fill := strings.NewReplacer("DIR", d.path(h, ""), "LINES", lines, "SITE", site).Replace
	d.write("edge/balancer.conf", fill(config))
	d.write("edge/lbsync.hcl", fill(fmt.Sprintf("state_dir = \"DIR/lbsync\"\nsource \"gossip\" {\n%s}\n%s", d.sourceOptions(), byHand)))
	if !d.fleet.usesInit() {
		d.lbsync("once", "-no-reload")
		d.startBalancer()
		return
	}
	d.startProxy()
	d.lbsync("init", kind, "-service", "web", "-listen", ":80", "-pid-file", d.path(h, "balancer.pid"))
	d.startSync()
	d.awaitSync()
	d.openBalancer()
}

// awaitSync waits for the first update by gossip-lbsync. With systemd, init starts it and waits for that.
func (d *drill) awaitSync() {
	d.step(d.edge, "wait until gossip-lbsync is in sync")
	var r harness.Result
	for due := time.Now().Add(commandLimit); time.Now().Before(due); time.Sleep(time.Second) {
		r = d.run(d.edge, nil, "gossip-lbsync", "status", "-format", "json", "-config", d.path(d.edge, "lbsync.hcl"))
		type target struct{ State string }
		var status struct{ Targets []target }
		if json.Unmarshal([]byte(r.Stdout), &status) == nil && len(status.Targets) > 0 && len(without(status.Targets, target{"in sync"})) == 0 {
			return
		}
	}
	d.stuck(d.edge, "has a gossip-lbsync that does not get in sync: %s", r.Stdout+r.Stderr)
}

// lbsync runs a command of gossip-lbsync that has to succeed.
func (d *drill) lbsync(args ...string) {
	args = append(args, "-config", d.path(d.edge, "lbsync.hcl"))
	d.step(d.edge, "gossip-lbsync %s", strings.Join(args, " "))
	if r := d.run(d.edge, nil, "gossip-lbsync", args...); r.Code != 0 {
		d.stuck(d.edge, "cannot run `gossip-lbsync %s`: %s", args[0], harness.LastLines(r.Stdout+r.Stderr, 4))
	}
}

func (d *drill) startBalancer() {
	d.startProxy()
	d.startSync()
	d.openBalancer()
}

func (d *drill) startProxy() { d.balancer.proxy = d.spawnProxy(d.fleet.nginx, d.path(d.edge, "")) }

// spawnProxy starts HAProxy or nginx with the files of a directory, and waits until it takes commands.
func (d *drill) spawnProxy(nginx bool, dir string) (proxy *harness.Process) {
	h := d.edge
	d.step(h, "start the load balancer")
	config := dir + "/balancer.conf"
	pidFile := dir + "/balancer.pid"
	d.must(os.RemoveAll(pidFile))
	if nginx {
		proxy = d.spawn(h, "nginx", d.system("nginx"), "-p", dir, "-c", config)
	} else {
		proxy = d.spawn(h, "haproxy", d.system("haproxy"), "-W", "-S", dir+"/master.sock", "-p", pidFile, "-f", config, "-f", dir+"/conf.d")
	}
	d.must(d.eventually(func() error {
		if pid, _ := os.ReadFile(pidFile); len(pid) == 0 || !nginx && !strings.Contains(proxy.Log(), "Loading success") {
			return fmt.Errorf("the load balancer has not started: %s", harness.LastLines(proxy.Log(), 4))
		}
		return nil
	}))
	return proxy
}

// openBalancer starts the users, once the load balancer listens.
func (d *drill) openBalancer() {
	ns := d.edge.ns
	d.must(d.eventually(func() error {
		conn, err := ns.dial(context.Background(), "tcp", balancerAddr)
		if err == nil {
			conn.Close()
		}
		return err
	}))
	d.step(d.edge, "start steady requests")
	d.startRequests(ns)
	d.oracle.Acted(time.Now())
}

// startRequests starts the users. For deploys, they send POST requests that take 2 s or more: so
// each host always has one in progress, and no load balancer hides its loss by a retry.
func (d *drill) startRequests(ns *namespace) {
	users := load.New(context.Background())
	d.balancer.users = users
	user := func(interval time.Duration, client *http.Client, method, path string) {
		users.Every(0, interval, func() { go d.request(client, method, path) })
	}
	switch {
	case d.fleet.shares: // each user waits for its answer: at this rate, requests pile up on a busy machine
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			users.Every(0, shareInterval, func() { d.request(ns.client(), method, "/") })
		}
	case d.fleet.way == "":
		user(requestInterval, ns.client(), http.MethodGet, "/")
	case d.fleet.busy:
		client := ns.client()
		client.Transport = &http.Transport{DialContext: ns.dial, DisableKeepAlives: !d.fleet.keepAlive}
		user(busyInterval, client, http.MethodPost, "/work/0")
	default:
		user(requestInterval, ns.client(), http.MethodPost, "/work/2")
	}
	if long := d.fleet.longRequest; long > 0 {
		client := ns.client()
		client.Timeout += long
		user(long/5, client, http.MethodPost, fmt.Sprint("/work/", int(long.Seconds())))
	}
	for i := 0; d.fleet.sticky && i < stickyClients; i++ {
		client := ns.client()
		client.Jar, _ = cookiejar.New(nil) // it never fails
		user(2*time.Second, client, http.MethodPost, "/work/2")
	}
}

func (d *drill) startSync() {
	d.step(d.edge, "start gossip-lbsync")
	d.balancer.sync = d.spawn(d.edge, "lbsync", "gossip-lbsync", "run", "-config", d.path(d.edge, "lbsync.hcl"))
}

func (d *drill) restartSync() {
	d.step(d.edge, "stop gossip-lbsync")
	d.balancer.sync.Stop()
	d.startSync()
}

// killBalancer ends the programs of edge after it has lost power.
func (d *drill) killBalancer() {
	d.balancer.users.Stop()
	d.balancer.sync.Kill()
	d.balancer.proxy.Kill()
}

func (d *drill) request(client *http.Client, method, path string) {
	r := load.Request{Method: method, URL: "http://" + balancerAddr + path}.Send(context.Background(), client)
	if errors.Is(r.Err, load.StatusError(r.Status)) {
		r.Err = fmt.Errorf("%w: %.20q", r.Err, r.Body)
	}
	d.judge(d.oracle.Request(r.Start, r.End, r.Body, r.Err))
}
