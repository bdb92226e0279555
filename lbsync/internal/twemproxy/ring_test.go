package twemproxy

import (
	"math"
	"testing"
)

// Hashes from 2^31 do not fit into an int of 32 bits. Run this test also with GOARCH=386.
func TestPlacerWithLargeHashes(t *testing.T) {
	t.Parallel()
	servers := []Server{{Name: "a", Weight: 1}, {Name: "b", Weight: 1}, {Name: "c", Weight: 1}}

	ketama := placer(Pool{Distribution: "ketama", Servers: servers})
	var previous uint32
	for _, p := range ring(servers) {
		if p.value < previous || ketama(p.value) != p.server {
			t.Errorf("ketama: point %v follows %d, and selects server %d", p, previous, ketama(p.value))
			break
		}
		previous = p.value
	}

	modula := placer(Pool{Distribution: "modula", Servers: servers})
	for hash, want := range map[uint32]int{1: 1, 1 << 31: 2, math.MaxUint32: 0} {
		if got := modula(hash); got != want {
			t.Errorf("modula: hash %d selects server %d, want %d", hash, got, want)
		}
	}
}
