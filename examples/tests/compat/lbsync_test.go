package compat

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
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
	lb := &balancer{t, tempDir(t), ip + ":19004", newCluster(t, nil, slices.Repeat([]*build{agents}, len(weights))...)}
	for i, weight := range weights {
		tag := fmt.Sprint("svc:store=19006,w=", weight)
		lb.hosts[i].cli("tags", "-set", tag).ok(t)
		lb.hosts[0].await("members", tag)
	}
	lb.configure(ip, lb.hosts[0].rpc())
	must(t, syscall.Mkfifo(lb.dir+"/restart", 0o600))
	daemon(t, lb.dir, "sh", "twemproxy")
	write(t, lb.dir, "backend.cfg", "")
	daemon(t, lb.dir, "env", "haproxy", "-W", "-S", lb.dir+"/master.sock", "-f", "haproxy.cfg", "-f", "backend.cfg")
	lb.awaitFile("admin.sock")
	return lb
}

func (lb *balancer) awaitFile(name string) {
	lb.t.Helper()
	eventually(lb.t, func() error {
		_, err := os.Stat(lb.dir + "/" + name)
		return err
	})
}

func (lb *balancer) configure(ip, agent string) {
	values := strings.NewReplacer("$IP", ip, "$DIR", lb.dir, "$RPC", agent)
	for _, name := range []string{"lbsync.hcl", "haproxy.cfg", "twemproxy"} {
		write(lb.t, lb.dir, name, values.Replace(read(lb.t, own("testdata", name))))
	}
}

func (lb *balancer) cli(b *build, line string) result {
	lb.t.Helper()
	return b.run(lb.t, lb.dir, lbsync, slices.Insert(strings.Fields(line), 1, "-config=lbsync.hcl")...)
}

// start runs gossip-lbsync, and waits until all targets are in sync.
func (lb *balancer) start(b *build) (stop func()) {
	lb.t.Helper()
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

// TestLbsyncInit runs one build on the files that init of the other has written for a running HAProxy.
func TestLbsyncInit(t *testing.T) {
	bothWaysWith(t, "init", func(t *testing.T, writer, reader *build) {
		h, ip := newCluster(t, nil, tree)[0], newIP()
		web, err := net.Listen("tcp", h.ip+":19005")
		must(t, err)
		server := &httptest.Server{Listener: web, Config: &http.Server{Handler: http.FileServerFS(os.DirFS(h.dir))}}
		server.Start()
		defer server.Close()

		lb := &balancer{t: t, dir: tempDir(t), http: ip + ":19004"}
		lb.configure(ip, h.rpc())
		head, _, _ := strings.Cut(read(t, lb.dir, "lbsync.hcl"), `service "store"`)
		write(t, lb.dir, "lbsync.hcl", head)
		must(t, os.Mkdir(lb.dir+"/conf.d", 0o755))
		daemon(t, lb.dir, "env", "haproxy", "-W", "-S", lb.dir+"/master.sock", "-p", lb.dir+"/pid", "-f", lb.dir+"/haproxy.cfg", "-f", lb.dir+"/conf.d")
		lb.awaitFile("admin.sock")
		lb.awaitFile("pid")

		line := fmt.Sprintf("init -service=web -listen=%s:19006 -pid-file=%s/pid haproxy", ip, lb.dir)
		lb.cli(writer, line).ok(t)
		if writer == tree { // a step of the downgrade in docs/upgrade.md
			back := strings.NewReplacer(`connect_timeout = "300ms"`, "", `"retries 20"`, `"timeout connect 2s", "retries 3"`)
			write(t, lb.dir, "lbsync.hcl", back.Replace(read(t, lb.dir, "lbsync.hcl")))
		}
		lb.cli(reader, "check -live").ok(t)
		lb.start(reader)
		awaitPage(t, "http://"+ip+":19006/tags", "svc:web")
		// Tools that configure hosts repeat the command.
		lb.cli(reader, line).ok(t)
		if reader == tree { // the service gets a name, and keeps all others
			lb.cli(tree, strings.Replace(line, "init", "init -host=web.test", 1)).ok(t)
		}
		awaitPage(t, "http://"+ip+":19006/tags", "svc:web")
	})
}
