package dnsbridge

import (
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/dnsserver"
)

// latencyText returns the deprecated statistic "latency": the upper limit and the count of each
// bucket that is not empty.
func latencyText(l *dnsserver.Latency) string {
	var parts []string
	for i, n := range l {
		switch {
		case n == 0:
			// Empty buckets are left out.
		case i == len(l)-1:
			parts = append(parts, fmt.Sprintf("more:%d", n))
		default:
			parts = append(parts, fmt.Sprintf("%v:%d", time.Microsecond<<i, n))
		}
	}
	return strings.Join(parts, " ")
}
