package problems

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// With the level read, each user of the host would still read all values.
func TestRemedyForOpenMembersHidesValues(t *testing.T) {
	t.Parallel()
	var l List
	l.addOpenMembers([]api.KVMember{{Name: "n2", Access: api.AccessOpen}}, "n1")
	if len(l) != 1 || !strings.Contains(l[0].Remedy, `default_level = "discover"`) {
		t.Errorf("got %+v", l)
	}
}
