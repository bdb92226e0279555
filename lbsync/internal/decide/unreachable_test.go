package decide_test

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/probe"
)

func TestWhenAHeldServerIsUnreachable(t *testing.T) {
	t.Parallel()
	results := map[rune]error{'.': nil, 'r': errno.ConnRefused, 's': os.ErrDeadlineExceeded, 'm': errno.Shortages[0]}
	for name, tt := range map[string]struct {
		dials          string // accepted, refused, silent, or out of memory
		isolated, want bool
	}{
		"it accepts for an hour":         {strings.Repeat(".", 1800), false, false},
		"single packets are lost":        {"ss.ss.ss", false, false},
		"it refuses":                     {strings.Repeat("r", 1800), false, false},
		"it is silent":                   {"..sss", false, true},
		"its program restarts":           {".rrrrr.", false, false},
		"a refusal ends the silence":     {"ssrss", false, false},
		"it refuses, and then is silent": {"rrrsss", false, true},
		"a stranger refuses":             {"sssr", false, true},
		"this process lacks resources":   {"mmmm", false, false},
		"isolated, and it refuses":       {"rrr", true, false},
		"a short partition":              {strings.Repeat("s", 17), true, false},
		"a long partition":               {strings.Repeat("s", 18), true, true},
		"another host takes its address": {"sss" + strings.Repeat(".", 15), true, true},
	} {
		var attempts []error
		for _, result := range tt.dials {
			attempts = append(attempts, results[result])
		}
		if got := decide.IsUnreachable(attempts, tt.isolated); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// silentPorts returns a View.Port in which these addresses have not answered for some attempts.
func silentPorts(list ...netip.AddrPort) func(netip.AddrPort) probe.Result {
	return func(addr netip.AddrPort) probe.Result {
		if !slices.Contains(list, addr) {
			return probe.Result{}
		}
		return probe.Result{Ended: start, Err: os.ErrDeadlineExceeded, Failures: 3}
	}
}

func behindNginx(s *config.Service) { s.HTTPUpstream = true }

// Other tests of the port may have failed just before the hold, as during a partition that has ended.
func TestEarlierFailuresDoNotShortenAHold(t *testing.T) {
	t.Parallel()
	silent := func(v *decide.View) { v.Port = silentPorts(portOf("a")) }
	scenario{with: []setting{behindNginx}, before: "a", moments: []moment{
		{members: "a=failed", edit: silent, want: "a", held: "a:min_servers"},
		{at: 3 * sec, members: "a=failed", edit: silent, want: "a", held: "a:min_servers"},
		{at: 4 * sec, members: "a=failed", edit: silent, want: ""},
	}}.run(t)
}
