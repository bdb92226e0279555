package dnssec

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// sortKey returns the labels of a name in the form and order in which DNSSEC compares them.
func sortKey(t *testing.T, name string) (labels []string) {
	t.Helper()
	wire := make([]byte, maxName)
	if _, err := dns.PackDomainName(name, wire, 0, nil, false); err != nil {
		t.Fatal(err)
	}
	for i, octet := range wire {
		if 'A' <= octet && octet <= 'Z' {
			wire[i] += 'a' - 'A'
		}
	}

	for ; wire[0] > 0; wire = wire[1+wire[0]:] {
		labels = append(labels, string(wire[1:1+wire[0]]))
	}
	slices.Reverse(labels)
	return labels
}

func TestCoveringNSECCoversOnlyItsName(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 62, 63} {
		var names []string
		for octet := range 256 {
			names = append(names, fmt.Sprintf(`%s\%03d.gossip.`, strings.Repeat("a", size-1), octet))
		}

		for octet, name := range names {
			nsec, err := CoveringNSEC(name, 0)
			wantRefusal := octet <= ' ' || (size == 63 && octet == 0xff)
			if (err != nil) != wantRefusal {
				t.Errorf("size %d, octet %d: error %v", size, octet, err)
			}
			if err != nil {
				continue
			}

			denied := sortKey(t, name)
			owner := sortKey(t, nsec.Hdr.Name)
			next := sortKey(t, nsec.NextDomain)
			for other, sibling := range names {
				labels := sortKey(t, sibling)
				covered := slices.Compare(owner, labels) < 0 && slices.Compare(labels, next) < 0
				if covered != slices.Equal(labels, denied) {
					t.Errorf("size %d, octet %d: covers octet %d: %v", size, octet, other, covered)
					break
				}
			}
		}
	}
}
