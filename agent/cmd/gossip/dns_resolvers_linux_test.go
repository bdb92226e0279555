package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// findProgram also searches /usr/sbin. If the program is missing, the test is skipped.
func findProgram(t *testing.T, names ...string) {
	t.Helper()
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	for _, name := range names {
		harness.Program(t, name)
	}
}

// resolverScript starts a gossip DNS server, and a resolver with only the configuration of 'gossip dns
// snippet'. Then it runs 'gossip dns check' and queries the resolver.
const resolverScript = `
gossip dns serve -members-file members.json -node web1 $SERVE >dns.log 2>&1 &
gossip dns snippet -dns-addr 127.0.0.1:8600 -dns-zone gossip $SNIPPET %[1]s >snippet.conf
%[2]s >resolver.log 2>&1 &
tries=0
until gossip dns check -dns-addr 127.0.0.1:8600 -dns-zone gossip >check.txt 2>&1; do
	tries=$((tries + 1))
	if [ $tries -gt 300 ]; then cat check.txt dns.log resolver.log snippet.conf; exit 1; fi
	sleep 0.1
done
cat check.txt
ask() { echo "? $*"; dig @127.0.0.1 +noall +comments +answer +tries=3 +time=5 "$@"; }
ask +short web1.node.gossip A
ask +short _web._tcp.service.gossip SRV
ask +dnssec web.service.gossip A
ask +dnssec web1.node.gossip AAAA
ask +dnssec nope.gossip A
ask +dnssec down.service.gossip A
getent ahosts web2.node.gossip
for q in "big.service.gossip A" "_big._tcp.service.gossip SRV"; do echo "$q: $(dig @127.0.0.1 +short +tries=3 +time=5 $q | grep -c '^[0-9]')"; done
`

// These commands run a resolver at 127.0.0.1:53 with the file snippet.conf.
const (
	runUnbound = `printf 'server:\n  interface: 127.0.0.1\n  chroot: ""\n  username: ""\n  directory: "%s"\n  pidfile: ""\n  use-syslog: no\n` +
		`  module-config: "validator iterator"\nremote-control:\n  control-enable: no\ninclude: "snippet.conf"\n' "$PWD" >unbound.conf; exec unbound -d -c unbound.conf`
	runDnsmasq = `exec dnsmasq -k --log-facility=- --user=root --listen-address=127.0.0.1 --bind-interfaces --no-hosts --no-resolv --pid-file= -C snippet.conf`
	// The options of the test must be in the same block as those of the snippet.
	runNamed = `printf 'directory "%s"; listen-on { 127.0.0.1; }; listen-on-v6 { none; }; pid-file none; session-keyfile none; dnssec-validation yes;\n' "$PWD" >ours.conf; ` +
		`grep -q '^options' snippet.conf || echo 'options { include "ours.conf"; };' >named.conf; ` +
		`sed 's/^options {/options { include "ours.conf";/' snippet.conf >>named.conf; echo 'controls { };' >>named.conf; exec named -g -c named.conf`
	// In the snippet, the lines of a second file are a comment.
	runPDNS = `sed -n "s/^#   add/add/p" snippet.conf >trust.lua; { printf "config-dir=%s\nsocket-dir=%s\nlocal-address=127.0.0.1\n` +
		`daemon=no\nsecurity-poll-suffix=\ndnssec=validate\n" "$PWD" "$PWD"; sed "s,^lua-config-file=.*,lua-config-file=$PWD/trust.lua," snippet.conf; } >recursor.conf; ` +
		`exec pdns_recursor --config-dir="$PWD"`
)

// needNamespaces skips the test without the programs, or if inNamespaces cannot work.
func needNamespaces(t *testing.T, programs ...string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("resolvers of a host are tested in namespaces, which only root can make")
	}
	findProgram(t, append(programs, "unshare")...)
	if out, err := exec.Command("unshare", "-n", "-m", "-p", "-f", "true").CombinedOutput(); err != nil {
		t.Skipf("this system makes no namespaces: %v: %s", err, out)
	}
}

