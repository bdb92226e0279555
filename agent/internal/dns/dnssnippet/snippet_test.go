package dnssnippet

import (
	"flag"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the golden files anew")

var variants = map[string]Params{
	"":     {Zone: "gossip.", Addr: netip.MustParseAddrPort("127.0.0.1:8600"), Service: "web"},
	"-two": {Zone: "gossip.", Addr: netip.MustParseAddrPort("127.0.0.1:8600"), Others: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.6:8600")}, Service: "web"},
	"-signed": {
		Zone: "fleet.example.org", Addr: netip.MustParseAddrPort("[2001:db8::53]:53"), Service: "api",
		Anchor: []string{"2371 13 2 1F987CC6583E92DF0890718C42A4B5B1DBB1B7E9C2B1C2D4E2D8F3A1A55B0C11"},
	},
}

func TestGolden(t *testing.T) {
	t.Parallel()
	for _, kind := range Kinds() {
		for suffix, p := range variants {
			got, err := Render(kind, p)
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join("testdata", kind+suffix+".golden")
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if got != string(want) {
				t.Errorf("%s is not as in %s (go test -update writes it):\n%s", kind, file, got)
			}
		}
	}
}

// TestDocumented: the snippets in the documentation are the output of the command.
func TestDocumented(t *testing.T) {
	t.Parallel()
	docs, err := os.ReadFile("../../../../docs/reference/dns/resolvers.md")
	if err != nil {
		t.Fatal(err)
	}
	text, err := Render("unbound", variants[""])
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(docs), "$ gossip dns snippet unbound\n"+text+"```") {
		t.Errorf("docs/reference/dns/resolvers.md does not show\n%s", text)
	}
}

// checkers are the commands with which programs check their configuration. CoreDNS and
// systemd-resolved have none.
var checkers = map[string]struct {
	program string
	args    func(file string) []string
	frame   string // what a file must have besides
}{
	"unbound": {"unbound-checkconf", func(f string) []string { return []string{f} }, ""},
	"bind":    {"named-checkconf", func(f string) []string { return []string{f} }, ""},
	"dnsmasq": {"dnsmasq", func(f string) []string { return []string{"--test", "-C", f} }, ""},
	"haproxy": {"haproxy", func(f string) []string { return []string{"-c", "-f", f} },
		"defaults\n  mode tcp\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\nlisten other\n  bind 127.0.0.1:1\n"},
}

// TestAccepted: the real programs accept the printed configuration.
func TestAccepted(t *testing.T) {
	t.Parallel()
	for kind, check := range checkers {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			program := lookup(t, check.program)
			for suffix, p := range variants {
				text, err := Render(kind, p)
				if err != nil {
					t.Fatal(err)
				}
				file := filepath.Join(t.TempDir(), kind+".conf")
				if err := os.WriteFile(file, []byte(check.frame+text), 0o600); err != nil {
					t.Fatal(err)
				}
				if out, err := exec.CommandContext(t.Context(), program, check.args(file)...).CombinedOutput(); err != nil {
					t.Errorf("%s%s: %v\n%s\n%s", kind, suffix, err, out, text)
				}
			}
		})
	}
}

// TestListen: HAProxy takes the snippets of several services in one file, without other sections, and
// also after a defaults section for TCP.
func TestListen(t *testing.T) {
	t.Parallel()
	program := lookup(t, "haproxy")
	var all string
	for _, c := range [][2]string{{"web", "127.0.0.1:8081"}, {"web", ":8082"}, {"api", "[::1]:8083"}, {"jobs", "172.17.0.1:8084"}} {
		p := variants["-two"]
		p.Service = c[0]
		p.Listen = c[1]
		text, err := Render("haproxy", p)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text, "  mode http\n") || strings.Contains(text, "ip_nonlocal_bind") != (p.Service == "jobs") {
			t.Errorf("for %s:\n%s", p.Listen, text)
		}
		all += text
	}
	withoutListen, err := Render("haproxy", variants[""])
	if err != nil {
		t.Fatal(err)
	}

	for _, before := range []string{"", checkers["haproxy"].frame + withoutListen} {
		file := filepath.Join(t.TempDir(), "haproxy.cfg")
		if err := os.WriteFile(file, []byte("global\n  zero-warning\n"+before+all), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), program, "-c", "-f", file).CombinedOutput(); err != nil {
			t.Errorf("%v\n%s\n%s", err, out, before+all)
		}
	}
}

// HAProxy would let both sections bind the port, and mix their requests.
func TestTwoServicesOnOnePortAreRejected(t *testing.T) {
	t.Parallel()
	program := lookup(t, "haproxy")
	var both string
	for _, service := range []string{"web", "api"} {
		p := variants[""]
		p.Service = service
		p.Listen = "127.0.0.1:8080"
		text, err := Render("haproxy", p)
		if err != nil {
			t.Fatal(err)
		}
		both += text
	}

	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(both), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), program, "-c", "-f", file).CombinedOutput(); err == nil {
		t.Errorf("HAProxy accepts the file: %s", out)
	}
}

// lookup returns the path of a program, also in /usr/sbin. If it is missing, the test is skipped.
func lookup(t *testing.T, program string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts", program)
	}
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin", "/sbin") {
		if found, err := exec.LookPath(filepath.Join(dir, program)); err == nil {
			return found
		}
	}
	t.Skipf("%s is not installed", program)
	return ""
}

func TestRenderRefuses(t *testing.T) {
	t.Parallel()
	good := variants[""]
	for _, tt := range []struct {
		name, kind, want string
		edit             func(*Params)
	}{
		{"kind", "nscd", "there are: bind, coredns, dnsmasq, haproxy, pdns-recursor, systemd-resolved, unbound", func(*Params) {}},
		{"path", "../snippet", "there is no snippet", func(*Params) {}},
		{"root", "bind", "the root", func(p *Params) { p.Zone = "." }},
		{"zone", "bind", "not a DNS name", func(p *Params) { p.Zone = "a\"b" }},
		{"service", "haproxy", "not a DNS label", func(p *Params) { p.Service = "a.b" }},
		{"listen for a resolver", "bind", "only for haproxy", func(p *Params) { p.Listen = "127.0.0.1:80" }},
		{"listen without a port", "haproxy", "want IP:PORT", func(p *Params) { p.Listen = "127.0.0.1" }},
		{"listen on port 0", "haproxy", "want IP:PORT", func(p *Params) { p.Listen = ":0" }},
		{"listen on a name", "haproxy", "want IP:PORT", func(p *Params) { p.Listen = "localhost:80" }},
		{"listen with a zone", "haproxy", "want IP:PORT", func(p *Params) { p.Listen = "[::1%a\nb]:80" }},
		{"address", "bind", "needs the address", func(p *Params) { p.Addr = netip.AddrPort{} }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := good
			tt.edit(&p)
			if _, err := Render(tt.kind, p); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q in it", err, tt.want)
			}
		})
	}
}
