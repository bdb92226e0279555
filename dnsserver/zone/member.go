package zone

import (
	"net/netip"
	"slices"
)

// Member is one member of the cluster.
type Member struct {
	Name  string
	Addrs []netip.Addr
	// HostName is the address of a member without Addrs. Its own name is then an alias (CNAME) of that.
	HostName string
	Tags     map[string]string
	Services []Service
	// Nameserver adds the member to the NS set, as it serves this zone too.
	Nameserver bool
	// Live members are in the answers for services and tags. A member that is about to leave is not
	// live: it keeps its own name, and the names of its services still exist.
	Live bool
	// Down members are in no answer. Their own name and the names of their services and tags still
	// exist, without records.
	Down bool
	// Flapping sets Service.Flapping for all services of the member.
	Flapping bool
	// Near members are in the availability zone of the serving host. See Service.NearMinimum.
	Near bool
	// Stale members are shown with their last known data. Answers with them are marked as stale,
	// with a TTL of at most MaxStaleTTL.
	Stale bool
}

// Service is an instance of a service on one member.
type Service struct {
	Name string
	// Address is the IP address or host name of the instance; "" means the addresses of the member.
	Address string
	Port    uint16 // 0: addresses only, no SRV record
	// Weight is the weight among instances of the same priority; 0 means 1.
	Weight   uint16
	Priority uint16 // address records have only the lowest that can serve
	// NearMinimum is how many steady instances the Near members need, so that Zone.ForOwnHost answers
	// with only their active ones. The highest value among these counts, and a 0 prevents it.
	NearMinimum uint16
	Tags        []string // each is a name below that of the service, for at most 64 tags
	Critical    bool     // excluded from answers, except with KeepCritical
	Drain       bool     // excluded from answers
	// KeepCritical puts a critical instance into the answers that would otherwise be empty.
	KeepCritical bool
	// Late instances with KeepCritical also join the usable ones of their priority if they are at least as many,
	// and one of those is Busy.
	Late, Busy bool
	// Flapping instances are excluded from answers if at least half of the usable instances of their
	// priority are steady.
	Flapping bool
	// Share replaces Weight unless it is 0. It allows weights above 65535.
	Share uint32
	// Resolved has the IP addresses of a host name in Address, for the address records of the service.
	Resolved []netip.Addr
}

func (s *Service) equal(o *Service) bool {
	if s.Name != o.Name || s.Address != o.Address || s.Port != o.Port {
		return false
	}
	if s.Weight != o.Weight || s.Share != o.Share || s.Priority != o.Priority || s.NearMinimum != o.NearMinimum {
		return false
	}
	if s.Critical != o.Critical || s.KeepCritical != o.KeepCritical || s.Late != o.Late {
		return false
	}
	if s.Drain != o.Drain || s.Flapping != o.Flapping || s.Busy != o.Busy {
		return false
	}
	return slices.Equal(s.Tags, o.Tags) && slices.Equal(s.Resolved, o.Resolved)
}

// Change replaces the member Name by Member, or removes it if Member is nil.
type Change struct {
	Name   string
	Member *Member
}
