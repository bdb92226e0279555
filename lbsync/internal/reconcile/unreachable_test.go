package reconcile

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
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
		var h heldDials
		at := time.Unix(1, 0)
		for _, result := range tt.dials {
			at = at.Add(heldDialInterval)
			h = h.after(at, results[result])
		}
		if got := h.unreachable(at, tt.isolated); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
