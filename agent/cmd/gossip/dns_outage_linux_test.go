//go:build long

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/dns/dnssnippet"
)

var outage = flag.Duration("outage", time.Second, "how long the agent is down in TestResolversAfterOutage")

// outageScript runs in its own namespaces. A client asks the resolver all the time. The agent
// returns with another address, so that no cache can have the answer. The script prints the
// milliseconds from the agent's first answer to the client's.
const outageScript = `
set -e
ip link set lo up
for host in 1 2 53; do ip addr add 10.0.0.$host/32 dev lo; done
await() { until "$@" >/dev/null 2>&1; do sleep 0.1; done; }
direct() { dig @$AGENT -p 8600 +short +tries=1 +time=1 web.service.gossip | grep -x "$1"; }
start() {
	gossip agent -node=web1 -bind=$1 -dns-addr=$AGENT:8600 -http-addr= -data-dir= -tag=svc:web=80 >>agent.log 2>&1 &
	agent=$!
	await direct $1
}
start 10.0.0.1
gossip dns snippet $KIND >snippet.conf
sh -ec "$RUN" >resolver.log 2>&1 &
while :; do $ASK || echo failed; sleep 0.3; done >answers.log 2>&1 &
await grep -x 10.0.0.1 answers.log
kill -9 $agent
wait $agent 2>/dev/null || true
$ASK >>down.log 2>&1 &
sleep $OUTAGE
start 10.0.0.2
back=$(date +%s%3N)
await grep -x 10.0.0.2 answers.log
echo $(($(date +%s%3N) - back))ms
`

const (
	runCoreDNS = `sed 's/^    errors/&\n    bind 127.0.0.1/' snippet.conf >Corefile; exec coredns -conf Corefile`
	// The instance reports the address at which HAProxy has reached it.
	runHAProxy = `cat - snippet.conf >haproxy.cfg <<END
defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend instance
  bind :80
  http-request return content-type text/plain lf-string "%[dst]\n"
frontend clients
  bind 127.0.0.1:8080
  default_backend web
END
exec haproxy -db -f haproxy.cfg`
	// The host requires TLS for its other name servers, which the agent's link must not inherit.
	runResolved = resolvedHost + `
printf '[Resolve]\nDNSOverTLS=yes\n' >/run/systemd/resolved.conf.d/tls.conf
export LD_LIBRARY_PATH=$LIBRARIES
systemd-resolved &
until resolvectl status >/dev/null 2>&1; do sleep 0.1; done` + resolvedUnit
	runResolvedGlobal = resolvedHost + `
ip link add eth0 type $kind
ip addr add 10.5.0.2/24 dev eth0
ip link set eth0 up
cp snippet.conf /run/systemd/resolved.conf.d/gossip.conf
LD_LIBRARY_PATH=$LIBRARIES exec systemd-resolved`
)

// TestResolversAfterOutage: with each snippet, clients get answers within 10 s after the agent's
// return. For the long outage, run it with -outage=5m.
func TestResolversAfterOutage(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("resolvers of a host are tested in namespaces, which only root can make")
	}
	libraries := findResolved(t)
	findProgram(t, "curl", "dnsmasq", "named", "pdns_recursor", "haproxy")
	if cache, err := os.UserCacheDir(); err == nil {
		t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(cache, "gossip", "coredns", "bin"))
	}
	if out, err := exec.Command("unshare", "-n", "-m", "-p", "-f", "true").CombinedOutput(); err != nil {
		t.Skipf("this system makes no namespaces: %v: %s", err, out)
	}
	const dig, local = "dig +short +tries=1 +time=1 web.service.gossip @", "127.0.0.1"
	tested := map[string]bool{}
	var running sync.WaitGroup // t.Parallel would run only as many as there are processors
	for _, tt := range []struct{ kind, agent, run, ask string }{
		{"bind", local, runNamed, dig + local},
		{"coredns", local, runCoreDNS, dig + local},
		{"dnsmasq", local, runDnsmasq, dig + local},
		{"haproxy", local, runHAProxy, "curl -sf -m 1 --noproxy 127.0.0.1 http://127.0.0.1:8080/"},
		{"pdns-recursor", local, runPDNS, dig + local},
		{"systemd-resolved", local, runResolved, dig + "127.0.0.53"},
		{"systemd-resolved", "10.0.0.53", runResolvedGlobal, dig + "127.0.0.53"},
		{"unbound", local, runUnbound, dig + local},
	} {
		tested[tt.kind] = true
		running.Go(func() {
			t.Run(tt.kind+" to "+tt.agent, func(t *testing.T) {
				if _, err := exec.LookPath("coredns"); err != nil && tt.kind == "coredns" {
					t.Skip("coredns is not installed; 'make deps' needs micromamba for it")
				}
				dir := t.TempDir()
				if err := os.WriteFile(filepath.Join(dir, "bus.conf"), []byte(resolvedBus), 0o600); err != nil {
					t.Fatal(err)
				}
				cmd := exec.Command("unshare", "-n", "-m", "-p", "-f", "--mount-proc", "--kill-child",
					"timeout", fmt.Sprint((*outage + 90*time.Second).Seconds()), "sh", "-c", outageScript)
				cmd.Dir, cmd.Env = dir, append(os.Environ(), "KIND="+tt.kind, "AGENT="+tt.agent, "RUN="+tt.run, "ASK="+tt.ask,
					"LIBRARIES="+libraries, fmt.Sprint("OUTAGE=", outage.Seconds()))
				out, err := cmd.CombinedOutput()
				took, unreadable := time.ParseDuration(strings.TrimSpace(string(out)))
				if err != nil || unreadable != nil || took > 10*time.Second {
					logs, _ := exec.Command("sh", "-c", `tail -n 15 "$0"/*.log`, dir).CombinedOutput()
					t.Fatalf("no answer within 10s after an outage of %v: %v\n%s\n%s", *outage, err, out, logs)
				}
				t.Logf("answers %v after an outage of %v", took, *outage)
			})
		})
	}
	running.Wait()
	for _, kind := range dnssnippet.Kinds() {
		if !tested[kind] {
			t.Errorf("the snippet for %s is not tested", kind)
		}
	}
}
