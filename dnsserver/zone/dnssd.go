package zone

import "sync/atomic"

// DNS-based service discovery (DNS-SD, RFC 6763). All services are listed under _tcp: services do
// not state their protocol and should be listed once.
const (
	tcpLabel = "_tcp"
	udpLabel = "_udp"
)

// instanceSets has the records at NODE._SERVICE._tcp. They are built at their first use.
type instanceSets struct {
	policy *policy
	entry  *entry
	tags   *RRset
	built  atomic.Pointer[[2]*RRset] // SRV and TXT; smaller than two lazySets
}

func (b *instanceSets) set(t Type) *RRset {
	if b.built.Load() == nil {
		srv := srvSet(b.policy, upTo(rankKept), func(yield func(*entry) bool) { yield(b.entry) })
		b.built.CompareAndSwap(nil, &[2]*RRset{srv, b.txtSet()})
	}
	switch t {
	case TypeSRV:
		return b.built.Load()[0]
	case TypeTXT:
		return b.built.Load()[1]
	}
	return nil
}

// txtSet returns one record with a string for each tag. It has an empty string if there are no tags
// (RFC 6763 section 6.1). Tags that exceed one string are left out.
func (b *instanceSets) txtSet() *RRset {
	txt := newSet(TypeTXT, b.policy)
	txt.markStale(b.entry)
	var strings []string
	for _, record := range b.tags.TXT {
		if len(record) == 1 {
			strings = append(strings, record[0])
		}
	}
	if strings == nil {
		strings = []string{""}
	}
	txt.TXT = [][]string{strings}
	return txt
}

// serviceList holds the records at _services._dns-sd._udp: the services that clients can connect
// to.
type serviceList struct {
	labels tree[bool]
	suffix string // "._tcp." and the origin
	ttl    uint32
	ptr    lazySet
}

func (c *serviceList) set(t Type) *RRset {
	if t != TypePTR {
		return nil
	}
	return c.ptr.get(func() *RRset {
		set := &RRset{Type: TypePTR, TTL: c.ttl, Order: OrderStable}
		for l := range c.labels.all() {
			set.Names = append(set.Names, "_"+l+c.suffix)
		}
		return set
	})
}

var serviceListKey = key("_services", "_dns-sd", udpLabel)

// browseDomains are the labels for domain enumeration, RFC 6763 section 11. They point to the zone
// itself.
var browseDomains = []string{"b", "db", "lb"}
