package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// Each branch gets a route, and its service is removed later, but its entry stays.
func TestRoutesThatCameAndWentLeaveRoom(t *testing.T) {
	for _, width := range []int{4, 60} { // too many, and too long for the announcement
		shop := member(api.StatusAlive, "shop route=/")
		entries := []api.Entry{entry("example.com", "shop")}
		table := fresh
		for batch := range 10 {
			members := []api.Member{shop}
			for n := batch * 500; n < (batch+1)*500; n++ {
				name := fmt.Sprintf("%0*d", width, n)
				members = append(members, member(api.StatusAlive, name+" route=/"+name))
				entries = append(entries, entry("example.com/"+name, name))
			}
			table, _ = table.Find(rules, members, entries)
		}

		// A new route, and the service to which a working route is about to move.
		long := strings.Repeat("x", 63)
		members := []api.Member{shop, member(api.StatusAlive, long+" route=/new", "shop-v2 route=/")}
		next, findings := table.Find(rules, members, entries)
		numbers := map[string]int{}
		for _, c := range next.Claims {
			numbers[c.Service] = c.Number
		}

		overLimit := slices.ContainsFunc(findings, func(f Finding) bool { return f.Kind == OverLimit })
		if overLimit || numbers[long] == 0 || numbers["shop-v2"] == 0 || numbers["shop"] != 1 {
			t.Errorf("width %d: the new claims have the backends %d and %d, and shop has %d",
				width, numbers[long], numbers["shop-v2"], numbers["shop"])
		}
		oldest, newest := fmt.Sprintf("%0*d", width, 0), fmt.Sprintf("%0*d", width, 4999)
		if numbers[oldest] != 0 || numbers[newest] == 0 || next.Owners["example.com/"+oldest] != oldest {
			t.Errorf("width %d: the oldest owner has the backend %d, and the newest %d", width, numbers[oldest], numbers[newest])
		}
		if len(next.Claims) > MaxClaims || len(next.Backends) > MaxClaims+2*Spare {
			t.Errorf("width %d: %d claims and %d backends", width, len(next.Claims), len(next.Backends))
		}
		if again, _ := next.Find(rules, members, entries); !again.Equal(next) {
			t.Errorf("width %d: the table keeps changing", width)
		}
	}
}
