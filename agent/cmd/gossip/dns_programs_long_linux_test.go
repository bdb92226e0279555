//go:build long

package main

import (
	"path/filepath"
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
