//go:build long

package members

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/invitation"
)

var largeAgents = flag.Int("large-agents", 0, "run TestLargeCluster with this number of agents")

// Each of the services has an instance on a twentieth of the hosts. The first one is deployed.
const largeServices, servicesEach, largeBatch, deployedService = 100, 5, 100, "service-0"

const largeGCPercent, largeMemory = 300, 15 << 30

// TestLargeCluster is in no run of .ci/test, because of its memory; see docs/internals/scale.md.
func TestLargeCluster(t *testing.T) {
	if *largeAgents == 0 {
		t.Attr("skip", "expected")
		t.Skip("runs only with -large-agents")
	}

	defer debug.SetGCPercent(debug.SetGCPercent(largeGCPercent))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(largeMemory))
	clustertest.WithFleet(t, func(t *testing.T, f clustertest.Fleet) {
		key, err := bundle.NewKey(deployedService)
		f.Must(err)
		l, n := &largeFleet{Fleet: f, inv: f.Invitation("large", 0, 1, 2), key: key}, *largeAgents
		f.MarkFounder(l.inv, 0)
		for i := range n {
			l.start(i)
			debug.SetGCPercent(largeGCPercent) // each installer lowers it
			if time.Sleep(10 * time.Millisecond); (i+1)%largeBatch == 0 || i+1 == len(l.inv.Seeds) || i+1 == n {
				l.report(fmt.Sprint(i+1, " agents are ready, and know all instances"), l.agree())
			}
		}
		l.deploy()

		lost := map[netip.Addr]bool{}
		for i := n - n/10; i < n; i++ {
			lost[inmemory.Addr(i).Addr()] = true
		}
		f.Net.Drop(func(from, to netip.AddrPort) bool { return lost[from.Addr()] || lost[to.Addr()] })
		began := time.Now()
		for i := n - n/10; i < n; i++ {
			f.Stop(inmemory.Name(i))
		}
		l.agree()
		l.report(fmt.Sprint(len(lost), " silent hosts get no traffic"), time.Since(began))
	})
}

type largeFleet struct {
	clustertest.Fleet
	inv     invitation.Invitation
	key     bundle.DeployKey
	sockets simnet.Loopback // of host 1
	folders []string        // of the deployed service
}

func (l *largeFleet) start(i int) {
	cfg, on := config.Default(), host.Host{
		Check: func(string) service.Status { return service.Passing },
		DialService: func(ctx context.Context, _, _ string) (net.Conn, error) { // only lost hosts are dialed
			<-ctx.Done()
			return nil, ctx.Err()
		},
	}
	cfg.NodeName, cfg.LogLevel = inmemory.Name(i), "ERR"
	l.InvitedConfig(l.inv, i)(&cfg)
	for k := range servicesEach {
		fields := map[string]any{"name": fmt.Sprint("service-", (i*servicesEach+k)%largeServices), "port": 80 + k}
		if fields["name"] == deployedService {
			fields["check"] = map[string]any{"tcp": "80", "interval": "2s"}
		}
		s, err := definition.ServiceFromObject(fields, true)
		l.Must(err)
		cfg.Services = append(cfg.Services, s)
	}
	if cfg.Services[0].Name == deployedService {
		cfg.AwaitEntryHandlers = true
		cfg.EventHandlers = []string{"entry:" + api.DeployKey(deployedService) + "=gossip service install " + deployedService}
		l.addInstaller(&on)
	}
	if i == 1 {
		cfg.RPCAddr, on.Sockets = config.DefaultRPCAddr, &l.sockets
	}
	l.Agents[cfg.NodeName] = clustertest.StartAgent(l.T, l.Net, inmemory.Addr(i), cfg, on)
}

// noPrograms starts no program, and trusts each path.
type noPrograms struct{ install.System }

func (noPrograms) Run(context.Context, install.Command) error { return nil }
func (noPrograms) Trust(string) error                         { return nil }

func (noPrograms) Output(context.Context, install.Command) (string, error) {
	return "", errors.ErrUnsupported
}

// addInstaller gives a host the real installer, which verifies the signature and writes the files.
func (l *largeFleet) addInstaller(on *host.Host) {
	ctx := l.T.Context()
	in := install.Installer{
		Spec:   install.Spec{Service: deployedService, Program: "/bin/true", Dir: l.T.TempDir()},
		System: noPrograms{}, StateDir: l.T.TempDir(), Log: io.Discard,
	}
	l.Must(in.SetKeys(ctx, install.Keys{l.key.Host()}))
	l.folders = append(l.folders, in.Dir)
	on.DialInstaller = func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			_ = in.Serve(ctx, far, far) // the deploy reports the error
		}()
		return near, nil
	}
	on.Shell = func(_ string, env []string, value []byte) error {
		vars := map[string]string{}
		for _, pair := range env {
			name, text, _ := strings.Cut(pair, "=")
			vars[name] = text
		}
		return in.Install(ctx, protocol.Order{Purpose: protocol.Purpose(vars[protocol.EnvPurpose]), Rollout: vars[protocol.EnvRollout]}, value)
	}
}

func (l *largeFleet) deploy() {
	dir, data, began := l.T.TempDir(), make([]byte, 20<<10), time.Now()
	_, _ = rand.Read(data)
	l.Must(os.WriteFile(filepath.Join(dir, "data"), data, 0o600))
	_, err := client.Deploy(l.T.Context(), client.Config{Addr: config.DefaultRPCAddr, Dialer: l.sockets.Dial},
		client.DeployRequest{Service: deployedService, Release: "v1", FilesDir: dir, Key: []byte(l.key.Text())})
	l.Must(err)
	for _, folder := range l.folders {
		if got, err := os.ReadFile(filepath.Join(folder, "data")); string(got) != string(data) {
			l.T.Errorf("%s lacks the file of the release: %v", folder, err)
		}
	}
	l.report(fmt.Sprint(len(l.folders), " hosts have a signed release"), time.Since(began))
}

// agree waits until each agent is ready, and gives traffic to exactly the instances of the running ones.
func (l *largeFleet) agree() time.Duration {
	return harness.Within(l.T, 3*time.Minute, 500*time.Millisecond, func() error {
		for name, a := range l.Agents {
			snap, instances := a.View().Load(), 0
			for _, m := range snap.Members {
				switch runs, alive := l.Agents[m.Name] != nil, m.Status == view.StatusAlive; {
				case runs && !alive:
					l.T.Fatalf("%s lists %s as %v", name, m.Name, m.Status)
				case !runs && (alive || snap.Marks.Of(m.Name).Held):
					return fmt.Errorf("%s still gives traffic to %s", name, m.Name)
				case runs:
					for _, i := range m.Registered {
						if i.Available() {
							instances++
						}
					}
				}
			}
			if err := a.Ready(); err != nil || instances != servicesEach*len(l.Agents) {
				return fmt.Errorf("%s has %d instances; ready: %v", name, instances, err)
			}
		}
		return nil
	})
}

func (l *largeFleet) report(what string, took time.Duration) {
	l.T.Helper()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	l.T.Logf("%s after %v; %d MiB; so far %+v", what, took.Round(time.Second/10), memory.Sys>>20, l.Net.Counters())
}
