package zone

// lookupMissing decides whether a name that is not stored gets NXDOMAIN. in is the main or reverse
// zone that contains the name, rel its key there. below says that there are names below it.
//
// The zones with the names of Consul have their own rule (altzone.go).
//
// The server converts the outcome to a response code (responder.go), for signed zones together with
// a proof (dnssec.go).
func (z *Zone) lookupMissing(in *Zone, rel []byte, below bool, t Type) Result {
	if below {
		return Result{NoData, in, nil} // an empty non-terminal (RFC 8020)
	}

	// Some names exist without being stored: the active instances of a service, a service with several
	// tags, and a tag with dots.
	if r, ok := z.lookupActive(in, rel, t); ok {
		return r
	}
	if base, rest := splitTags(rel); rest != nil {
		if outcome, set := in.lookupTags(base, rest, t); outcome != NXDomain {
			return Result{outcome, in, set}
		}
	}
	if n, exists := in.findDottedTag(rel); exists {
		return z.resultAt(in, n, t)
	}

	if z.trust == Doubtful {
		return Result{Unsure, in, nil} // the name may belong to a member that is not listed
	}
	if in == z && z.inUnknownSite(rel) {
		return Result{Unsure, in, nil} // it may belong to a site that this server does not know
	}
	return Result{NXDomain, in, nil}
}
