package dnssec

import (
	"testing"
)

func TestDeprecatedDenial(t *testing.T) {
	t.Parallel()
	rr, err := Deny("a.gossip.", Nonexistent(), 5)
	if want := "a.gossip.\t5\tIN\tNSEC\t\\000.a.gossip. RRSIG NSEC NXNAME"; err != nil || rr.String() != want {
		t.Errorf("got %v, %v; want %s", rr, err, want)
	}
}
