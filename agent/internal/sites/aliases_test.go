package sites

import "testing"

func TestAliasOfNodeWithDots(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"db.lan.node.us.gossip", "db_x2elan.node.us.gossip"} {
		if got, _ := newAliases("us", []string{"gossip."}).parse(address); got != targetOf(true, "db.lan") {
			t.Errorf("%s leads to %+v", address, got)
		}
	}
}
