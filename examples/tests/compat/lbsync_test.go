package compat

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// balancer is a host of gossip-lbsync with a real HAProxy and twemproxy.
type balancer struct {
	t         *testing.T
	dir, http string
	hosts     []*host
}

// newBalancer also starts an agent for each weight of the service store.
func newBalancer(t *testing.T, agents *build, weights ...int) *balancer {
	ip := newIP()
	lb := &balancer{t, tempDir(t), ip + ":19004", newCluster(t, peerMemory(agents), slices.Repeat([]*build{agents}, len(weights))...)}
	for i, weight := range weights {
		tag := fmt.Sprint("svc:store=19006,w=", weight)
		lb.hosts[i].cli("tags", "-set", tag).ok(t)
		lb.hosts[0].await("members", tag)
	}
	lb.configure(ip, lb.hosts[0].rpc())
	write(t, lb.dir, "backend.cfg", "")
	lb.serve()
	return lb
}

// serve starts HAProxy and twemproxy with the present files.
func (lb *balancer) serve() {
	t := lb.t
	must(t, exec.Command("mkfifo", lb.dir+"/restart").Run())
	daemon(t, lb.dir, "env", "sh", "twemproxy", lb.ip())
	daemon(t, lb.dir, "env", "haproxy", "-W", "-S", lb.dir+"/master.sock", "-f", "haproxy.cfg", "-f", "backend.cfg")
	lb.awaitFile("admin.sock")
}

// adoptTwemproxy lets the running twemproxy stand for the one of a recording, which an upgrade does
// not restart. The state knows that process by its start time.
func (lb *balancer) adoptTwemproxy() {
	const state = "state/target-twemproxy-kv.json"
	var stats struct{ Timestamp, Uptime int64 }
	eventually(lb.t, func() error {
		conn, err := net.Dial("tcp", lb.ip()+":19008")
		if err != nil {
			return err
		}
		defer conn.Close()
		return json.NewDecoder(conn).Decode(&stats)
	})
	started := fmt.Sprint("since@", stats.Timestamp-stats.Uptime)
	write(lb.t, lb.dir, state, regexp.MustCompile(`since@\d+`).ReplaceAllString(read(lb.t, lb.dir, state), started))
}

func (lb *balancer) ip() string { return strings.TrimSuffix(lb.http, ":19004") }

func (lb *balancer) awaitFile(name string) {
	lb.t.Helper()
	eventually(lb.t, func() error {
		_, err := os.Stat(lb.dir + "/" + name)
		return err
	})
}

func (lb *balancer) configure(ip, agent string) {
	values := strings.NewReplacer("$IP", ip, "$DIR", lb.dir, "$RPC", agent)
	for _, name := range []string{"lbsync.hcl", "haproxy.cfg", "nginx.conf", "twemproxy"} {
		write(lb.t, lb.dir, name, values.Replace(read(lb.t, own("testdata", name))))
	}
}

// delayTwemproxyFor lets 0.1.0 write its state. It restarts twemproxy as a second begins, and requires
// that second from twemproxy, whose clock is some ticks late. Later versions get no such help.
func (lb *balancer) delayTwemproxyFor(b *build) {
	seconds := "0.03"
	if b.since("0.2.0") {
		seconds = "0"
	}
	write(lb.t, lb.dir, "twemproxy-delay", seconds)
}

func (lb *balancer) cli(b *build, line string) result {
	lb.t.Helper()
	lb.delayTwemproxyFor(b)
	return b.run(lb.t, lb.dir, lbsync, slices.Insert(strings.Fields(line), 1, "-config=lbsync.hcl")...)
}

// start runs gossip-lbsync, and waits until all targets are in sync.
func (lb *balancer) start(b *build) (stop func()) {
	lb.t.Helper()
	lb.delayTwemproxyFor(b)
	_, stop = daemon(lb.t, lb.dir, b.path(lbsync), "run", "-config=lbsync.hcl")
	awaitPage(lb.t, "http://"+lb.http+"/readyz")
	return stop
}

// TestLbsyncAnswers covers the JSON, routes and metrics of gossip-lbsync.
func TestLbsyncAnswers(t *testing.T) {
	guard(t, "lbsync", func(t *testing.T, b *build) surface {
		lb, s := newBalancer(t, b, 1, 2), surface{}
		add := func(name, args string) {
			if r := lb.cli(b, name+" -format=json "+args); !s.addJSON("("+name+")", r.stdout) {
				t.Fatalf("want JSON from %v", r)
			}
		}
		add("check", "")
		add("diff", "")
		stop := lb.start(b)
		lb.hosts[1].cli("tags", "-set", "svc:web=19007").ok(t)
		awaitPage(t, "http://"+lb.http+"/metrics", "lbsync_runtime_commands_total{", "lbsync_event_to_applied_seconds_count{",
			`lbsync_in_sync{target="haproxy/edge"} 1`, `lbsync_in_sync{target="twemproxy/kv"} 1`)
		s.addMetrics(t, lb.http)
		lb.cli(b, "hold store").ok(t)
		for _, path := range []string{"/status", "/healthz", "/readyz", "/metrics"} {
			if !s.addRoute(t, lb.http, "GET "+path) {
				t.Errorf("GET %s fails", path)
			}
		}
		add("status", "")
		add("why", "web n1")
		stop()
		add("once", "")
		return s
	})
}
