// Package zone builds DNS zones from the members of a cluster. It does no I/O: members go in, an
// immutable Zone comes out, and Lookup returns the records for a name and type.
//
// # Names
//
// Below the zone's origin (for example gossip.) members have these names:
//
//	NODE.node                      A, AAAA, TXT    one member; TXT has its tags, one key=value a record
//	SERVICE.service                A, AAAA, SRV    the live members that offer the service
//	_SERVICE._tcp.service          SRV             the same in the form of RFC 2782; _udp likewise
//	_active._SERVICE._tcp.service  SRV             the same without unused backups
//	TAG.SERVICE.service            A, AAAA, SRV    instances with the service tag TAG; also _SERVICE._TAG
//	VALUE.KEY.SERVICE.service      A, AAAA, SRV    those with the member tag KEY=VALUE; several pairs mean AND
//	VALUE.KEY.tag                  A, AAAA         the live members whose tag KEY is VALUE
//	ADDRESS.addr                   A, AAAA         an instance's own address, in hexadecimal
//	_services._dns-sd._udp         PTR             the services, for DNS-SD (RFC 6763)
//	_SERVICE._tcp                  PTR, SRV        the instances of a service; SRV as in RFC 2782
//	NODE._SERVICE._tcp             SRV, TXT        one instance
//	ns-NODE                        A, AAAA         the members that serve this zone
//	status                         TXT             provided by the server
//
// Nodes, services and tags appear with their Label, and also as they were typed: env=prod.api.v2.service
// is env_x3dprod.api_x2ev2.service, unless an escaped name has the same form.
//
// Reverse zones (Reverse) hold PTR records to NODE.node. WithSites adds the names of other sites.
//
// A name without records exists if there are names below it (an empty non-terminal, RFC 8020). The
// name of a service also exists if all its instances drain or no member is live.
//
// # Generations
//
// A Zone never changes. Update makes the next generation, which shares all unchanged data with the
// previous one. So the cost of Update and Diff depends on the changes, not on the size of the
// cluster. Names are stored in DNSSEC's canonical order (RFC 4034 section 6.1).
package zone

import (
	"slices"
	"sort"
	"strings"
)

// Zone is one generation of a zone. It is immutable and safe for concurrent use.
//
// New and Update return the main zone. It contains the reverse zones, which have serials of their
// own.
type Zone struct {
	cfg     *settings
	origin  *origin
	serial  uint32
	names   tree[Name] // by key relative to the origin; see groupLabel for keys that are too long
	soa, ns *RRset
	ptr     *group // in a reverse zone for a single address: its members
	trust   Trust

	// Only in the main zone:
	members        tree[*node]        // by member name
	typed          tree[claim]        // the names without escapes; see typed.go
	servers        tree[*Host]        // the name servers, by member name
	labelConflicts map[string][]*node // by label: other members whose names differ only in case
	problems       *problemCache      // nil without members
	reverse        []*Zone            // by key of the origin
	alt            []*Zone            // the zones with Consul's names
	sites          *Sites             // nil without WithSites
	nearGroups     int                // number of groups in which a near instance has a minimum
	forOwnHost     bool               // see ForOwnHost
}

// origin is the name of a zone.
type origin struct {
	key  string // its labels in reverse order, see the function key
	text string // in lower case, with the last dot
}

func newOrigin(text string) (*origin, error) {
	wire, err := ParseName(text)
	if err != nil {
		return nil, err
	}
	var buf [maxName]byte
	k, _ := parseKey(wire, &buf)
	return &origin{key: string(k), text: strings.ToLower(strings.TrimSuffix(text, ".")) + "."}, nil
}

// fits reports whether a key below the origin gives a name of valid length (RFC 1035 section
// 2.3.4).
func (o *origin) fits(key string) bool { return len(key)+len(o.key)+1 <= maxName }

// holds reports whether a key below the origin gives a valid name: it fits, and so does each label.
func (o *origin) holds(key string) bool {
	for label := range strings.SplitSeq(key, "\x00") {
		if len(label) > maxLabel {
			return false
		}
	}
	return o.fits(key)
}

// Origin returns the zone's name in lower case with the last dot.
func (z *Zone) Origin() string { return z.origin.text }

// Serial returns the serial of this generation.
func (z *Zone) Serial() uint32 { return z.serial }

// Members returns the number of members.
func (z *Zone) Members() int { return z.members.len() }

// SOA returns the SOA record set. Its TTL is that of negative answers.
func (z *Zone) SOA() *RRset { return z.soa }

// All returns this zone and its reverse zones, always in the same order. Lookup on this zone
// searches all of them.
func (z *Zone) All() []*Zone { return append([]*Zone{z}, z.reverse...) }

// Trust says whether the zone's member list can be relied on.
type Trust uint8

// The levels of trust.
const (
	Trusted  Trust = iota // the list is complete: unknown names do not exist
	Doubtful              // the list may be incomplete: unknown names may exist
	NotReady              // there is no list yet
)

// Trust returns whether the member list can be relied on.
func (z *Zone) Trust() Trust { return z.trust }

// WithTrust returns the same generation with another level of trust. With Doubtful, Lookup returns
// Unsure instead of NXDomain, and instead of NoData if all members of the name are down. With
// NotReady, it returns Unready for all names except dynamic ones.
func (z *Zone) WithTrust(t Trust) *Zone {
	if z.trust == t {
		return z
	}
	next := *z
	next.trust = t
	next.reverse = make([]*Zone, len(z.reverse))
	for i, r := range z.reverse {
		next.reverse[i] = r.WithTrust(t)
	}
	return &next
}

// zoneFor returns the zone that contains a name, this or a reverse zone; nil if there is none.
func (z *Zone) zoneFor(key []byte) *Zone {
	if z.origin.contains(key) {
		return z
	}
	// Reverse zones do not overlap, so only the last one at or before the name can contain it.
	i := sort.Search(len(z.reverse), func(i int) bool { return z.reverse[i].origin.key > string(key) }) - 1
	if i >= 0 && z.reverse[i].origin.contains(key) {
		return z.reverse[i]
	}
	return nil
}

// contains reports whether a name is at or below the origin.
func (o *origin) contains(key []byte) bool {
	return len(key) >= len(o.key) && string(key[:len(o.key)]) == o.key
}

// Advance returns a generation with the same records, in which the zone of this origin, main or
// reverse, has a serial after past (RFC 1982). It returns z itself if that is already the case.
func (z *Zone) Advance(origin string, past uint32) *Zone {
	if z.Origin() == origin {
		return z.advance(past, z.nameServers(), z.primary())
	}
	for i, r := range z.reverse {
		if r.Origin() != origin {
			continue
		}
		if later := r.advance(past, z.nameServers(), z.primary()); later != r {
			next := *z
			next.reverse = slices.Clone(z.reverse)
			next.reverse[i] = later
			return &next
		}
	}
	return z
}

func (z *Zone) advance(past uint32, hosts []*Host, primary *Host) *Zone {
	if Newer(z.serial, past) {
		return z
	}
	next := *z
	next.serial = nextSerial(past)
	next.setApex(hosts, primary)
	return &next
}

// Newer reports whether serial a is later than b (RFC 1982). Serials wrap around; if they differ by
// exactly half of the range, neither is newer.
func Newer(a, b uint32) bool {
	d := a - b
	return d != 0 && d < 1<<31
}

// nextSerial increments a serial (RFC 1982) and skips 0, which some secondaries treat as "no
// serial".
func nextSerial(s uint32) uint32 {
	s++
	if s == 0 {
		s = 1
	}
	return s
}
