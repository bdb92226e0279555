package zone

import "bytes"

// Outcome is the result of a lookup.
type Outcome uint8

// The outcomes.
const (
	Success  Outcome = iota // the name has records of that type
	NoData                  // the name exists without records of that type
	NXDomain                // the name does not exist
	Refused                 // the name is outside this zone, or invalid
	Unsure                  // not found, but the zone may be incomplete (Doubtful)
	Unready                 // the zone is not ready
	Dynamic                 // the server provides the records
	Down                    // NoData, because the members or instances get no traffic; only from Query
)

func (o Outcome) String() string {
	return [...]string{"success", "nodata", "nxdomain", "refused", "unsure", "unready", "dynamic", "down"}[o]
}

// Result is the result of one lookup.
type Result struct {
	Outcome Outcome
	// Zone is the zone that contains the name: this one or one of its reverse zones. It is nil if
	// Outcome is Refused.
	Zone *Zone
	// Answer is set only if Outcome is Success. The owner of its records is the name in the
	// question.
	Answer *RRset
}

// Lookup finds the records of one type at a name in uncompressed wire format (RFC 1035 section
// 3.1), in upper or lower case. It returns the same set until a member in it changes, and allocates
// only at the first use of a set. Only services with several tags, and aliases, are computed for
// each query.
func (z *Zone) Lookup(qname []byte, t Type) Result {
	r := z.Query(qname, t)
	if r.Outcome == Down {
		r.Outcome = NoData
	}
	return r
}

// Query is Lookup with the further outcome Down, for a server that answers an outage differently
// from a missing type.
//
// Down covers each empty answer of an outage: also that for a failed node, even in Consul's zone,
// and that for an alias whose target is down or missing.
func (z *Zone) Query(qname []byte, t Type) Result { return z.lookup(qname, t, nil) }

// lookup is Query with the number of aliases that the query has followed; nil means none.
func (z *Zone) lookup(qname []byte, t Type, aliases *int) Result {
	var buf [maxName]byte
	k, ok := parseKey(qname, &buf)
	if !ok {
		return Result{Outcome: Refused}
	}

	// Find the main or reverse zone that contains the name. Otherwise try the alternative zones.
	in := z.zoneFor(k)
	if in == nil {
		r := z.lookupAlt(bytes.Clone(k), t) // a copy, so that the buffer stays on the stack
		return z.follow(r, t, aliases)
	}

	// The names NAME.SITE and SERVICE.query in the main zone are computed, once the zone is ready.
	// All other names are stored, relative to the origin of their zone.
	rel := k[len(in.origin.key):]
	if in == z && z.knowsSites() && z.trust != NotReady {
		if r, ok := z.lookupSite(rel, t); ok {
			return z.follow(r, t, aliases)
		}
	}
	return z.follow(z.lookupStored(in, rel, t), t, aliases)
}

// lookupStored looks up a key in z or in one of its reverse zones. It does not follow aliases.
func (z *Zone) lookupStored(in *Zone, rel []byte, t Type) Result {
	n, ok, below := in.names.find(rel)
	switch {
	case n.Dynamic():
		return Result{Dynamic, in, nil}
	case z.trust == NotReady:
		return Result{Unready, in, nil}
	case !ok:
		return z.lookupMissing(in, rel, below, t)
	}
	return z.resultAt(in, n, t)
}

// resultAt returns the result for a name that exists.
func (z *Zone) resultAt(in *Zone, n Name, t Type) Result {
	if set := z.preferNear(n, t).answer(t); set != nil {
		return Result{Success, in, set}
	}
	return Result{z.withoutRecords(n, t), in, nil}
}

// withoutRecords returns the outcome for a name that has no records of the type in the question.
func (z *Zone) withoutRecords(n Name, t Type) Outcome {
	switch {
	case n.hasNoMembers() && z.trust == Doubtful:
		return Unsure // the member list may be incomplete
	case n.hasNoMembers():
		return Down
	case n.hasInstanceFor(t):
		// Not Unsure: after SERVFAIL for one address family, some clients also discard the other.
		return Down
	}
	return NoData
}
