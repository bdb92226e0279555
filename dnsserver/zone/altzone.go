package zone

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Alternative zones show the same members with the names and answers of Consul's DNS:
//
//	NODE.node                     A, AAAA, TXT    NODE may contain dots
//	SERVICE.service               A, AAAA, SRV
//	TAG.SERVICE.service           A, AAAA, SRV    TAG may contain dots
//	_SERVICE._TAG.service         SRV             _tcp: all tags; "service" may be missing
//	_active._SERVICE._TAG.service SRV             the same without unused backups
//	ADDRESS.addr                  A, AAAA         targets of SRV records
//
// Config.Datacenter or another site may follow: web.service.dc1 or web.service.dc1.dc. If no instance of a
// service can be in an answer, the answer is NXDOMAIN. The zones are not transferred, signed or
// stored: a query is translated to the name in the main zone.

// newAltZones returns the empty alternative zones with these origins. No zone may be inside another
// one.
func newAltZones(main *Zone, origins []string) ([]*Zone, error) {
	var zones []*Zone
	for _, name := range origins {
		o, err := newOrigin(name)
		if err != nil {
			return nil, fmt.Errorf("alternative zone: %w", err)
		}
		if o.key == "" || len(o.key) > maxOrigin {
			return nil, fmt.Errorf("alternative zone %q: the name must have 1 to %d octets", name, maxOrigin)
		}
		for _, other := range slices.Concat([]*Zone{main}, main.reverse, zones) {
			if strings.HasPrefix(o.key, other.origin.key) || strings.HasPrefix(other.origin.key, o.key) {
				return nil, fmt.Errorf("alternative zone %q: it overlaps with the zone %s", name, other.origin.text)
			}
		}
		zones = append(zones, &Zone{cfg: main.cfg, origin: o})
	}
	return zones, nil
}

// withApex returns the alternative zones of a new generation.
func withApex(zones []*Zone, serial uint32, hosts []*Host, primary *Host) []*Zone {
	next := make([]*Zone, len(zones))
	for i, old := range zones {
		next[i] = &Zone{cfg: old.cfg, origin: old.origin, serial: serial, ns: old.ns}
		next[i].setApex(hosts, primary)
	}
	return next
}

// lookupAlt looks a name up in the alternative zones, which offer the same members under the names
// that Consul uses. It returns Refused if none of these zones contains the name.
func (z *Zone) lookupAlt(key []byte, t Type) Result {
	i := slices.IndexFunc(z.alt, func(a *Zone) bool { return a.origin.contains(key) })
	if i < 0 {
		return Result{Outcome: Refused}
	}
	alt := z.alt[i]
	rel := key[len(alt.origin.key):]
	if z.trust == NotReady {
		return Result{Unready, alt, nil}
	}

	// site is the zone of the datacenter that the name asks for, and n is what it has at that name.
	site, n, exists := z.altName(alt, rel, t)
	active := false
	if parent, ok := cutActive(rel); ok && !exists {
		if s, p, _ := z.altName(alt, parent, t); p.shape == shapeRFC2782 && p.Exists() {
			site, n, exists, active = s, p, true, true
		}
	}
	g, isGroup := n.source.(*group)
	set := n.answer(t)
	empty := n.hasNoMembers()
	switch {
	case site.trust == NotReady:
		// The members of that site are not known yet.
		return Result{Unsure, alt, nil}
	case set != nil && t == TypeSRV && isGroup:
		// The SRV records of a service need Consul's form.
		set = g.altSRV(set, z.origin, alt.origin)
		if active {
			set = bestPriority(set)
		}
		return Result{Success, alt, z.fromSite(site, set)}
	case set != nil:
		return Result{Success, alt, z.fromSite(site, set)}
	case site.trust == Doubtful && (empty || !exists):
		// The member list may be incomplete, so a negative answer may be wrong.
		return Result{Unsure, alt, nil}
	case !exists && z.inUnknownAltSite(rel):
		// The name may belong to a site that this server does not know.
		return Result{Unsure, alt, nil}
	case !exists, empty && isGroup:
		// As in Consul, a service without a usable instance does not exist.
		return Result{NXDomain, alt, nil}
	}
	return Result{site.withoutRecords(n, t), alt, nil}
}

// inUnknownAltSite reports whether a missing name of an alternative zone may belong to a site or a
// route that this server does not know. In a known site, only names below "query" can.
func (z *Zone) inUnknownAltSite(rel []byte) bool {
	rel = bytes.TrimPrefix(rel, []byte("dc\x00"))
	if _, rest, named := z.site(rel); named {
		label, _ := cutLabel(rest)
		return string(label) == queryLabel && z.inUnknownSite(rest)
	}
	return z.inUnknownSite(rel)
}

