package zone

// DNS-based service discovery (DNS-SD, RFC 6763). All services are listed under _tcp: services do
// not state their protocol and should be listed once.
const (
	tcpLabel = "_tcp"
	udpLabel = "_udp"
)

// instanceSets holds the records at NODE._SERVICE._tcp.
type instanceSets struct{ srv, txt *RRset }

func newInstanceSets(policy *policy, p *entry, tags *RRset) *instanceSets {
	txt := newSet(TypeTXT, policy)
	txt.markStale(p)
	// One record with a string for each tag. It has an empty string if there are no tags (RFC 6763
	// section 6.1). Tags that exceed one string are left out.
	var strings []string
	for _, record := range tags.TXT {
		if len(record) == 1 {
			strings = append(strings, record[0])
		}
	}
	if strings == nil {
		strings = []string{""}
	}
	txt.TXT = [][]string{strings}
	one := func(yield func(*entry) bool) { yield(p) }
	return &instanceSets{srv: srvSet(policy, upTo(rankKept), one), txt: txt}
}

func (b *instanceSets) set(t Type) *RRset {
	switch t {
	case TypeSRV:
		return b.srv
	case TypeTXT:
		return b.txt
	}
	return nil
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
