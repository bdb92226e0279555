package zone

import "iter"

// Name holds the records at one name of a zone. If two are equal (==), so are all their records,
// with the addresses of targets. The zero value means that the name does not exist.
type Name struct {
	shape  shape
	source rrsetSource
}

// rrsetSource stores or builds the record sets of a name.
type rrsetSource interface{ set(t Type) *RRset }

// shape determines the record types at a name.
type shape uint8

const (
	shapeEmpty    shape = 1 + iota // exists without records
	shapeDynamic                   // exists; the server provides the records
	shapeApex                      // the origin
	shapeNode                      // NODE.node
	shapeHost                      // ns-NODE
	shapeService                   // SERVICE.service, with or without tags
	shapeRFC2782                   // _SERVICE._tcp.service
	shapeTag                       // VALUE.KEY.tag
	shapeBrowse                    // _SERVICE._tcp
	shapeInstance                  // NODE._SERVICE._tcp
	shapePointers                  // an address, or a DNS-SD list
)

var shapeTypes = [...][]Type{ // ordered by type
	shapeApex:     {TypeNS, TypeSOA, TypePTR},
	shapeNode:     {TypeA, TypeTXT, TypeAAAA},
	shapeHost:     {TypeA, TypeAAAA},
	shapeService:  {TypeA, TypeAAAA, TypeSRV},
	shapeRFC2782:  {TypeSRV},
	shapeTag:      {TypeA, TypeAAAA},
	shapeBrowse:   {TypePTR, TypeSRV},
	shapeInstance: {TypeTXT, TypeSRV},
	shapePointers: {TypePTR},
}

// Set returns the records of a type, or nil if there are none.
func (n Name) Set(t Type) *RRset {
	for _, has := range shapeTypes[n.shape] {
		if has == t {
			if set := n.source.set(t); set.Len() > 0 {
				return set
			}
		}
	}
	return nil
}

// answer returns the records that answer a query for a type: those of the type, or else an alias.
func (n Name) answer(t Type) *RRset {
	if set := n.Set(t); set != nil {
		return set
	}

	if t != TypeA && t != TypeAAAA {
		return nil
	}

	// A node with a host name has an alias instead of addresses. So has a service whose instances have
	// only unresolved host names.
	if member, ok := n.source.(*node); ok {
		return member.alias
	}
	if g, ok := n.source.(*group); ok && n.shape == shapeService {
		if alias := g.cname.get(g.cnameSet); alias.Len() > 0 {
			return alias
		}
	}
	return nil
}

// Sets yields the record sets that have records, ordered by type.
func (n Name) Sets() iter.Seq[*RRset] {
	return func(yield func(*RRset) bool) {
		for _, t := range shapeTypes[n.shape] {
			if set := n.source.set(t); set.Len() > 0 && !yield(set) {
				return
			}
		}
	}
}

// Exists reports whether the name exists, with or without records.
func (n Name) Exists() bool { return n.shape != 0 }

// Dynamic reports whether the server provides the records.
func (n Name) Dynamic() bool { return n.shape == shapeDynamic }

// hasNoMembers reports whether the name is for members, but none of them is in answers.
func (n Name) hasNoMembers() bool {
	switch from := n.source.(type) {
	case *node:
		return from.down
	case *group:
		return from.ranks.empty()
	}
	return false
}

// set returns the records at NODE.node.
func (n *node) set(t Type) *RRset {
	if t == TypeTXT {
		return n.txt
	}
	return n.host.set(t)
}

func (h *Host) set(t Type) *RRset {
	switch t {
	case TypeA:
		return h.A
	case TypeAAAA:
		return h.AAAA
	}
	return nil
}

// singleSet is a source of one record set.
type singleSet struct{ rrset *RRset }

func (f *singleSet) set(Type) *RRset { return f.rrset }

// The fixed names below the origin.
const (
	nodeLabel    = "node"
	serviceLabel = "service"
	tagLabel     = "tag"
	statusLabel  = "status"
	nsPrefix     = "ns-"
)

// fixedNames returns the names that do not depend on members.
func fixedNames(cfg *settings) map[string]Name {
	names := map[string]Name{key(statusLabel): {shape: shapeDynamic}}
	parents := [][]string{
		{nodeLabel}, {serviceLabel}, {tagLabel}, {tcpLabel, serviceLabel}, {udpLabel, serviceLabel}, {tcpLabel},
	}
	for _, labels := range parents {
		names[key(labels...)] = Name{shape: shapeEmpty}
	}

	// For DNS-SD: the browse domains point to this zone, and the list of services starts empty.
	for _, l := range browseDomains {
		toOrigin := &RRset{
			Type:  TypePTR,
			TTL:   cfg.nodeTTL,
			Order: OrderStable,
			Names: []string{cfg.origin.text},
		}
		names[key(l, "_dns-sd", udpLabel)] = Name{shapePointers, &singleSet{toOrigin}}
	}
	names[serviceListKey] = Name{shapePointers, newServiceList(cfg)}
	return names
}

func newServiceList(cfg *settings) *serviceList {
	return &serviceList{suffix: "." + tcpLabel + "." + cfg.origin.text, ttl: cfg.defaultPolicy.ttl}
}
