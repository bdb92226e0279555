package fastpath

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/gossip/gossip/dnsserver/zone"
)

// answerCache caches the answers to recent questions until the zone changes. It saves most of the
// search in the zone, which is dominated by cache misses of the processor. Names that do not exist
// are not cached, so that a flood of random names does not evict others.
type answerCache struct {
	zone       *zone.Zone
	generation uint32       // of entries for this zone
	entries    []cacheEntry // nil before minQueries
	enabled    bool
	queries    int
}

// cacheEntry is one answer. Entries of an earlier generation are invalid.
type cacheEntry struct {
	set        *wireSet // nil: no records of this type
	generation uint32
	qtype      uint16
	size       uint8 // length of name
	name       [maxCachedName]byte
}

const (
	cacheEntries  = 4096 // a power of two
	maxCachedName = 81   // longest cached name in octets; makes an entry 96 octets
	maxCachedSet  = 4096 // largest cached record set in octets
	// minQueries is how many queries there are before the cache is allocated, so that rarely used
	// servers save the memory.
	minQueries = 1024
)

var seed = maphash.MakeSeed()

// EnableCache turns the cache on. It takes 400 KB after minQueries. Use it for responders that live
// as long as the server.
func (r *Responder) EnableCache() { r.cache.enabled = true }

// lookup returns the record set for a question; nil if there are no records. It reports false if
// the question needs the slow path.
func (r *Responder) lookup(name []byte, qtype uint16, z *zone.Zone) (set *wireSet, outcome zone.Outcome, ok bool) {
	m := &r.cache
	if m.entries == nil || len(name) > maxCachedName {
		m.queries++
		if m.queries >= minQueries && m.enabled && m.entries == nil {
			m.entries = make([]cacheEntry, cacheEntries)
		}
		return lookupUncached(name, qtype, z)
	}
	if m.zone != z {
		m.zone = z
		m.generation++
		if m.generation == 0 {
			clear(m.entries)
			m.generation = 1
		}
	}
	var lowered [maxCachedName + 7]byte
	lower(&lowered, name)
	s := &m.entries[(maphash.Bytes(seed, lowered[:len(name)])^uint64(qtype)*0x9e3779b97f4a7c15)%cacheEntries]
	if s.generation == m.generation && s.qtype == qtype && int(s.size) == len(name) && string(s.name[:len(name)]) == string(lowered[:len(name)]) {
		if s.set == nil {
			return nil, zone.NoData, true
		}
		return s.set, zone.Success, true
	}
	set, outcome, ok = lookupUncached(name, qtype, z)
	if ok && outcome != zone.NXDomain && (set == nil || len(set.rrs)+len(set.additional) <= maxCachedSet) {
		s.set = set
		s.generation = m.generation
		s.qtype = qtype
		s.size = uint8(len(name))
		copy(s.name[:], lowered[:len(name)])
	}
	return set, outcome, ok
}

// lookupUncached is lookup without the cache.
func lookupUncached(name []byte, qtype uint16, z *zone.Zone) (set *wireSet, outcome zone.Outcome, ok bool) {
	switch found := z.Lookup(name, zone.Type(qtype)); found.Outcome {
	case zone.Success:
		if zone.Type(qtype) == zone.TypeSOA { // its wire format is the one for negative answers: see packSOA
			return nil, found.Outcome, false
		}
		set, _ = found.Answer.WireFormat(packSet).(*wireSet)
		return set, found.Outcome, set != nil
	case zone.NoData, zone.NXDomain:
		// The SOA record of a reverse zone refers to hosts of another zone.
		return nil, found.Outcome, found.Zone == z
	default:
		return nil, found.Outcome, false
	}
}

// lower converts a name to lower case, eight octets at a time. Label lengths are smaller than any
// letter.
func lower(to *[maxCachedName + 7]byte, name []byte) {
	const ones = 0x0101010101010101
	i := 0
	for ; i+8 <= len(name); i += 8 {
		x := binary.LittleEndian.Uint64(name[i:])
		low := x & (0x7f * ones)
		// The top bit of each octet is the result.
		fromA := low + (0x80-'A')*ones
		pastZ := low + (0x7f-'Z')*ones
		x |= (fromA &^ pastZ &^ x & (0x80 * ones)) >> 2
		binary.LittleEndian.PutUint64(to[i:], x)
	}
	for ; i < len(name); i++ {
		c := name[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		to[i] = c
	}
}
