package zone

import "slices"

// SOA timers for secondaries. NOTIFY keeps secondaries current; the timers are a fallback.
const (
	soaRefresh = 60
	soaRetry   = 10
	soaExpire  = 24 * 60 * 60
)

// maxNS limits the NS set, so that the apex stays a small answer.
const maxNS = 13

// apexSets holds the records at the origin.
type apexSets struct {
	soa, ns *RRset
	ptr     *group // may be nil
}

func (a *apexSets) set(t Type) *RRset {
	switch t {
	case TypeSOA:
		return a.soa
	case TypeNS:
		return a.ns
	case TypePTR:
		if a.ptr != nil {
			return a.ptr.set(t)
		}
	}
	return nil
}

// primary returns the host that the SOA record names.
func (z *Zone) primary() *Host {
	if self, ok := z.members.get([]byte(z.cfg.self)); ok && self.nsHost != nil {
		return self.nsHost
	}
	return z.cfg.fallbackNS
}

// nameServers returns the name servers of the NS set.
func (z *Zone) nameServers() []*Host {
	var hosts []*Host
	for _, h := range z.servers.all() {
		hosts = append(hosts, h)
		if len(hosts) == maxNS {
			break
		}
	}
	if len(hosts) == 0 {
		hosts = []*Host{z.primary()} // a zone has at least one (RFC 1035 section 5.2)
	}
	return hosts
}

// setApex builds the record sets at the origin for a new generation.
func (z *Zone) setApex(hosts []*Host, primary *Host) {
	if z.ns == nil || !slices.Equal(z.ns.NS, hosts) {
		z.ns = &RRset{Type: TypeNS, TTL: z.cfg.nodeTTL, NS: hosts}
	}
	z.soa = &RRset{
		Type: TypeSOA,
		TTL:  z.cfg.negativeTTL,
		SOA: &SOA{
			Primary: primary.Name,
			Mailbox: "hostmaster." + z.cfg.origin.text,
			Serial:  z.serial,
			Refresh: soaRefresh,
			Retry:   soaRetry,
			Expire:  soaExpire,
			Minimum: z.cfg.negativeTTL,
		},
	}

	apex := Name{shape: shapeApex, source: &apexSets{soa: z.soa, ns: z.ns, ptr: z.ptr}}
	z.names, _ = z.names.with([]item[Name]{{key: "", value: apex}})
}
