package zone

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"
)

// Config has the settings of a zone.
type Config struct {
	// Origin is the zone's name, such as "gossip."; the last dot is optional. At most 150 octets.
	Origin string
	// Self is the name of the member that serves this zone. It is the primary in the SOA record,
	// and the name server if no member has Nameserver set.
	Self string
	// NodeTTL is the TTL of names for one member, ServiceTTL of names for several (services and
	// tags), NegativeTTL of negative answers (RFC 2308). Whole seconds; 0 disables caching.
	NodeTTL, ServiceTTL, NegativeTTL time.Duration
	// Order is the order of records in answers. Answers is their maximum number; 0 means all.
	Order   Order
	Answers int
	// Services overrides settings for some services, by name.
	Services map[string]Policy
	// Reverse lists the networks whose addresses get PTR records. Each network makes one or several
	// zones, since reverse zones end at whole octets (IPv4) or nibbles (IPv6). Networks inside
	// others are ignored.
	Reverse []netip.Prefix
	// Alt lists further zones that show the members as Consul's DNS does.
	Alt []string
	// Datacenter is the label that may follow the names in these zones; "" means dc1.
	Datacenter string
	// Serial is the initial serial. The first Update increments it.
	Serial uint32
}

// Policy has the settings for answers about one service. The fields are described in Config.
type Policy struct {
	TTL     time.Duration
	Order   Order
	Answers int
}

// Order is the order of records in an answer.
type Order uint8

// The orders.
const (
	// OrderRandom shuffles each answer, so that clients that use the first record share the load. A
	// truncated answer is a uniform sample. SRV records are shuffled within their priority.
	OrderRandom Order = iota
	// OrderStable orders records by member name.
	OrderStable
	// OrderNearest puts the members with the lowest round-trip time to the server first. Members
	// with similar times are shuffled. SRV records are ordered within their priority.
	OrderNearest
)

// MaxStaleTTL is the maximum TTL of stale records in seconds. RFC 8767 section 4 recommends 30 s
// because resolvers retry unreachable servers; here the next query is cheap.
const MaxStaleTTL = 5

// settings are shared by all generations.
type settings struct {
	origin        *origin
	self          string
	datacenter    string
	fallbackNS    *Host // the primary if no member serves the zone
	nodeTTL       uint32
	negativeTTL   uint32
	nodePolicy    policy             // for names of addresses
	defaultPolicy policy             // for services and tags
	services      map[string]*policy // by label
}

// policy is a validated Policy.
type policy struct {
	ttl     uint32
	order   Order
	answers int
}

// policyFor returns the policy for a service.
func (s *settings) policyFor(label string) *policy {
	if p, ok := s.services[label]; ok {
		return p
	}
	return &s.defaultPolicy
}

const maxOrigin = 150 // octets; leaves room for two full labels and the fixed ones

// New validates the configuration, and returns a zone without members, together with its reverse
// and alternative zones.
func New(cfg Config) (*Zone, error) {
	wire, err := ParseName(cfg.Origin)
	if err != nil {
		return nil, fmt.Errorf("zone: %w", err)
	}
	if len(wire) == 1 {
		return nil, fmt.Errorf("zone %q: the root cannot be served; name a zone such as \"gossip.\"", cfg.Origin)
	}
	if len(wire) > maxOrigin {
		return nil, fmt.Errorf("zone %q: the name has %d octets; at most %d leave room for names below it",
			cfg.Origin, len(wire), maxOrigin)
	}

	s := &settings{
		self:       cfg.Self,
		datacenter: strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")),
		services:   map[string]*policy{},
	}
	if s.origin, err = newOrigin(cfg.Origin); err != nil {
		return nil, fmt.Errorf("zone: %w", err)
	}
	s.fallbackNS = &Host{Name: "ns." + s.origin.text, A: &RRset{Type: TypeA}, AAAA: &RRset{Type: TypeAAAA}}
	if err := s.setPolicies(&cfg); err != nil {
		return nil, fmt.Errorf("zone %q: %w", cfg.Origin, err)
	}

	z := &Zone{cfg: s, origin: s.origin, serial: cfg.Serial}
	if z.reverse, err = reverseZones(s, cfg.Reverse, cfg.Serial); err != nil {
		return nil, fmt.Errorf("zone %q: %w", cfg.Origin, err)
	}
	alt, err := newAltZones(z, cfg.Alt)
	if err != nil {
		return nil, err
	}

	// Add the names and records that exist without members.
	names := z.names.edit()
	for k, n := range fixedNames(s) {
		names.set(k, n)
	}
	z.names, _ = names.done()
	z.setApex(z.nameServers(), z.primary())
	for _, r := range z.reverse {
		r.setApex(z.nameServers(), z.primary())
	}
	z.alt = withApex(alt, z.serial, z.nameServers(), z.primary())
	return z, nil
}

// setPolicies validates and stores the TTLs, the default policy, and the policies of services.
func (s *settings) setPolicies(cfg *Config) error {
	var err error
	if s.nodeTTL, err = seconds("node", cfg.NodeTTL); err != nil {
		return err
	}
	if s.negativeTTL, err = seconds("negative", cfg.NegativeTTL); err != nil {
		return err
	}

	s.defaultPolicy, err = newPolicy("service", Policy{TTL: cfg.ServiceTTL, Order: cfg.Order, Answers: cfg.Answers})
	if err != nil {
		return err
	}
	s.nodePolicy = policy{ttl: s.nodeTTL, order: OrderStable}

	for name, p := range cfg.Services {
		label, ok := groupLabel(name)
		if !ok {
			return fmt.Errorf("service %q has no DNS label: remove its settings or rename it", name)
		}
		validated, err := newPolicy(fmt.Sprintf("service %q:", name), p)
		if err != nil {
			return err
		}
		s.services[label] = &validated
	}
	return nil
}
func newPolicy(what string, p Policy) (policy, error) {
	ttl, err := seconds(what, p.TTL)
	switch {
	case err != nil:
		return policy{}, err
	case p.Answers < 0:
		return policy{}, fmt.Errorf("%s answers %d must not be negative", what, p.Answers)
	case p.Order > OrderNearest:
		return policy{}, fmt.Errorf("%s order %d is not known", what, p.Order)
	}
	return policy{ttl: ttl, order: p.Order, answers: p.Answers}, nil
}

func seconds(what string, ttl time.Duration) (uint32, error) {
	n := int64(ttl / time.Second)
	if ttl < 0 || n > math.MaxInt32 { // RFC 2181 section 8
		return 0, fmt.Errorf("%s ttl %v is not between 0 and %d seconds", what, ttl, math.MaxInt32)
	}
	return uint32(n), nil
}
