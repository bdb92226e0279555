package rollout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
)

func TestUndoSpace(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	members := map[string]*view.Member{
		"new":    {Status: view.StatusAlive, DelegateMax: view.GossipVersion},
		"old":    {Status: view.StatusAlive, DelegateMax: view.GossipVersion},
		"silent": {Status: view.StatusAlive, DelegateMax: view.GossipVersion},
		"failed": {Status: view.StatusFailed, DelegateMax: view.GossipVersion},
		"left":   {Status: view.StatusLeft, DelegateMax: view.GossipVersion},
		"saved":  {Status: view.StatusFailed},
		"serf":   {Status: view.StatusAlive},
	}
	answers := map[string]answer{"new": {Files: true, Undos: true}, "old": {Files: true}}
	for _, tt := range []struct {
		member           string
		used, need       int
		force            bool
		refusal, warning string
	}{
		{"new", 4 * mib, 5 * mib, false, "", ""},
		{"new", 25 * mib, 32 * mib, false, "", ""},
		{"new", 26 * mib, 32*mib + 1, true, "exceed 32 MiB", "26.0 of 32 MiB"},
		{"new", 33 * mib, 33 * mib, false, "", "33.0 of 32 MiB"},
		{"old", 3 * mib, 4 * mib, false, "", ""},
		{"old", 3.25 * mib, 4*mib + 1, true, "exceed 4 MiB; for 32 MiB, upgrade old", "of 4 MiB"},
		{"old", 9 * mib, 9 * mib, false, "or use -force", "deletes the oldest"},
		{"old", 9 * mib, 9 * mib, true, "", "upgrade old"},
		{"silent", 4 * mib, 5 * mib, false, "no answer from silent", ""},
		{"failed", 4 * mib, 5 * mib, false, "no answer from failed", ""},
		{"failed", 3 * mib, 4 * mib, false, "", ""},
		{"failed", 5 * mib, 6 * mib, false, "", ""},
		{"saved", 4 * mib, 5 * mib, false, "no answer from saved", ""},
		{"left", 4 * mib, 5 * mib, false, "", ""},
		{"serf", 4 * mib, 5 * mib, false, "", ""},
	} {
		members[tt.member].Name = tt.member
		s := newUndoSpace(tt.used, []*view.Member{members[tt.member]}, answers)
		var req Request
		req.Options.Force = tt.force
		if err := s.admit(tt.need, &req); (err == nil) != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
			t.Errorf("%+v: the refusal is %v", tt, err)
		}
		if named := req.overridden == "undo-space"; named != (tt.force && tt.refusal == "") {
			t.Errorf("%+v: the overridden guards are %q", tt, req.overridden)
		}
		if found := s.examine(); (found == nil) != (tt.warning == "") || !strings.Contains(fmt.Sprint(found), tt.warning) {
			t.Errorf("%+v: the warning is %v", tt, found)
		}
	}
}
