package setup

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
	"github.com/gossip/gossip/dnsserver"
	"github.com/gossip/gossip/dnsserver/zone"
)

// mockResolvectl keeps the server of the link in a file. It refuses a change while the file "broken" exists.
const mockResolvectl = `#!/bin/sh
cd "$(dirname "$0")"
if [ $# = 3 ]; then echo "Link 1 (lo): $(cat server)"; else [ ! -e broken ] && printf %s "$4" >server; fi
`

// serveZone returns the address of a server for the zone lo. Each host has a link of that name.
func serveZone(t *testing.T) string {
	t.Helper()
	z, err := zone.New(zone.Config{Origin: "lo."})
	if err != nil {
		t.Fatal(err)
	}
	addr := loopback.Addr(t)
	server, err := dnsserver.New(dnsserver.Config{Addr: addr, Source: func() *zone.Zone { return z }})
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return addr
}

func TestResolverFollowsTheAgent(t *testing.T) {
	agent, second, gone, alsoGone := serveZone(t), serveZone(t), loopback.Addr(t), loopback.Addr(t)
	unitFor := func(head, addr string) string {
		text, err := dnssnippet.Render("systemd-resolved", dnssnippet.Params{Zone: "lo", Addr: netip.MustParseAddrPort(addr), Service: "web"})
		if err != nil {
			t.Fatal(err)
		}
		return head + text
	}

	for title, tt := range map[string]struct {
		head, unit, link, setting string
		broken                    bool
		wantUnit, wantLink, fault string
	}{
		"the port has moved":             {dnsUnitHead, gone, gone, agent, false, agent, agent, ""},
		"the old port is now the second": {dnsUnitHead, second, second, agent + "," + second, false, agent, agent, ""},
		"nothing has changed":            {dnsUnitHead, agent, agent, agent, false, agent, agent, ""},
		"the operator's unit":            {"", gone, gone, agent, false, gone, gone, ""},
		"the operator's drop-in":         {dnsUnitHead, gone, second, agent, false, agent, second, ""},
		"the operator's server":          {dnsUnitHead, second, second, agent, false, second, second, ""},
		"the agent is not restarted yet": {dnsUnitHead, gone, gone, alsoGone, false, gone, gone, "no agent answers"},
		"no loopback address":            {dnsUnitHead, gone, gone, "192.0.2.1:53", false, gone, gone, "needs a loopback address"},
		"resolvectl fails":               {dnsUnitHead, gone, gone, agent, true, gone, gone, "resolvectl dns"},
	} {
		t.Run(title, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			files := map[string]string{
				"resolvectl": mockResolvectl, "systemctl": "#!/bin/sh\necho \"$@\" >>\"$0.log\"\n",
				"server": tt.link, "unit": unitFor(tt.head, tt.unit), "a.hcl": `dns_addr = "` + tt.setting + `"`,
			}
			if tt.broken {
				files["broken"] = ""
			}
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			read := func(name string) string {
				text, _ := ReadOptional(filepath.Join(dir, name)) // an error gives no text
				return text
			}

			moved, err := followDNS(t.Context(), filepath.Join(dir, "unit"), dir)
			if (err == nil) != (tt.fault == "") || (err != nil && !strings.Contains(err.Error(), tt.fault)) {
				t.Errorf("got %v, want %q", err, tt.fault)
			}
			if got := read("unit"); got != unitFor(tt.head, tt.wantUnit) || read("server") != tt.wantLink {
				t.Errorf("the resolver asks %s, want %s; the unit should have %s:\n%s", read("server"), tt.wantLink, tt.wantUnit, got)
			}
			changed := tt.wantUnit != tt.unit
			if calls := read("systemctl.log"); moved.IsValid() != changed || (err == nil && (calls == "daemon-reload\n") != changed) {
				t.Errorf("got %v after the calls %q", moved, calls)
			}
		})
	}
}
