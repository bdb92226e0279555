package zone

// lookupMissing decides whether a name that is not stored gets NXDOMAIN. in is the main or reverse
// zone that contains the name, rel its key there. below says that there are names below it.
//
// The zones with the names of Consul have their own rule (altzone.go).
//
// The server converts the outcome to a response code (responder.go), for signed zones together with
// a proof (dnssec.go).
func (z *Zone) lookupMissing(in *Zone, rel []byte, below bool, t Type) Result {
	// Some names exist without being stored: the active instances of a service, a service with several
	// tags, and typed names.
	if r, ok := z.lookupActive(in, rel, t); ok {
		return r
	}
	n, exists := in.findUnstored(rel)
	if n.Exists() {
		return z.resultAt(in, n, t)
	}
	if below || exists {
		return Result{NoData, in, nil} // an empty non-terminal (RFC 8020)
	}

	if z.trust == Doubtful {
		return Result{Unsure, in, nil} // the name may belong to a member that is not listed
	}
	if in == z && z.inUnknownSite(rel) {
		return Result{Unsure, in, nil} // it may belong to a site that this server does not know
	}
	return Result{NXDomain, in, nil}
}

// findUnstored returns a service with several tags, or a typed name. A name also exists if there are
// names below it.
func (z *Zone) findUnstored(rel []byte) (_ Name, exists bool) {
	n, aboveTags := z.findTags(rel)
	if n.Exists() {
		return n, true
	}
	c, aboveTyped := z.findTyped(rel)
	if c.name.Exists() {
		return c.name, true
	}
	n, exists = z.findTypedTags(rel)
	return n, exists || aboveTags || aboveTyped
}
