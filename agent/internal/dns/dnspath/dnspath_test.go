package dnspath

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

const (
	agentAddr = "127.0.0.1:8600"
	soaData   = "ns-a.gossip. hostmaster.gossip. 17 60 10 86400 2"
)

var (
	errSilent = errors.New("i/o timeout")
	goodSOA   = reply{answer: dnsclient.Answer{Rcode: "NOERROR", Records: []dnsclient.Record{{Type: "SOA", Data: soaData}}}}
	otherSOA  = reply{answer: dnsclient.Answer{Rcode: "NOERROR", Records: []dnsclient.Record{{Type: "SOA", Data: "ns.other. x.other. 1 2 3 4 5"}}}}
	address   = reply{answer: dnsclient.Answer{Rcode: "NOERROR", Records: []dnsclient.Record{{Type: "A", Data: "10.0.0.1"}}}}
	silent    = reply{err: errSilent}
)

func rcode(text string) reply { return reply{answer: dnsclient.Answer{Rcode: text, Reason: "why"}} }

type reply struct {
	answer dnsclient.Answer
	err    error
}

// world has answers by server, type and other properties of the query.
type world map[string]reply

func (w world) ask(_ context.Context, q dnsclient.Question) (dnsclient.Answer, error) {
	key := q.Server + " " + q.Type
	if q.TCP {
		key += " tcp"
	}
	if q.UDPSize > 0 {
		key += fmt.Sprint(" ", q.UDPSize)
	}
	if q.Unchecked {
		key += " unchecked"
	}
	if q.Recursive != (q.Server != agentAddr) {
		return dnsclient.Answer{}, errors.New("asked for recursion where it must not be, or not where it must")
	}
	r, ok := w[key]
	if !ok {
		return dnsclient.Answer{Rcode: "NXDOMAIN"}, nil
	}
	return r.answer, r.err
}

func TestCheck(t *testing.T) {
	t.Parallel()
	const stub, far, near = "127.0.0.53:53", "192.0.2.1:53", "127.0.0.1:53"
	healthy := world{agentAddr + " SOA": goodSOA, agentAddr + " SOA tcp": goodSOA, agentAddr + " A": address}
	with := func(more world) world {
		w := world{}
		for _, part := range []world{healthy, more} {
			maps.Copy(w, part)
		}
		return w
	}
	here := func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil }
	for _, tt := range []struct {
		name      string
		world     world
		resolvers []string
		lookup    func() ([]netip.Addr, error)
		code      int
		want      []string // in the lines, in order
	}{
		{"all is well", with(world{stub + " SOA": goodSOA}), []string{stub}, here, CodeOK,
			[]string{"ok agent", "UDP and TCP", "ok resolver", "leads to the agent", "ok system", "find ns-a.gossip"}},
		{"no agent", world{agentAddr + " SOA": silent}, []string{stub}, here, CodeNoAgent,
			[]string{"fault agent", "nothing answers at 127.0.0.1:8600: i/o timeout", "gossip info"}},
		{"not joined", world{agentAddr + " SOA": rcode("SERVFAIL")}, nil, here, CodeNotReady, []string{"has not joined its cluster yet: why", "gossip join"}},
		{"another zone", world{agentAddr + " SOA": rcode("REFUSED")}, nil, here, CodeNotReady, []string{"not for gossip.", "-dns-zone"}},
		{"something else", world{agentAddr + " SOA": rcode("NXDOMAIN")}, nil, here, CodeNotReady, []string{"does not know gossip.", "-dns-addr"}},
		{"no TCP", with(world{agentAddr + " SOA tcp": silent, far + " SOA": goodSOA}), []string{far}, here, CodeOK, []string{"warn agent", "not over TCP", "ok resolver"}},
		{"stub does not forward", with(nil), []string{stub}, here, CodeResolver, []string{"fault resolver 127.0.0.53:53 does not know gossip. (NXDOMAIN)", "snippet systemd-resolved"}},
		{"local does not forward", with(nil), []string{near}, here, CodeResolver, []string{"fault resolver", "snippet dnsmasq"}},
		{"far does not forward", with(nil), []string{far}, here, CodeResolver, []string{"fault resolver", "ask its administrator", "only answers programs on its own host"}},
		{"first is silent", with(world{far + " SOA": silent, near + " SOA": goodSOA}), []string{far, near}, here, CodeResolver,
			[]string{"fault resolver 192.0.2.1:53, the first", "i/o timeout", "ok resolver"}},
		{"second is silent", with(world{far + " SOA": silent, near + " SOA": goodSOA}), []string{near, far}, here, CodeOK, []string{"ok resolver", "warn resolver"}},
		{"second does not forward", with(world{near + " SOA": goodSOA}), []string{near, far}, here, CodeResolver, []string{"ok resolver", "fault resolver"}},
		{"the zone of others", with(world{far + " SOA": otherSOA}), []string{far}, here, CodeResolver, []string{"another zone gossip., of ns.other.", "choose another name"}},
		{"validates", with(world{near + " SOA": rcode("SERVFAIL"), near + " SOA unchecked": goodSOA}), []string{near}, here, CodeResolver,
			[]string{"validation fails: why", "exempt the zone"}},
		{"forwards to nowhere", with(world{near + " SOA": rcode("SERVFAIL"), near + " SOA unchecked": rcode("SERVFAIL")}), []string{near}, here, CodeResolver,
			[]string{"fails to get an answer", "check that it forwards to 127.0.0.1:8600"}},
		{"refuses", with(world{near + " SOA": rcode("REFUSED")}), []string{near}, here, CodeResolver, []string{"refuses to answer: why"}},
		{"not in nsswitch", with(world{near + " SOA": goodSOA}), []string{near}, func() ([]netip.Addr, error) { return nil, errors.New("no such name") }, CodeSystem,
			[]string{"fault system programs on this host do not find ns-a.gossip: no such name", "nsswitch.conf"}},
		{"another address", with(world{near + " SOA": goodSOA}), []string{near},
			func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr("192.0.2.9")}, nil }, CodeSystem, []string{"at [192.0.2.9], but the agent knows it at [10.0.0.1]"}},
		{"no resolv.conf", with(nil), nil, here, CodeOK, []string{"unknown resolver the resolvers of this host are not known: reason", "ok system"}},
		{"no addresses", world{agentAddr + " SOA": goodSOA, agentAddr + " SOA tcp": goodSOA, near + " SOA": goodSOA}, []string{near}, here, CodeOK, []string{"unknown system", "-name"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			findings, code := Check(t.Context(), Config{
				Server: agentAddr, Zone: "gossip.", Resolvers: tt.resolvers, Unknown: "reason", Ask: tt.world.ask,
				Lookup: func(context.Context, string) ([]netip.Addr, error) { return tt.lookup() },
			})
			var b strings.Builder
			for _, f := range findings {
				b.WriteString(string(f.Level) + " " + f.Check + " " + f.Text + "\n-> " + f.Remedy + "\n")
				if (f.Level == api.LevelOK || f.Level == api.LevelUnknown) != (f.Remedy == "") {
					t.Errorf("%s %s: the remedy is %q", f.Level, f.Check, f.Remedy)
				}
			}
			if code != tt.code {
				t.Errorf("code %d, want %d", code, tt.code)
			}
			rest := b.String()
			for _, want := range tt.want {
				_, after, ok := strings.Cut(rest, want)
				if !ok {
					t.Fatalf("no %q in\n%s", want, b.String())
				}
				rest = after
			}
		})
	}
}

