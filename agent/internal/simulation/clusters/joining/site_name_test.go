package joining

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/x/invitation"
)

// inviteTo starts an invited host with the setting datacenter, or without it for "".
func inviteTo(f clustertest.Fleet, inv invitation.Invitation, host int, datacenter string) {
	f.Start(inmemory.Name(host), inmemory.Addr(host), func(cfg *agent.Config) {
		if datacenter != "" {
			path := filepath.Join(f.T.TempDir(), "site.hcl")
			f.Must(os.WriteFile(path, fmt.Appendf(nil, "datacenter = %q", datacenter), 0o600))
			loaded, _, err := config.LoadOrigins(path)
			f.Must(err)
			loaded.NodeName, loaded.LogLevel = cfg.NodeName, cfg.LogLevel
			*cfg = loaded
		}
		f.InvitedConfig(inv, host)(cfg)
	})
	time.Sleep(10 * time.Second)
}

// wantSite requires that hosts are ready, and have a name for their site.
func wantSite(f clustertest.Fleet, want string, hosts ...int) {
	f.T.Helper()
	for _, i := range hosts {
		sites, err := f.Nth(i).Client().Sites(f.T.Context())
		f.Must(err)
		if err := f.Nth(i).Ready(); err != nil || sites.Datacenter != want {
			f.T.Errorf("host %d is in %q, want %q; not ready: %v", i, sites.Datacenter, want, err)
		}
	}
}

func TestNewHostGetsTheNameOfItsSite(t *testing.T) {
	for title, test := range map[string]func(clustertest.Fleet, invitation.Invitation){
		"and keeps it without its cluster": func(f clustertest.Fleet, inv invitation.Invitation) {
			inviteTo(f, inv, 0, "eu")
			f.Invite(inv, 1)
			wantSite(f, "eu", 1)
			f.Down(0, 1)
			f.Invite(inv, 1)
			f.Found(1, api.ClusterFoundRequest{Force: true}, false)
			wantSite(f, "eu", 1)
		},
		"before the seed runs": func(f clustertest.Fleet, inv invitation.Invitation) {
			f.Invite(inv, 1)
			f.Down(1)
			f.Invite(inv, 1)
			inviteTo(f, inv, 0, "eu")
			time.Sleep(time.Minute)
			wantSite(f, "eu", 1)
		},
		"through a seed that is new, too": func(f clustertest.Fleet, inv invitation.Invitation) {
			other := inv
			other.Seeds = []string{inmemory.Addr(1).String()}
			f.Invite(inv, 1)
			f.Invite(other, 2, 3)
			inviteTo(f, inv, 0, "eu")
			for end := time.Now().Add(time.Minute); f.Nth(1).Ready() != nil && time.Now().Before(end); {
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(8 * time.Second) // less than the regular exchanges need
			wantSite(f, "eu", 1, 2, 3)
		},
		"a setting wins, also the default": func(f clustertest.Fleet, inv invitation.Invitation) {
			inviteTo(f, inv, 0, "eu")
			inviteTo(f, inv, 1, "dc1")
			inviteTo(f, inv, 2, "us")
			wantSite(f, "dc1", 1)
			wantSite(f, "us", 2)
		},
		"a host that already runs keeps its name": func(f clustertest.Fleet, inv invitation.Invitation) {
			f.Invite(inv, 0, 1)
			f.Down(0)
			inviteTo(f, inv, 0, "eu")
			f.Down(1)
			f.Invite(inv, 1)
			wantSite(f, "dc1", 1)
		},
		"but not without its data": func(f clustertest.Fleet, inv invitation.Invitation) {
			f.Invite(inv, 0, 1)
			f.Down(0)
			inviteTo(f, inv, 0, "eu")
			f.Rebuild(1)
			f.Invite(inv, 1)
			wantSite(f, "eu", 1)
		},
		"a host that moves asks again": func(f clustertest.Fleet, inv invitation.Invitation) {
			inviteTo(f, inv, 0, "eu")
			f.Invite(inv, 1)
			stage := f.Invitation("stage", 2)
			f.MarkFounder(stage, 2)
			f.Invite(stage, 2)

			f.Down(1)
			f.Must(os.WriteFile(filepath.Join(f.DataDir(1), nodedir.MoveFile), []byte(stage.Store), 0o600))
			f.Must(os.WriteFile(filepath.Join(f.DataDir(1), config.KeyringName), keyfile.Encode(stage.Key), 0o600))
			f.Invite(stage, 1)
			wantSite(f, "dc1", 1)
		},
	} {
		t.Run(title, func(t *testing.T) {
			clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
				inv := f.Invitation("prod", 0)
				f.MarkFounder(inv, 0)
				test(f, inv)
			})
		})
	}
}

func TestReadersHaveTheLearnedNameOfTheSite(t *testing.T) {
	t.Parallel()
	inv, err := invitation.New("prod", nil)
	if err != nil {
		t.Fatal(err)
	}
	invited := func(cfg *agent.Config) {
		text, err := inv.Encode()
		if err != nil {
			t.Fatal(err)
		}
		cfg.Invitation, cfg.DataDir = agent.Secret(text), t.TempDir()
		cfg.DNSAddr, cfg.HTTPAddr, cfg.DNS.AltZones = "127.0.0.1:0", "127.0.0.1:0", []string{"consul."}
	}
	founder := nodetest.Start(t, "site-founder", func(cfg *agent.Config) {
		invited(cfg)
		cfg.Datacenter, cfg.Tags = "eu", map[string]string{"svc:web": "80"}
		if err := os.WriteFile(filepath.Join(cfg.DataDir, nodedir.FounderFile), []byte(inv.Store), 0o600); err != nil {
			t.Fatal(err)
		}
	})
	inv.Seeds = []string{founder.GossipAddr()}
	a := nodetest.Start(t, "site-new", invited)

	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.DNSAddr())
	}}
	var addrs []netip.Addr
	for _, name := range []string{"web.service.eu.gossip.", "web.service.eu.consul."} {
		agenttest.Poll(t, name, func() bool {
			addrs, err = resolver.LookupNetIP(t.Context(), "ip4", name)
			return len(addrs) == 1
		}, func() string { return fmt.Sprint(err) })
	}
	for _, request := range []string{"GET agent/self", "GET catalog/nodes?dc=eu"} {
		if got := clustertest.AskConsul(t, a, request, ""); !strings.Contains(got, `"Datacenter":"eu"`) || strings.Contains(got, "dc1") {
			t.Errorf("%s: got %s", request, got)
		}
	}
}