// inNamespaces runs a script in a folder, and returns its output. The script has its own network with
// only loopback, and its resolver is 127.0.0.1. Its processes end with it.
func inNamespaces(t *testing.T, dir, script string, env ...string) string {
	t.Helper()
	const prepare = `
set -e
ip link set lo up
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
`
	cmd := exec.Command("unshare", "-n", "-m", "-p", "-f", "--kill-child", "sh", "-c", prepare+script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// bigService returns members for a list in JSON, each followed by a comma. Their service big has more
// instances than BIND and PowerDNS accept.
func bigService() string {
	var list strings.Builder
	for i := range 600 {
		fmt.Fprintf(&list, `{"name": "big-server-%d", "addr": "10.1.%d.%d:7946", "tags": {"svc:big": "80"}, "status": "alive"},`, i, i/250, 1+i%250)
	}
	return list.String()
}

// TestResolvers: with the configuration of 'gossip dns snippet', each resolver forwards the zone to
// the agent. If the zone is signed, validating resolvers check the signatures.
func TestResolvers(t *testing.T) {
	needNamespaces(t, "dig", "getent", "unbound", "dnsmasq", "named", "pdns_recursor")
	for _, tt := range []struct {
		name, kind, run string
		signed          bool
		validates       bool
		records         int // of the service big
	}{
		{"unbound", "unbound", runUnbound, false, false, 100},
		{"unbound signed", "unbound", runUnbound, true, true, 100},
		{"dnsmasq", "dnsmasq", runDnsmasq, false, false, 600},
		{"dnsmasq signed", "dnsmasq", runDnsmasq + " --dnssec --trust-anchor=.,20326,8,2,E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D", true, true, 100},
		{"bind", "bind", runNamed, false, false, 100},
		{"bind signed", "bind", runNamed, true, true, 100},
		{"pdns-recursor", "pdns-recursor", runPDNS, false, false, 100},
		{"pdns-recursor signed", "pdns-recursor", runPDNS, true, true, 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			members := `{"members": [` + bigService() + `
					{"name": "web1", "addr": "10.0.0.1:7946", "tags": {"role": "web", "port": "80"}, "status": "alive"},
					{"name": "gone", "addr": "10.0.0.3:7946", "tags": {"svc:down": "80,drain"}, "status": "alive"},
					{"name": "web2", "addr": "10.0.0.2:7946", "tags": {"role": "web", "port": "80"}, "status": "alive"}]}`
			if err := os.WriteFile(filepath.Join(dir, "members.json"), []byte(members), 0o600); err != nil {
				t.Fatal(err)
			}
			serve, snippet := "", ""
			if tt.signed {
				base := strings.TrimSpace(runProgram(t, "gossip", "dns", "keygen", "-dir", dir).stdout)
				serve, snippet = "-dns-dnssec-key "+base, "-dnssec-key "+base
			}
			script := fmt.Sprintf(resolverScript, tt.kind, "sh -c '"+strings.ReplaceAll(tt.run, "'", `'\''`)+"'")
			text := inNamespaces(t, dir, script, "SERVE="+serve, "SNIPPET="+snippet)
			for _, want := range []string{
				"ok       resolver 127.0.0.1:53 leads to the agent", "ok       system   programs on this host find ns-web1.gossip",
				"A\n10.0.0.1\n", "0 25600 80 web1.node.gossip.", "10.0.0.2",
				fmt.Sprintf("big.service.gossip A: %d\n", tt.records), fmt.Sprintf("_big._tcp.service.gossip SRV: %d\n", tt.records),
			} {
				if !strings.Contains(text, want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
			// These are the results with +dnssec: an answer, a missing type, a missing name, and a service that is down.
			for _, question := range []string{"web.service.gossip A", "web1.node.gossip AAAA", "nope.gossip A", "down.service.gossip A"} {
				_, answer, _ := strings.Cut(text, "? +dnssec "+question+"\n")
				flags, _, _ := strings.Cut(answer, "; QUERY:")
				if strings.Contains(flags, "SERVFAIL") || !strings.Contains(flags, "status: ") {
					t.Errorf("%s fails\n%s", question, text)
				}
				if got := strings.HasSuffix(flags, " ad") || strings.Contains(flags, " ad "); got != tt.validates {
					t.Errorf("%s: validated is %v, want %v\n%s", question, got, tt.validates, text)
				}
			}
		})
	}
}
