package sites

import (
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestAliasesWithSpecialNames(t *testing.T) {
	t.Parallel()
	const long = "web-02.abcdefghij0123456789klmnop.ax.internal.example.net"
	exported := targets{}
	exported.add(nodeTarget, "db.lan")
	exported.add(nodeTarget, long)
	exported.add(serviceTarget, "Runner_x64")

	for name, want := range map[string]bool{
		"db.lan.node":                    true,
		"db_x2elan.node":                 true,
		long + ".node":                   true,
		zone.MemberLabel(long) + ".node": true,
		"runner_x64.service":             true,
		"v1.runner_x5fx64.service":       true,
		"runner_x64.node":                false,
		"lan.node":                       false,
	} {
		if to, _ := newAliases("us", []string{"gossip."}).parse(name + ".us.gossip"); exported[to] != want {
			t.Errorf("%s leads to %+v, which is exported: %t", name, to, exported[to])
		}
	}
}
