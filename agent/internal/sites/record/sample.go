package record

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
)

// SampleSize is the maximum length of api.SiteIdentity.Sample.
const SampleSize = 16

// Sample returns the smallest hashes of the names and addresses of members. So agents that know almost
// the same members choose the same ones, in a cluster of any size.
func Sample(members []*view.Member) []uint32 {
	var hashes []uint32
	for _, m := range members {
		if m.Status != view.StatusLeft {
			sum := sha256.Sum256([]byte(m.AddrPort().String() + " " + m.Name))
			hashes = append(hashes, binary.BigEndian.Uint32(sum[:]))
		}
	}
	slices.Sort(hashes)
	return slices.Clone(hashes[:min(len(hashes), SampleSize)])
}

// KnowsMost reports whether the agent with a sample knows more than half of the members of an earlier
// one. An agent with a full sample may also know members with larger hashes, so these do not count.
func KnowsMost(sample, earlier []uint32) bool {
	known := 0
	unknown := 0
	for _, hash := range earlier {
		if slices.Contains(sample, hash) {
			known++
		} else if len(sample) < SampleSize || hash < slices.Max(sample) {
			unknown++
		}
	}
	return known > unknown
}

// SameSite reports whether two samples may be of one cluster. An empty one matches all.
func SameSite(a, b []uint32) bool {
	if len(a) == 0 || len(b) == 0 {
		return true
	}
	return slices.ContainsFunc(a, func(hash uint32) bool { return slices.Contains(b, hash) })
}

// Scope returns a short text that is equal for equal api.SiteIdentity.Services.
func Scope(services []string) string {
	sorted := slices.Sorted(slices.Values(services))
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", slices.Compact(sorted)))
	return fmt.Sprintf("%x", sum[:4])
}
