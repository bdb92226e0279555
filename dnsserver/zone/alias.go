package zone

// maxAliases is how many aliases inside the zone one query follows. They may form a loop.
const maxAliases = 8

// follow replaces aliases for names of this server by the addresses of the first name that has any.
// Forwarders such as dnsmasq do not follow a CNAME record themselves.
func (z *Zone) follow(r Result, t Type, aliases *int) Result {
	if r.Answer == nil || r.Answer.Type != TypeCNAME {
		return r
	}
	if aliases == nil {
		aliases = new(int)
	}
	result := Result{NoData, r.Zone, nil}
	for _, name := range r.Answer.Names {
		wire, err := ParseName(name)
		*aliases++
		if err != nil || *aliases > maxAliases {
			break
		}
		switch next := z.lookup(wire, t, aliases); next.Outcome {
		case Success:
			return Result{Success, r.Zone, next.Answer.through(r.Answer)}
		case Refused:
			return r // the client must ask another server
		case Unsure:
			result.Outcome = Unsure
		default:
		}
	}
	return result
}

// through returns the records as an answer in place of an alias: they are not valid for longer.
func (s *RRset) through(alias *RRset) *RRset {
	if s.TTL <= alias.TTL && (s.Stale || !alias.Stale) {
		return s
	}
	return &RRset{
		Type:    s.Type,
		TTL:     min(s.TTL, alias.TTL),
		Stale:   s.Stale || alias.Stale,
		Order:   s.Order,
		Answers: s.Answers,
		Addrs:   s.Addrs,
		Names:   s.Names,
		Weights: s.Weights,
		Members: s.Members,
	}
}