// srv returns an answer with n records.
func srv(records int, truncated bool) reply {
	return reply{answer: dnsclient.Answer{Rcode: "NOERROR", Truncated: truncated, Records: make([]dnsclient.Record, records)}}
}

// TestLargestService: the check queries the largest service in the same way as resolvers and
// HAProxy.
func TestLargestService(t *testing.T) {
	t.Parallel()
	const near = "127.0.0.1:53"
	for _, tt := range []struct {
		name                  string
		long, resolver        reply // to 65535 bytes over UDP; from the resolver
		level, resolverLevel  api.Level
		want, wantForResolver string
	}{
		{"all is well", srv(150, false), srv(100, false), api.LevelOK, api.LevelOK, "UDP and TCP", "leads to the agent"},
		{"a resolver with a limit", srv(150, false), rcode("SERVFAIL"), api.LevelOK, api.LevelFault, "UDP and TCP", "the largest service, web with 150 members (SERVFAIL: why)"},
		{"a silent resolver", srv(150, false), silent, api.LevelOK, api.LevelFault, "UDP and TCP", "(i/o timeout)"},
		{"the agent has a limit", srv(30, true), srv(100, false), api.LevelWarn, api.LevelOK, "room for 30 of the 150 members of the service web", "leads"},
		{"fragments are lost", silent, srv(100, false), api.LevelWarn, api.LevelOK, "loses long UDP answers", "leads"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := world{
				agentAddr + " SOA": goodSOA, agentAddr + " SOA tcp": goodSOA, agentAddr + " A": address, near + " SOA": goodSOA,
				agentAddr + " PTR":      {answer: dnsclient.Answer{Records: []dnsclient.Record{{Data: "_web._tcp.gossip."}}}},
				agentAddr + " SRV 1232": srv(30, true), agentAddr + " SRV tcp": srv(150, false),
				agentAddr + " SRV 65535": tt.long, near + " SRV": tt.resolver,
			}
			findings, code := Check(t.Context(), Config{
				Server: agentAddr, Zone: "gossip.", Resolvers: []string{near}, Ask: w.ask,
				Lookup: func(context.Context, string) ([]netip.Addr, error) {
					return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
				},
			})
			has := func(check string, level api.Level, text string) {
				t.Helper()
				if !slices.ContainsFunc(findings, func(f api.Finding) bool {
					return f.Check == check && f.Level == level && strings.Contains(f.Text, text)
				}) {
					t.Errorf("no %s %s %q in %+v", check, level, text, findings)
				}
			}
			has(agentCheck, tt.level, tt.want)
			has(resolverCheck, tt.resolverLevel, tt.wantForResolver)
			if (code == CodeResolver) != (tt.resolverLevel == api.LevelFault) {
				t.Errorf("code %d", code)
			}
		})
	}
}

