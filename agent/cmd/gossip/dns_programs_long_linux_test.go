//go:build long

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// prometheusScript waits until Prometheus has 600 targets from SRV records, and as many from A records.
// Each lookup replaces the targets of the last one, so samples do not add up.
const prometheusScript = `
gossip dns serve -members-file members.json -dns-addr 127.0.0.1:53 >dns.log 2>&1 &
cat >prometheus.yml <<END
global: {scrape_interval: 1h}
scrape_configs:
  - job_name: srv
    dns_sd_configs: [{names: [_web._tcp.service.gossip.], refresh_interval: 1s}]
  - job_name: a
    dns_sd_configs: [{names: [web.service.gossip.], type: A, port: 80, refresh_interval: 1s}]
END
prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:9090 >prometheus.log 2>&1 &
targets() { curl -s --noproxy '*' http://127.0.0.1:9090/api/v1/targets | grep -o "\"scrapePool\":\"$1\"" | wc -l; }
tries=0
until [ "$(targets srv) $(targets a)" = "600 600" ]; do
	tries=$((tries + 1))
	if [ $tries -gt 120 ]; then echo "targets: $(targets srv) and $(targets a)"; cat dns.log prometheus.log; exit 1; fi
	sleep 0.5
done
`

func TestPrometheusFindsAllInstances(t *testing.T) {
	needNamespaces(t, "prometheus", "curl")
	dir := t.TempDir()
	writeMembers(t, filepath.Join(dir, "members.json"), 600, "")
	inNamespaces(t, dir, prometheusScript)
}

// dnsmasqScript asks for a service that is down, and for one that is down only for IPv6. It prints the
// second answers, which may come from the cache.
const dnsmasqScript = `
gossip dns serve -members-file members.json >dns.log 2>&1 &
gossip dns snippet -dns-addr 127.0.0.1:8600 -dns-zone gossip dnsmasq >snippet.conf
(` + runDnsmasq + ` $FLAGS) >resolver.log 2>&1 &
tries=0
until dig @127.0.0.1 +short +tries=1 +time=1 a.node.gossip | grep -qx 10.0.0.1; do
	tries=$((tries + 1))
	if [ $tries -gt 300 ]; then cat dns.log resolver.log; exit 1; fi
	sleep 0.1
done
for question in 'down.service.gossip A' 'half.service.gossip AAAA'; do
	dig @127.0.0.1 $question >/dev/null
	dig @127.0.0.1 $question
done
`

// c-ares needs the TXT record of an empty answer. The manual says when dnsmasq passes it on.
func TestDnsmasqPassesOnThatAServiceIsDown(t *testing.T) {
	needNamespaces(t, "dig", "dnsmasq")
	const members = `{"members": [
		{"name": "a", "addr": "10.0.0.1:7946", "tags": {"svc:down": "80,drain", "svc:half": "80"}, "status": "alive"},
		{"name": "b", "addr": "[fd00::2]:7946", "tags": {"svc:half": "80,drain"}, "status": "alive"}]}`
	for flags, want := range map[string]int{
		"":                                 2,
		"--min-cache-ttl=60":               0,
		"--min-cache-ttl=60 --no-negcache": 2,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "members.json"), []byte(members), 0o600); err != nil {
			t.Fatal(err)
		}
		out := inNamespaces(t, dir, dnsmasqScript, "FLAGS="+flags)
		if got := strings.Count(out, `"no available instance"`); got != want {
			t.Errorf("with %q, %d answers have the TXT record, want %d\n%s", flags, got, want, out)
		}
	}
}
