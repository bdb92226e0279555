// Package masterfile writes a zone as a zone file (master file, RFC 1035 section 5).
package masterfile

import (
	"bufio"
	"fmt"
	"io"

	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Write writes the SOA record and then all others by name and type. Names are absolute, so that the
// file can be included anywhere. It omits names that are computed for each query: services with
// several tags, and the server's status.
func Write(w io.Writer, z *zone.Zone) error {
	out := bufio.NewWriter(w)
	_, _ = fmt.Fprintf(out, "; zone %s, serial %d\n", z.Origin(), z.Serial())
	for owner, set := range z.RRsets() {
		for _, rr := range record.Of(owner, set) {
			_, _ = fmt.Fprintln(out, rr)
		}
	}
	return out.Flush()
}