// TestGlobalServers: if an agent is in the list of global servers of systemd-resolved, this is a
// fault, even if a query for the zone succeeds.
func TestGlobalServers(t *testing.T) {
	t.Parallel()
	const stub, corporate, second = "127.0.0.53:53", "192.0.2.53:53", "10.0.0.6:8600"
	w := world{
		agentAddr + " SOA": goodSOA, agentAddr + " SOA tcp": goodSOA, agentAddr + " A": address, stub + " SOA": goodSOA, second + " SOA": goodSOA,
	}
	for _, tt := range []struct {
		global []string
		code   int
	}{
		{nil, CodeOK},
		{[]string{corporate}, CodeOK},
		{[]string{agentAddr, second}, CodeOK},
		{[]string{corporate, agentAddr}, CodeResolver},
	} {
		findings, code := Check(t.Context(), Config{
			Server: agentAddr, Zone: "gossip.", Resolvers: []string{stub}, Global: tt.global, Ask: w.ask,
			Lookup: func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
			},
		})
		if code != tt.code {
			t.Errorf("%v: code %d, want %d: %+v", tt.global, code, tt.code, findings)
		}
		if code == CodeResolver && !strings.Contains(findings[1].Text+findings[1].Remedy, corporate) {
			t.Errorf("the server without the zone is not named: %+v", findings)
		}
	}
}

func TestParse(t *testing.T) {
	t.Parallel()
	got := parseResolvConf([]byte("# nameserver 1.1.1.1\nsearch x\nnameserver 192.0.2.1 # comment\nnameserver fe80::1%eth0\nnameserver rubbish\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n"))
	if want := []string{"192.0.2.1:53", "[fe80::1%eth0]:53", "192.0.2.3:53"}; !slices.Equal(got, want) {
		t.Errorf("servers are %q, want %q", got, want)
	}
	hosts := parseHosts([]byte("10.0.0.1        STREAM ns-a.gossip\n10.0.0.1        DGRAM\n\n::ffff:10.0.0.2 STREAM\nrubbish\n"))
	if want := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")}; !slices.Equal(hosts, want) {
		t.Errorf("hosts are %v, want %v", hosts, want)
	}
}

func TestParseGlobal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"Global: 192.0.2.1 127.0.0.1:8600 [::1]:8600 fd00::1%eth0#dns.example\nLink 2 (eth0): 192.0.2.9\n": {
			"192.0.2.1:53", "127.0.0.1:8600", "[::1]:8600", "[fd00::1]:53"},
		"Global: 192.0.2.1 127.0.0.1:8600\nLink 2 (eth0):\nLink 3 (gossip): 127.0.0.1:8600\n": {"192.0.2.1:53"},
		"Global: 192.0.2.1 127.0.0.1:8600 127.0.0.1:8600\nLink 3 (gossip): 127.0.0.1:8600\n":  {"192.0.2.1:53", "127.0.0.1:8600"},
		"Global:\nLink 2 (eth0):\n": nil,
	} {
		if got := parseGlobal([]byte(text)); !slices.Equal(got, want) {
			t.Errorf("%q: servers are %q, want %q", text, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("nameserver 192.0.2.1\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if n := len(parseResolvConf(text)); n > maxResolvers {
			t.Errorf("%d servers", n)
		}
		parseHosts(text)
	})
}

func TestMacOSAndWindows(t *testing.T) {
	t.Parallel()
	w := world{agentAddr + " SOA": goodSOA, agentAddr + " SOA tcp": goodSOA, agentAddr + " A": address}
	for goos, remedy := range map[string]string{
		"darwin":  "'nameserver 127.0.0.1' and 'port 8600' to /etc/resolver/gossip",
		"windows": "Add-DnsClientNrptRule -Namespace .gossip -NameServers 127.0.0.1",
	} {
		cfg := Config{Server: agentAddr, Zone: "gossip.", OS: goos, Ask: w.ask}
		cfg.Resolvers, _ = Resolvers(ResolvConf(goos))
		cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) { return nil, errSilent }
		findings, code := Check(t.Context(), cfg)
		if code != CodeSystem || !strings.HasSuffix(findings[len(findings)-1].Remedy, remedy) {
			t.Errorf("%s: code %d, %+v", goos, code, findings)
		}
	}
}
