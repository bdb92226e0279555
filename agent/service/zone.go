package service

import (
	"fmt"
	"strconv"
)

// TagZone is the tag of a member that names its availability zone.
const TagZone = "zone"

// MetaPreferZone is the key of Instance.Meta with which a service asks that callers stay in their own
// zone. Its value is the number of steady instances that the zone needs for that.
const MetaPreferZone = "gossip-prefer-zone"

// ParseZoneMinimum reads a value of [MetaPreferZone].
func ParseZoneMinimum(text string) (uint16, error) {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a number of instances from 1 to 65535", text)
	}
	return uint16(n), nil
}

// ZoneMinimum returns the value of [MetaPreferZone]. It is 0 without the key, and for an invalid
// value, which version 0.10.0 accepts and publishes.
func (i Instance) ZoneMinimum() uint16 {
	text, ok := i.Meta[MetaPreferZone]
	if !ok {
		return 0
	}
	n, _ := ParseZoneMinimum(text)
	return n
}

// InZone reports whether the member is in a zone. No member is in the zone "".
func (n Node) InZone(zone string) bool { return zone != "" && n.Tags[TagZone] == zone }

// ZoneCount describes the active instances of a service in one zone.
type ZoneCount struct {
	// Steady instances are usable and do not flap. The others are only a last resort.
	Steady int `json:"steady"`
	// Needed is the highest [Instance.ZoneMinimum].
	Needed int `json:"needed"`
	// WithoutKey is the number of instances whose ZoneMinimum is 0.
	WithoutKey int `json:"without_key"`
}

// CountZone counts the active instances in a zone. decisions is the result of [Select], without the
// instances of other sites, whose zones may have the same names.
func CountZone(decisions []Decision, zone string) ZoneCount {
	var count ZoneCount
	for i := range decisions {
		d := &decisions[i]
		if d.Traffic != TrafficActive || !d.Node.InZone(zone) {
			continue
		}

		minimum := int(d.Instance.ZoneMinimum())
		count.Needed = max(count.Needed, minimum)
		if minimum == 0 {
			count.WithoutKey++
		}
		if d.State.Usable() && d.State != StateFlapping {
			count.Steady++
		}
	}
	return count
}

// Suffices reports whether the callers in the zone use only its active instances. Otherwise they use
// those of all zones. Each instance must have the key, or the first host to get it would receive the
// whole load of its zone.
//
// dnsserver/zone/near.go has the same rule for DNS.
func (c ZoneCount) Suffices() bool { return c.WithoutKey == 0 && c.Needed > 0 && c.Steady >= c.Needed }
