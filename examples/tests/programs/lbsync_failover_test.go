package programs_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/examples/internal/harness"
)

const failoverHAProxy = `
global
    stats socket %s level admin
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
frontend www
    bind %s
    default_backend web
`

// Failed servers stay for an hour, so only their priority can take the traffic from them.
const failoverSync = `
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "0s"
}
service "web" {
  failover = true
  endpoint { allow_loopback = true }
  guard { failed_grace = "1h" }
}
service "local" {
  select { service = "web" }
  endpoint { allow_loopback = true }
}
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file { dest = "backend.cfg" }
  runtime { socket = "haproxy.sock" }
  reload { master = "master.sock" }
  backend "web" {
    service = "web"
    options = "check inter 200ms"
  }
  backend "local" { service = "local" }
}
`

// TestHAProxyFailsOver moves the traffic through three sites and back, without a failed request. All
// web servers keep answering, so HAProxy's own checks move nothing.
func TestHAProxyFailsOver(t *testing.T) {
	t.Parallel()
	haproxy := need(t, "haproxy")
	ctx, s := within(t), stage(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	web := func(name string) string {
		server := must(harness.NewService(name, nil))(t)
		check(server.Open())
		t.Cleanup(server.Kill)
		return server.Tag("web")
	}
	settings := func(site, more string) string {
		return "-config-file=" + must(s.Write(site+".hcl", fmt.Sprintf("datacenter = %q\n%s", site, more)))(t)
	}
	remote, links := map[string]*harness.Agent{}, ""
	for _, site := range []string{"us", "ap"} {
		remote[site] = startAgent(ctx, t, s, harness.AgentConfig{Name: site + "-1", Args: []string{settings(site, ""), web(site)}})
		links += fmt.Sprintf("site %q { addresses = [%q] }\n", site, remote[site].RPC)
	}
	lb := startAgent(ctx, t, s, harness.AgentConfig{Name: "lb", Args: []string{settings("eu", links)}})
	member := func(name string, args ...string) harness.AgentConfig {
		return harness.AgentConfig{Name: name, Args: append(args, "-config-file="+must(s.Write(name+".hcl", `datacenter = "eu"`))(t), "-join="+lb.Gossip)}
	}
	startAgent(ctx, t, s, member("other")) // without it, one failure would look like an isolation
	localConfig := member("eu-1", web("eu"))
	local := startAgent(ctx, t, s, localConfig)
	localConfig.Gossip = local.Gossip

	addr := must(loopback.FreeAddr(harness.Loopback(1)))(t)
	must(s.Write("haproxy.cfg", fmt.Sprintf(failoverHAProxy, s.Path("haproxy.sock"), addr)))(t)
	must(s.Write("lbsync.hcl", fmt.Sprintf(failoverSync, lb.RPC)))(t)
	check(s.WriteFirst(ctx, "lbsync.hcl"))
	must(s.Start("haproxy", haproxy, "-W", "-S", s.Path("master.sock"), "-f", s.Path("haproxy.cfg"), "-f", s.Path("backend.cfg")))(t)
	lbsync := must(s.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(t)
	prints := func(want string, command ...string) {
		t.Helper()
		eventually(ctx, t, func() error {
			r, err := s.Run(ctx, nil, "gossip-lbsync", append(command, "-config", "lbsync.hcl")...)
			if err == nil && !strings.Contains(r.Stdout, want) {
				err = fmt.Errorf("%s does not print %q: %+v", command[0], want, r)
			}
			return err
		})
	}
	prints("web has no failover rule", "status")
	check(harness.Answers(ctx, addr, "hello from eu"))
	load := harness.StartLoad(addr, 2, 10*time.Millisecond)
	defer func() {
		if err := load.Stop().Err(); err != nil {
			t.Error(err)
		}
	}()

	c := must(client.Dial(ctx, client.Config{Addr: lb.RPC}))(t)
	defer c.Close()
	eventually(ctx, t, func() error {
		_, err := c.FailoverSet(ctx, api.FailoverRule{Service: "web", Sites: []string{"us", "ap"}})
		return err
	})
	prints("it is a backup, and a better priority serves", "why", "web", "us-1@us")
	check(harness.AnsweredBy(ctx, load, "eu"))

	local.Kill()
	check(harness.AnsweredBy(ctx, load, "us"))
	prints("site us has the traffic", "status")
	_, localBackend, _ := strings.Cut(string(must(os.ReadFile(s.Path("backend.cfg")))(t)), "backend local")
	if strings.Count(localBackend, " server ") != 1 || strings.Contains(localBackend, " backup") {
		t.Errorf("the service without failover has changed:%s", localBackend)
	}

	// The new process has us in its saved state, and the agent does not list that site any more.
	lbsync.Stop()
	remote["us"].Kill()
	eventually(ctx, t, func() error {
		list, err := c.FailoverList(ctx)
		if err == nil && (len(list.Active) != 1 || list.Active[0].Site != "ap") {
			err = fmt.Errorf("the failovers are %+v", list.Active)
		}
		return err
	})
	must(s.Start("gossip-lbsync-2", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(t)
	check(harness.AnsweredBy(ctx, load, "ap"))

	startAgent(ctx, t, s, localConfig)
	check(harness.AnsweredBy(ctx, load, "eu"))
}
