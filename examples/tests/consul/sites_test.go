package consul

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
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

var siteHosts atomic.Int32

// newHost returns a loopback address that nothing else uses.
func newHost() string { return fmt.Sprintf("127.84.%d.%d", os.Getpid()%250+1, siteHosts.Add(1)%250+1) }

// content returns "" for a file that does not exist yet.
func content(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// site is a datacenter with one agent.
type site struct {
	*process.Process
	*api.Client
	host string
}

func startSite(t *testing.T, name, host, settings string) site {
	t.Helper()
	c, err := api.NewClient(&api.Config{Address: host + ":8500"})
	must(t, err)
	p := process.Start(t, exec.Command(process.Gossip(t), "agent", "-node="+name+"-1", "-datacenter="+name, "-bind="+host,
		"-rpc-addr="+host+":7373", "-http-addr="+host+":8500", "-dns-addr=", "-data-dir="+t.TempDir(), "-config-file="+write(t, "agent.hcl", settings)))
	until(t, "the agent answers", func() bool { _, err := c.Agent().Self(); return err == nil })
	return site{p, c, host}
}

// offer registers an instance of web.
func (s site) offer(t *testing.T, id string) {
	t.Helper()
	must(t, s.Agent().ServiceRegister(&api.AgentServiceRegistration{
		ID: id, Name: "web", Port: 80, Check: &api.AgentServiceCheck{CheckID: id, TTL: "1h", Status: api.HealthPassing},
	}))
}

// startSites starts eu, which follows us. Each has an instance of web.
func startSites(t *testing.T) (eu, us site) {
	t.Helper()
	us = startSite(t, "us", newHost(), "")
	eu = startSite(t, "eu", newHost(), fmt.Sprintf("site \"us\" {\n addresses = [\"%s:7373\"]\n stale_limit = \"3s\"\n}", us.host))
	eu.offer(t, "local")
	us.offer(t, "first")
	until(t, "eu has a copy of us", func() bool {
		found, _, err := eu.Health().Service("web", "", true, &api.QueryOptions{Datacenter: "us"})
		return err == nil && len(found) == 1
	})
	return eu, us
}

// TestConsulTemplateWithSites follows another site while it changes, fails and returns.
func TestConsulTemplateWithSites(t *testing.T) {
	t.Parallel()
	program, result := buildConsulTemplate(t), filepath.Join(t.TempDir(), "out")
	eu, us := startSites(t)
	template := write(t, "in", `{{ datacenters }} nodes:{{ range nodes "@us" }} {{ .Node }}@{{ .Datacenter }}{{ end }}`+
		` eu:{{ range service "web" }} {{ .ID }}{{ end }} us:{{ range service "web@us" }} {{ .ID }}={{ .Address }}{{ end }}`)
	p := process.Start(t, exec.Command(program, "-consul-addr", eu.host+":8500", "-template", template+":"+result))
	shows := func(local string, remote ...string) {
		t.Helper()
		want := "[eu us] nodes: us-1@us eu: " + local + " us:"
		for _, id := range remote {
			want += " " + id + "=" + us.host
		}
		defer func() {
			if t.Failed() {
				t.Logf("the file has %q", content(result))
			}
		}()
		until(t, want, func() bool { return content(result) == want })
	}
	shows("local", "first")
	us.offer(t, "second")
	shows("local", "first", "second")
	must(t, us.Agent().UpdateTTL("first", "", api.HealthCritical))
	shows("local", "second")

	us.Kill()
	until(t, "us is stale", func() bool {
		_, meta, err := eu.Catalog().Nodes(&api.QueryOptions{Datacenter: "us"})
		return err == nil && meta.LastContact > 0
	})
	eu.offer(t, "stale")
	shows("local stale", "second")

	until(t, "consul-template gets an error for us", func() bool { return strings.Contains(p.Log(), "web@us|passing): Unexpected response code: 500") })
	must(t, eu.Agent().ServiceDeregister("stale"))
	shows("local", "second")

	startSite(t, "us", us.host, "").offer(t, "third")
	shows("local", "third")
}

// TestPrometheusWithSites runs the discovery of Prometheus with a datacenter. Debian builds the program
// without consul_sd_configs.
func TestPrometheusWithSites(t *testing.T) {
	t.Parallel()
	eu, us := startSites(t)
	conf := consul.DefaultSDConfig
	conf.Server, conf.Datacenter, conf.RefreshInterval = eu.host+":8500", "us", model.Duration(100*time.Millisecond)
	metrics := conf.NewDiscovererMetrics(prometheus.NewRegistry(), discovery.NewRefreshMetrics(prometheus.NewRegistry()))
	must(t, metrics.Register())
	d, err := consul.NewDiscovery(&conf, nil, metrics)
	must(t, err)
	groups := make(chan []*targetgroup.Group)
	go d.Run(t.Context(), groups)
	finds := func(id string) {
		t.Helper()
		want, got := fmt.Sprintf("%s in us at %s:80;", id, us.host), ""
		for timeout := time.After(patience); got != want; {
			select {
			case list := <-groups:
				got = ""
				for _, g := range list {
					for _, target := range g.Targets {
						got += fmt.Sprintf("%s in %s at %s;", target["__meta_consul_service_id"], g.Labels["__meta_consul_dc"], target[model.AddressLabel])
					}
				}
			case <-timeout:
				t.Fatalf("Prometheus found %q, want %q", got, want)
			}
		}
	}
	finds("first")
	us.offer(t, "second")
	must(t, us.Agent().ServiceDeregister("first"))
	finds("second")
}
