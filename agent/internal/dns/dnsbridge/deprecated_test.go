package dnsbridge

import (
	"testing"

	"github.com/gossip/gossip/dnsserver"
)

func TestLatencyText(t *testing.T) {
	t.Parallel()
	if got := latencyText(&dnsserver.Latency{0: 1, 10: 2, 20: 3}); got != "1µs:1 1.024ms:2 more:3" {
		t.Errorf("got %q", got)
	}
}
