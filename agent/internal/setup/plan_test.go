package setup

import (
	"bytes"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/cluster/advertise"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

func key(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func addrs(texts ...string) (list []netip.Addr) {
	for _, text := range texts {
		list = append(list, netip.MustParseAddr(text))
	}
	return list
}

func prod(seeds ...string) invitation.Invitation {
	return invitation.Invitation{Cluster: "prod", Key: key(1), Store: "s1", Seeds: seeds}
}

// freshHost has the package, and one address.
func freshHost() host {
	return host{
		cfg: config.Default(), origins: map[string]string{}, operators: account, candidates: addrs("10.0.0.12", "fd00::12"),
		bind: netip.MustParseAddrPort("0.0.0.0:7946"), paths: paths{"settings", "invitation", "data", "keyring", "mark", "moved"},
	}
}

// joined is freshHost after a join.
func joined(h *host) {
	h.settings = h.settingsText(nil)
	for _, key := range []string{"invitation_file", "data_dir", "keyring_file"} {
		h.origins[key] = "'settings' line 2"
	}
	h.stored, h.agentHasRun, h.status, h.keyring, h.keys = new(prod("10.0.0.11")), true, status{ready: true, alive: 3}, keyringMatches, [][]byte{key(1)}
}

func TestPlan(t *testing.T) {
	t.Parallel()
	const join = "-keyring.history keyring invitation settings"
	stage := invitation.Invitation{Cluster: "stage", Key: key(2), Store: "s2", Seeds: []string{"10.1.0.1"}}
	several := func(h *host) { h.candidates = addrs("10.0.0.12", "192.168.1.2") }
	copied := func(h *host) {
		h.cfg.Advertise, h.advertise, h.origins["advertise"] = "10.0.0.99", netip.MustParseAddrPort("10.0.0.99:7946"), "'settings' line 5"
	}
	alone := func(h *host) { joined(h); h.status.alive = 1 }
	clone := func(h *host) {
		joined(h)
		h.status, h.keyring, h.keys = status{unfounded: true, alive: 1}, keyringForeign, nil
	}
	inSite := func(origin string) func(*host) {
		return func(h *host) {
			joined(h)
			h.settings, h.cfg.Datacenter, h.origins["datacenter"], h.keyring = h.settings+`datacenter = "us"`, "us", origin, keyringForeign
		}
	}
	const moved = "moved -keyring.history keyring invitation"
	for _, tt := range []struct {
		name    string
		change  func(*host)
		inv     invitation.Invitation
		opts    Options
		sources []netip.Addr
		site    string

		files, fault string
		has, lacks   string // of the settings and the notes
		seed         string
	}{
		{name: "join", inv: prod("10.0.0.11"), sources: addrs("10.0.0.12"), files: join,
			has: "admin_group = \"gossip\"\ndefault_level = \"discover\"\ndns_cookies = \"off\"", lacks: "advertise"},
		{name: "found", inv: prod(), opts: Options{Found: true}, files: "mark " + join, seed: "10.0.0.12:7946", lacks: "advertise"},
		{name: "found with other seeds", inv: prod(), opts: Options{Found: true, Seeds: []string{"b"}}, files: "mark " + join, seed: "b 10.0.0.12:7946"},
		{name: "and again", change: func(h *host) { joined(h); h.stored.Seeds = []string{"b", "self"} }, inv: prod(), opts: Options{Seeds: []string{"b"}}, seed: "b self"},
		{name: "found with retry_join", change: func(h *host) { h.cfg.RetryJoin = []string{"b"} }, inv: prod(), opts: Options{Found: true}, fault: "only other hosts"},
		{name: "again", change: joined, inv: prod("10.0.0.11")},
		{name: "a member founds nothing", change: joined, inv: prod("10.0.0.11"), opts: Options{Found: true}},
		{name: "a ready member keeps its seeds", change: joined, inv: prod("10.0.0.13"), seed: "10.0.0.11"},
		{name: "unless they are named", change: joined, inv: prod("10.0.0.13"), opts: Options{Seeds: []string{"10.0.0.13"}}, files: "invitation", seed: "10.0.0.13"},
		{name: "a member that waits takes new seeds", change: func(h *host) { joined(h); h.status.ready = false }, inv: prod("10.0.0.13"), files: "invitation", seed: "10.0.0.13"},
		{name: "but not with a retired key", change: func(h *host) { joined(h); h.status.ready, h.keys = false, [][]byte{key(3)} }, inv: prod("10.0.0.13")},
		{name: "a ready member that is alone is not restarted", change: alone, inv: prod("10.0.0.13"), seed: "10.0.0.11"},
		{name: "unless the command cannot contact the seeds", change: alone, inv: prod("10.0.0.13"), opts: Options{NoWait: true}, files: "invitation", seed: "10.0.0.13"},
		{name: "a boot script restarts no member with peers", change: joined, inv: prod("10.0.0.13"), opts: Options{NoWait: true}, seed: "10.0.0.11"},
		{name: "a replaced key", change: func(h *host) { joined(h); h.keys = [][]byte{key(3)} }, inv: prod("10.0.0.13"), opts: Options{NeedPeer: true}, has: "admits no new host"},
		{name: "a clone with a replaced key", change: clone, inv: invitation.Invitation{Cluster: "prod", Key: key(3), Store: "s1"}, files: moved},
		{name: "a clone for another cluster", change: clone, inv: stage, fault: "-move"},

		{name: "a new host gets the site", inv: stage, site: "eu", files: join, has: `datacenter = "eu"`},
		{name: "the default site", inv: stage, site: "dc1", files: join, lacks: "datacenter"},
		{name: "an invalid site", inv: stage, site: "e\"u", files: join, lacks: "datacenter"},
		{name: "a member keeps its site", change: func(h *host) { joined(h); h.keyring = keyringFree }, inv: prod("10.0.0.11"), site: "eu", files: "-keyring.history keyring"},
		{name: "a move replaces the site", change: inSite("'settings' line 9"), inv: stage, opts: Options{Move: true}, site: "dc1", files: moved + " settings", has: `datacenter = "dc1"`, lacks: `"us"`},
		{name: "a move without a seed's answer leaves the site to the agent", change: inSite("'settings' line 9"), inv: stage, opts: Options{Move: true, NoStart: true}, files: moved + " settings", lacks: "datacenter"},
		{name: "unless the operator has set it", change: inSite("'a' line 1"), inv: stage, opts: Options{Move: true, NoStart: true}, files: moved},
		{name: "but not that of the operator", change: inSite("'a' line 1"), inv: stage, opts: Options{Move: true}, site: "eu", files: moved},

		{name: "a lost keyring", change: func(h *host) { joined(h); h.keyring, h.keys = keyringFree, nil }, inv: prod("10.0.0.11"), files: "-keyring.history keyring"},
		{name: "a killed init keeps its mark", inv: prod("10.0.0.12:7946"), files: "settings", change: func(h *host) {
			h.founderMark, h.stored, h.keyring, h.keys = "s1", new(prod("10.0.0.12:7946")), keyringMatches, [][]byte{key(1)}
		}},
		{name: "the mark of another cluster goes", change: func(h *host) { h.founderMark = "s2" }, inv: prod("10.0.0.11"), files: "-mark " + join},
		{name: "a member without an invitation", inv: prod("10.0.0.11"), files: "invitation settings", has: "can now only read", lacks: "dns_cookies", change: func(h *host) {
			h.cfg.Cluster, h.agentHasRun, h.keyring, h.keys = "prod", true, keyringMatches, [][]byte{key(1)}
		}},

		{name: "another cluster", change: func(h *host) { joined(h); h.keyring = keyringForeign }, inv: stage, fault: `belongs to the cluster "prod"`},
		{name: "another name with the same key", change: joined, inv: invitation.Invitation{Cluster: "x", Key: key(1), Store: "s1"}, fault: "-move"},
		{name: "a cluster without a key", change: func(h *host) { h.agentHasRun = true }, inv: invitation.Invitation{Key: key(1), Store: "s1"}, fault: "-move"},
		{name: "a missed rotation", change: func(h *host) { joined(h); h.keyring = keyringForeign }, inv: prod("10.0.0.11"), fault: "missed a change of the key"},
		{name: "the first host was reinstalled", change: func(h *host) { joined(h); h.keyring = keyringForeign },
			inv: invitation.Invitation{Cluster: "prod", Key: key(2), Store: "s2"}, fault: "run '" + suggest.Command("gossip invite") + "' here"},
		{name: "init on a member", change: func(h *host) { joined(h); h.keyring = keyringForeign }, inv: stage, opts: Options{Found: true}, fault: "gossip invite"},
		{name: "move", change: func(h *host) { joined(h); h.keyring = keyringForeign }, inv: stage, opts: Options{Move: true}, files: "moved -keyring.history keyring invitation"},

		{name: "cluster", change: func(h *host) { h.cfg.Cluster, h.origins["cluster"] = "x", "'a' line 3" }, inv: stage, fault: `cluster = "x" in 'a' line 3`},
		{name: "encrypt_key", change: func(h *host) { h.cfg.EncryptKey, h.origins["encrypt_key"] = "k", "'a' line 3" }, inv: stage, fault: "encrypt_key from 'a' line 3"},
		{name: "bind", change: func(h *host) { h.origins["bind"] = "'a' line 3" }, inv: stage, opts: Options{Bind: "10.0.0.9"}, fault: "bind is set to another value in 'a'"},
		{name: "retry_join", change: func(h *host) { h.cfg.RetryJoin = []string{"a"} }, inv: stage, files: join, has: "replaces the seeds"},
		{name: "admin_group", change: func(h *host) { h.origins["admin_group"] = "'a' line 3" }, inv: stage, files: join, has: "default_level", lacks: "admin_group"},
		{name: "rpc_auth", change: func(h *host) { h.cfg.RPCAuth = "x" }, inv: stage, files: join, lacks: "default_level"},
		{name: "dns_cookies", change: func(h *host) { h.origins["dns_cookies"] = "'a' line 3" }, inv: stage, files: join, lacks: "dns_cookies"},
		{name: "dns_cookie_file", change: func(h *host) { h.origins["dns_cookie_file"] = "'a' line 3" }, inv: stage, files: join, lacks: "dns_cookies"},
		{name: "macOS", change: func(h *host) { h.operators = "" }, inv: stage, files: join, has: "All users", lacks: "default_level ="},
		{name: "an option replaces its line", inv: prod("10.0.0.11"), opts: Options{Node: "b"}, files: "settings", has: `node_name = "b"`, lacks: `"a"`, change: func(h *host) {
			joined(h)
			h.settings, h.cfg.NodeName, h.origins["node_name"] = h.settings+`node_name = "a"`, "a", "'settings' line 9"
		}},

		{name: "several addresses", change: several, inv: prod(), opts: Options{Found: true}, fault: "10.0.0.12 192.168.1.2"},
		{name: "the route decides", change: several, inv: stage, sources: addrs("192.168.1.2"), files: join, has: `advertise = "192.168.1.2"`},
		{name: "the interface follows its address", change: func(h *host) {
			several(h)
			h.templates = map[netip.Addr]string{h.candidates[1]: "{{ `^eth1$` }}"}
		}, inv: stage, sources: addrs("192.168.1.2"), files: join, has: "`^eth1$`", lacks: "192.168.1.2"},
		{name: "the address of another host", change: copied, inv: stage, fault: "10.0.0.99, which this host does not have"},
		{name: "a forwarded address", change: copied, inv: stage, opts: Options{Advertise: "10.0.0.99"}, files: join},
		{name: "a copied invitation", change: func(h *host) { h.stored, h.foreignOwner = new(prod("10.0.0.11")), true }, inv: prod("10.0.0.11"), files: join},
		{name: "two routes", change: several, inv: stage, sources: addrs("10.0.0.12", "192.168.1.2"), fault: "several addresses"},
		{name: "IPv6", inv: stage, sources: addrs("fd00::12"), files: join, has: `advertise = "[fd00::12]"`},
		{name: "an image", change: several, inv: stage, opts: Options{NoStart: true}, files: join, lacks: "advertise ="},
		{name: "a public address", change: func(h *host) { h.candidates = addrs("203.0.113.5") }, inv: prod(), opts: Options{Found: true}, fault: "-advertise 203.0.113.5"},
		{name: "no address", change: func(h *host) { h.candidates = nil }, inv: prod(), opts: Options{Found: true}, fault: "-bind"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := freshHost()
			if tt.change != nil {
				tt.change(&h)
			}
			var p plan
			d, err := decide(h, tt.inv, tt.opts)
			if err == nil {
				p, err = makePlan(h, d, survey{sources: tt.sources, site: tt.site}, tt.opts)
			}
			if err != nil || tt.fault != "" {
				if err == nil || tt.fault == "" || !strings.Contains(err.Error(), tt.fault) {
					t.Fatalf("got %v, want %q", err, tt.fault)
				}
				return
			}
			var names []string
			text := strings.Join(p.notes, "\n")
			for _, f := range p.files {
				if f.data == nil {
					f.path = "-" + f.path
				}
				if names = append(names, f.path); !f.secret {
					text += string(f.data)
				}
			}
			if got := strings.Join(names, " "); got != tt.files || p.leave != strings.HasPrefix(tt.files, "moved") {
				t.Errorf("files %q, leave %v; want %q", got, p.leave, tt.files)
			}
			if !strings.Contains(text, tt.has) || tt.lacks != "" && strings.Contains(text, tt.lacks) {
				t.Errorf("want %q and not %q in:\n%s", tt.has, tt.lacks, text)
			}
			if tt.seed != "" && strings.Join(p.invitation.Seeds, " ") != tt.seed {
				t.Errorf("seeds %q, want %q", p.invitation.Seeds, tt.seed)
			}
		})
	}
}

func TestTemplateFindsTheAddressOfItsInterface(t *testing.T) {
	t.Parallel()
	h := freshHost()
	var err error
	if h.templates, err = advertise.Templates(); err != nil || len(h.templates) == 0 {
		t.Skip("this host has no network", err)
	}
	for addr := range h.templates {
		want, path := netip.AddrPortFrom(addr, 7000), filepath.Join(t.TempDir(), "a.hcl")
		if err := os.WriteFile(path, []byte(h.settingsText([]setting{{"advertise", h.advertiseSetting(want)}})), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.LoadOrigins(path)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := cfg.Addresses(t.Context()); err != nil || got.Advertise != want {
			t.Errorf("%s is %v, %v; want %v", cfg.Advertise, got.Advertise, err, want)
		}
	}
}
