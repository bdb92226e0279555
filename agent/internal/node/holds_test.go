package node_test

import (
	"cmp"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/service"
)

func TestMissedReleaseHoldsOnlyItsService(t *testing.T) {
	for command, held := range map[string]string{
		"gossip service install web": "passing awaits-release",
		"./install-all":              "awaits-handlers awaits-handlers",
	} {
		withAwaiting(t, func(f *awaiting) {
			const key = "deploy/web/release"
			cfg := agent.DefaultConfig()
			cfg.NodeName, cfg.DataDir, cfg.LogLevel = inmemory.Name(1), f.dir, "ERR"
			cfg.RetryJoin, cfg.RetryInterval = []string{inmemory.Addr(0).String()}, time.Second
			cfg.AwaitEntryHandlers, cfg.EventHandlers = true, []string{"entry:" + key + "=" + command}
			for _, name := range []string{"api", "web"} {
				s, err := definition.ServiceFromObject(map[string]any{"name": name, "check": map[string]any{"tcp": "80", "interval": "2s"}}, true)
				f.Must(err)
				cfg.Services = append(cfg.Services, s)
			}
			start := func() {
				f.Agents[cfg.NodeName] = clustertest.StartAgent(f.T, f.Net, inmemory.Addr(1), cfg, host.Host{
					Shell: f.handle, Check: func(string) service.Status { return service.Passing },
					DialInstaller: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
				})
			}
			// expect reads the view of the other host for half a minute.
			expect := func(when string, after time.Duration, want string) {
				f.T.Helper()
				time.Sleep(after)
				for range 3000 {
					var got []string
					m, _ := f.Nth(0).View().Load().Member(cfg.NodeName)
					for _, i := range m.Registered {
						got = append(got, cmp.Or(string(i.MaintenanceCode), string(i.Status)))
					}
					if strings.Join(got, " ") != want {
						f.T.Fatalf("%s, %s: got %q, want %q", command, when, got, want)
					}
					time.Sleep(10 * time.Millisecond)
				}
			}
			f.Write(inmemory.Name(0), key, "v1")
			start()
			expect("at first", 10*time.Second, "passing passing")
			for _, when := range []string{"after a boot", "after another boot"} {
				f.Stop(cfg.NodeName)
				if when == "after a boot" {
					f.Write(inmemory.Name(0), key, "bad")
				}
				time.Sleep(time.Minute)
				start()
				expect(when, 4*time.Second, held)
			}
			f.Stop(cfg.NodeName)
			start()
			expect("after a restart", 0, held)
			f.Must(f.Nth(1).Parts().Services.Maintenance("", true, deploy.UninstalledReason))
			expect("with a misleading reason", time.Second, "operator operator")
			f.Must(f.Nth(1).Parts().Services.Maintenance("", false, ""))
			f.Write(inmemory.Name(0), key, "v2")
			expect("after the install", 15*time.Second, "passing passing")
		})
	}
}
