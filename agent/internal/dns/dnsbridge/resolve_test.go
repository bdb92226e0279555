package dnsbridge

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// cloudName is too long for a label, so its node has the label cloudLabel.
const (
	cloudName  = "web-02.abcdefghij0123456789klmnop.ax.internal.example.net"
	cloudLabel = "node-c6d34eaddde5e9f4605427cd"
)

func TestResolver(t *testing.T) {
	t.Parallel()
	store, cfg := view.NewStore("a"), config.Config{DNSZone: "gossip.invalid."}
	store.Publish([]*view.Member{
		member("Build_x64", "10.0.0.4", view.StatusAlive),
		member("Db.1", "10.0.0.2", view.StatusAlive),
		member("Web-02.abcdefghij0123456789klmnop.ax.internal.example.net", "10.0.0.3", view.StatusAlive),
		member("a", "10.0.0.1", view.StatusAlive),
	})
	for host, want := range map[string]string{
		"A.node.gossip.invalid.":        "[10.0.0.1] <nil>",
		"db_x2e1.node.gossip.invalid":   "[10.0.0.2] <nil>",
		"db.1.node.gossip.invalid":      "[10.0.0.2] <nil>",
		"b.node.gossip.invalid":         "[] lookup b.node.gossip.invalid: no such member",
		"web.service.gossip.invalid":    "[] <nil>",
		"build_x64.node.gossip.invalid": "[10.0.0.4] <nil>",

		cloudName + ".node.gossip.invalid":  "[10.0.0.3] <nil>",
		cloudLabel + ".node.gossip.invalid": "[10.0.0.3] <nil>",

		"db.invalid": "[] lookup db.invalid: no such host",
	} {
		if got := fmt.Sprint(Resolver(cfg, store)(t.Context(), host)); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
