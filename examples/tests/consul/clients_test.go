package consul

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/gossip/gossip/examples/tests/consul/internal/process"
)

// register adds an instance of the service web to an agent.
func (a *agents) register(i int, id string) {
	a.t.Helper()
	must(a.t, a.client(i).Agent().ServiceRegister(&api.AgentServiceRegistration{ID: id, Name: "web", Port: 8080, Tags: []string{"eu"}}))
}

// TestPrometheus runs the discovery of Prometheus (consul_sd_configs).
func TestPrometheus(t *testing.T) {
	a := start(t)
	a.register(0, "web-1")
	conf := consul.DefaultSDConfig
	conf.Server, conf.RefreshInterval = a.http[1], model.Duration(100*time.Millisecond)
	metrics := conf.NewDiscovererMetrics(prometheus.NewRegistry(), discovery.NewRefreshMetrics(prometheus.NewRegistry()))
	must(t, metrics.Register())
	d, err := consul.NewDiscovery(&conf, nil, metrics)
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	groups := make(chan []*targetgroup.Group)
	go d.Run(ctx, groups)
	instances := func(want int) {
		t.Helper()
		for {
			select {
			case list := <-groups:
				for _, g := range list {
					if g != nil && strings.Contains(g.Source, "web") && len(g.Targets) == want {
						return
					}
				}
			case <-ctx.Done():
				t.Fatalf("Prometheus did not find %d instances", want)
			}
		}
	}
	instances(1)
	a.requests[1].Store(0)
	a.register(2, "web-2")
	instances(2)
	time.Sleep(time.Second) // a client that loops sends hundreds of requests
	if got := a.requests[1].Load(); got > 6 {
		t.Errorf("%d requests for one change", got)
	}
}

func buildConsulTemplate(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "consul-template")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", program, "github.com/hashicorp/consul-template").CombinedOutput(); err != nil {
		t.Fatalf("build consul-template: %v\n%s", err, out)
	}
	return program
}

// TestConsulTemplate renders the template of the example.
func TestConsulTemplate(t *testing.T) {
	a := start(t)
	a.register(0, "web-1")
	program := buildConsulTemplate(t)
	in, err := filepath.Abs("../../consul-template/nginx.ctmpl")
	must(t, err)
	result := filepath.Join(t.TempDir(), "out")
	process.Start(t, exec.Command(program, "-consul-addr", a.http[1], "-template", in+":"+result))
	shows := func(lines ...string) {
		t.Helper()
		until(t, strings.Join(lines, ", "), func() bool {
			text, _ := os.ReadFile(result)
			for _, line := range lines {
				if !strings.Contains(string(text), line) {
					return false
				}
			}
			return true
		})
	}
	shows("proxy_read_timeout 5s", ":8080; # n1")
	a.requests[1].Store(0)
	_, err = a.client(2).KV().Put(&api.KVPair{Key: "app/timeout", Value: []byte("9s")}, nil)
	must(t, err)
	a.register(2, "web-2")
	shows("proxy_read_timeout 9s", ":8080; # n1", ":8080; # n3")
	time.Sleep(time.Second)
	if got := a.requests[1].Load(); got > 8 {
		t.Errorf("%d requests for two changes", got)
	}
}

// TestPython uses Debian's python3-consul.
func TestPython(t *testing.T) {
	const python = "/usr/bin/python3" // has Debian's modules
	if exec.CommandContext(t.Context(), python, "-c", "import consul").Run() != nil {
		t.Skip("python3-consul is not installed")
	}
	a := start(t)
	a.requests[1].Store(0)
	out, err := exec.CommandContext(t.Context(), python, "-c", `
import consul, sys, threading
c, watcher, writer = [consul.Consul(*addr.split(':')) for addr in sys.argv[1:]]
assert c.agent.service.register('web', service_id='web-1', port=80, tags=['eu'], check=consul.Check.ttl('30s'))
assert 'web-1' in c.agent.services()
index, nodes = c.health.service('web', passing=True)
assert int(index) > 0 and nodes == [], nodes
index, data = c.kv.get('missing')
assert int(index) > 0 and data is None
assert c.kv.put('app/a', 'one')
index, data = c.kv.get('app/', recurse=True)
assert data[0]['Value'] == b'one', data
assert c.kv.delete('app/a')
index, data = watcher.kv.get('later')
threading.Timer(0.5, writer.kv.put, ['later', 'x']).start()
while data is None:
    index, data = watcher.kv.get('later', index=index)
try:
    c.session.create()
    assert False, 'a session was created'
except consul.ConsulException as e:
    assert 'leader' in str(e), e
`, a.http[0], a.http[1], a.http[2]).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if got := a.requests[1].Load(); got != 2 {
		t.Errorf("%d requests for one change", got)
	}
}

// TestNode uses the npm package consul, in the version of testdata/npm/package-lock.json.
func TestNode(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/npm")))
	run := func(program string, args ...string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = dir
		return cmd.CombinedOutput()
	}
	if out, err := run("npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-update-notifier"); err != nil {
		t.Skipf("install the client: %v\n%s", err, out)
	}
	a := start(t)
	a.requests[2].Store(0)
	if out, err := run("node", "client.js", a.http[0], a.http[1], a.http[2]); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if got := a.requests[2].Load(); got > 2*2+4 {
		t.Errorf("%d requests for two watches and four changes", got)
	}
}

// One odd tag must not end consul-template, and a doubled slash must not give the default.
func TestConsulTemplateWithOddNames(t *testing.T) {
	a := start(t)
	a.register(0, "web-1")
	_, err := a.client(0).KV().Put(&api.KVPair{Key: "app/workers", Value: []byte("8")}, nil)
	must(t, err)
	nodes, _, err := a.client(0).Catalog().Nodes(nil)
	must(t, err)
	must(t, exec.Command(process.Gossip(t), "tags", "-rpc-addr", nodes[0].Address+":7373", "-set", "role=web,db").Run())
	until(t, "the odd service is found by its name", func() bool {
		list, _, err := a.client(0).Catalog().Service("web,db", "", nil)
		return err == nil && len(list) == 1
	})

	in, result := filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	const template = `{{range services}}{{range service .Name}}{{.ID}} {{end}}{{end}}{{keyOrDefault "app//workers" "1"}}`
	must(t, os.WriteFile(in, []byte(template), 0o600))
	process.Start(t, exec.Command(buildConsulTemplate(t), "-consul-addr", a.http[0], "-template", in+":"+result))
	until(t, "the template has the instance and the key", func() bool {
		text, _ := os.ReadFile(result)
		return string(text) == "web-1 8"
	})
}
