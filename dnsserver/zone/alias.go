package zone

import "strings"

// maxAliases is how many aliases inside the zone one query follows. They may form a loop.
const maxAliases = 8

// newAlias returns the CNAME record for the own name of a member. It is nil if the member has addresses,
// is down, or has no valid host name.
func newAlias(m *Member, ttl uint32) *RRset {
	if m.HostName == "" || len(m.Addrs) > 0 || m.Down {
		return nil
	}

	target := strings.ToLower(strings.TrimSuffix(m.HostName, ".")) + "."
	if _, err := ParseName(target); err != nil {
		return nil
	}
	return &RRset{Type: TypeCNAME, TTL: ttl, Stale: m.Stale, Names: []string{target}}
}

// follow resolves a result that consists of aliases (CNAME), because forwarders such as dnsmasq do
// not follow them. It returns the addresses of the first target in this server's zones that has
// any. If it meets a target outside these zones first, or r has no aliases, it returns r unchanged.
// aliases counts the aliases that the query has followed; nil means none yet.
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

		next := z.lookup(wire, t, aliases)
		switch next.Outcome {
		case Success:
			return Result{Success, r.Zone, next.Answer.viaAlias(r.Answer)}
		case Refused:
			return r // the client must ask another server
		case Unsure:
			result.Outcome = Unsure // unless a later target has addresses
		case Down, NXDomain:
			if result.Outcome != Unsure {
				result.Outcome = Down // the target can return at any time
			}
		default:
			// This target has no addresses, so try the next one.
		}
	}
	return result
}

// viaAlias returns the records as an answer in place of an alias. They get the shorter of both TTLs,
// and are stale if the alias is.
func (s *RRset) viaAlias(alias *RRset) *RRset {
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
