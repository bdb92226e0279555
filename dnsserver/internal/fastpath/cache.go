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
	outcome    zone.Outcome
	size       uint8 // length of name
	name       [maxCachedName]byte
}

const (
	cacheEntries  = 4096 // a power of two
	maxCachedName = 80   // longest cached name in octets; makes an entry 96 octets
	maxCachedSet  = 4096 // largest cached record set in octets
	// minQueries is how many queries there are before the cache is allocated, so that rarely used
	// servers save the memory.
	minQueries = 1024
)

var seed = maphash.MakeSeed()

// typeMultiplier spreads the bits of the query type over the hash: 2^64 divided by the golden ratio.
const typeMultiplier = 0x9e3779b97f4a7c15

// EnableCache turns the cache on. It takes 400 KB for each view of the zone that has had
// minQueries. Use it for responders that live as long as the server.
func (r *Responder) EnableCache() {
	r.cache.enabled = true
	r.ownHostCache.enabled = true
}

// lookup returns the record set for a question; nil if there are no records. It reports false if
// the question needs the slow path.
func (r *Responder) lookup(name []byte, qtype uint16, z *zone.Zone) (set *wireSet, outcome zone.Outcome, ok bool) {
	cache := &r.cache
	if z.IsForOwnHost() {
		cache = &r.ownHostCache
	}
	if cache.entries == nil || len(name) > maxCachedName {
		// The cache cannot be used for this query. Allocate it when there have been enough queries.
		cache.queries++
		if cache.queries >= minQueries && cache.enabled && cache.entries == nil {
			cache.entries = make([]cacheEntry, cacheEntries)
		}
		return lookupUncached(name, qtype, z)
	}

	// A new version of the zone makes all entries invalid.
	if cache.zone != z {
		cache.zone = z
		cache.generation++
		if cache.generation == 0 { // the counter has wrapped around
			clear(cache.entries)
			cache.generation = 1
		}
	}

	// Each question has one slot, which it shares with other questions.
	var lowered [maxCachedName + 7]byte
	lower(&lowered, name)
	key := lowered[:len(name)]
	hash := maphash.Bytes(seed, key) ^ (uint64(qtype) * typeMultiplier)
	entry := &cache.entries[hash%cacheEntries]
	mayMatch := entry.generation == cache.generation && entry.qtype == qtype && int(entry.size) == len(name)
	if mayMatch && string(entry.name[:len(name)]) == string(key) {
		return entry.set, entry.outcome, true
	}

	// The cache lacks the question. Store the result, unless the name is missing or the set is large.
	set, outcome, ok = lookupUncached(name, qtype, z)
	if !ok || outcome == zone.NXDomain {
		return set, outcome, ok
	}
	if set == nil || len(set.rrs)+len(set.additional) <= maxCachedSet {
		entry.set = set
		entry.generation = cache.generation
		entry.qtype = qtype
		entry.outcome = outcome
		entry.size = uint8(len(name))
		copy(entry.name[:], key)
	}
	return set, outcome, ok
}

// lookupUncached is lookup without the cache.
func lookupUncached(name []byte, qtype uint16, z *zone.Zone) (set *wireSet, outcome zone.Outcome, ok bool) {
	found := z.Query(name, zone.Type(qtype))
	switch found.Outcome {
	case zone.Success:
		if zone.Type(qtype) == zone.TypeSOA { // its wire format is the one for negative answers: see packSOA
			return nil, found.Outcome, false
		}
		set, _ = found.Answer.WireFormat(packSet).(*wireSet)
		return set, found.Outcome, set != nil
	case zone.NoData, zone.Down, zone.NXDomain:
		// The SOA record of a reverse zone refers to hosts of another zone.
		return nil, found.Outcome, found.Zone == z
	default:
		return nil, found.Outcome, false
	}
}

// lower converts a name in wire format to lower case, eight octets at a time. The length octets of
// its labels stay intact, because they are at most 63, which is below 'A'.
func lower(to *[maxCachedName + 7]byte, name []byte) {
	const ones = 0x0101010101010101
	i := 0
	for ; i+8 <= len(name); i += 8 {
		x := binary.LittleEndian.Uint64(name[i:])
		low := x & (0x7f * ones)
		// These sums set the top bit of each octet that is at least 'A', or greater than 'Z'.
		fromA := low + (0x80-'A')*ones
		pastZ := low + (0x7f-'Z')*ones
		isUpper := fromA &^ pastZ &^ x & (0x80 * ones) // octets from 0x80 on are not letters
		x |= isUpper >> 2                              // 0x20 makes a letter lower case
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
