package dnssec

import (
	"github.com/miekg/dns"
)

// Deny is the earlier name of CompactNSEC.
//
// Deprecated: Use CompactNSEC.
func Deny(name string, types []uint16, ttl uint32) (*dns.NSEC, error) {
	return CompactNSEC(name, types, ttl)
}

// Nonexistent is the earlier name of NXNameTypes.
//
// Deprecated: Use NXNameTypes.
func Nonexistent() []uint16 { return NXNameTypes() }