// altName returns the name for a key below the origin of an alternative zone, and the zone of its
// site. It also exists if there are names below it.
func (z *Zone) altName(in *Zone, rel []byte, t Type) (site *Zone, n Name, exists bool) {
	if len(rel) == 0 {
		n, _ = in.names.get(rel)
		return z, n, true
	}

	rel, hasDCLabel := bytes.CutPrefix(rel, []byte("dc\x00"))
	site, rel, hasSite := z.site(rel)
	switch {
	case len(rel) == 0:
		return z, Name{}, true // only "dc" or a site, which have names below them
	case hasDCLabel && !hasSite:
		return z, Name{}, false // "dc" without the name of a known site
	}
	site, rel = z.routeQuery(site, rel)
	n, exists = site.consulName(rel)
	if kind, _ := cutLabel(rel); string(kind) != tcpLabel { // _SERVICE._tcp has all instances, as in the main zone
		n = site.preferNear(n, t)
	}
	return site, n, exists
}

// consulName translates the key of a name in Consul's form, without its datacenter, and finds that
// name in the zone. A name also exists if there are names below it. A key has the labels in reverse
// order, each followed by a zero octet.
func (z *Zone) consulName(rel []byte) (n Name, exists bool) {
	labels := bytes.Split(rel[:len(rel)-1], []byte{0})

	// The name of a node or a tag may contain dots, and so span several labels. fixed is the number
	// of labels before it: two for "service" and the service's name, or one for "node".
	fixed := 2
	switch kind := string(labels[0]); {
	case kind == nodeLabel:
		fixed = 1
	case kind == serviceLabel, kind == addrLabel:
		// These begin with the same two labels as in the main zone.
	case strings.HasPrefix(kind, "_"):
		// _SERVICE._TAG, without "service".
		labels = slices.Insert(labels, 0, []byte(serviceLabel))
		rel = slices.Concat(serviceKey, rel)
	default:
		return Name{}, false
	}

	// The labels after the fixed ones are one node or tag with dots. It is stored as one label.
	key := append(bytes.Join(labels[:min(fixed, len(labels))], []byte{0}), 0)
	if len(labels) > fixed {
		rest := labels[fixed:]
		slices.Reverse(rest)
		key = append(key, bytes.Join(rest, []byte(escapedDot))...)
		key = append(key, 0)
	}
	n, _, exists = z.names.find(key)
	if n.Exists() {
		return n, true
	}

	// A node that is too long for one label is stored with its dots. And the end of a name with dots
	// exists without records: example.node exists if db1.example.node does.
	if string(labels[0]) == nodeLabel {
		if n, _, exists = z.names.find(rel); n.Exists() {
			return n, true
		}
	}
	n, typedExists := z.findConsulTyped(rel)
	return n, exists || typedExists
}

// altSRV has the SRV records of a service in an alternative zone.
type altSRV struct {
	origin *origin
	set    *RRset
}

// altSRV converts the SRV records of the main zone to Consul's form: the targets are names in the
// alternative zone, priorities start at 1 instead of 0, and the weights are divided by their greatest
// common divisor. The result is cached for the alternative zone that was asked for last.
func (g *group) altSRV(set *RRset, main, alt *origin) *RRset {
	if cached := g.alt.Load(); cached != nil && cached.origin == alt {
		return cached.set
	}

	var divisor uint16 // of all weights
	for _, rr := range set.SRV {
		divisor = gcd(divisor, rr.Weight)
	}

	next := &RRset{Type: TypeSRV, TTL: set.TTL, Stale: set.Stale, Order: set.Order, Answers: set.Answers}
	hosts := map[*Host]*Host{} // the target in the alternative zone for each one in the main zone
	for _, rr := range set.SRV {
		h := hosts[rr.Target]
		if h == nil {
			h = rr.Target
			// A name that would be too long stays in the main zone. The last dot counts as a length octet.
			if name, ok := strings.CutSuffix(h.Name, "."+main.text); ok && len(name)+1+len(alt.text) < maxName {
				h = &Host{Name: name + "." + alt.text, A: h.A, AAAA: h.AAAA}
			}
			hosts[rr.Target] = h
		}
		if rr.Priority < math.MaxUint16 {
			rr.Priority++
		}
		rr.Weight /= divisor
		rr.Target = h
		next.SRV = append(next.SRV, rr)
	}
	g.alt.Store(&altSRV{alt, next})
	return next
}

// gcd returns the greatest common divisor.
func gcd(a, b uint16) uint16 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
