package dnsbridge

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
)

// TestStaleView: while a DNS server cannot reach its agent, all answers are stale.
func TestStaleView(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.check("fresh", "abcde", "e", "abcde")
	w.verdict.Confidence = view.Confidence{Stale: true}
	w.apply()
	w.check("stale", "abcde?", "e?", "a?b?c?d?e?")
	w.verdict.Confidence = view.Confidence{}
	w.set("b", view.StatusLeft)
	w.check("fresh again", "acde", "e", "axcde")
}
