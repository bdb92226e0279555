package config

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DNS has the settings of the DNS server: further zones, limits, security and identity.
type DNS struct {
	AltZones                 []string
	TLSAddr, TLSCert, TLSKey string
	UDPSize                  int
	MaxConnections           int
	MaxConnectionsPerClient  int
	IdleTimeout              time.Duration
	Cookies, CookieFile      string // Cookies is on, off or require
	RateLimit, RateSlip      int
	RateExempt               string   // see ParseNetworks
	NSID, Version            string   // RealValue means the node name, and the real version
	SigningKeys              []string // files, with or without the suffix .key or .private
	NXDomain                 bool
	Recursors                []string // IP[:PORT]
	RecursorClients          string   // see ParseNetworks
}

// RealValue is the value of NSID that means the node name, and of Version that means the real
// version.
const RealValue = "on"

// privateNetworks means all private networks. They have no rate limit by default, because replies
// to them cannot flood a victim on the internet.
const privateNetworks = "private"

func privatePrefixes() []netip.Prefix {
	var list []netip.Prefix
	for _, text := range []string{"127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "169.254.0.0/16",
		"100.64.0.0/10", "::1/128", "fc00::/7", "fe80::/10"} {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

// ParseNetworks reads a comma-separated list of networks: ADDR/BITS, ADDR, or "private".
func ParseNetworks(text string) ([]netip.Prefix, error) {
	var list []netip.Prefix
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		if item == privateNetworks {
			list = append(list, privatePrefixes()...)
			continue
		}

		if addr, err := netip.ParseAddr(item); err == nil && addr.Zone() == "" {
			addr = addr.Unmap()
			list = append(list, netip.PrefixFrom(addr, addr.BitLen()))
			continue
		}

		p, err := netip.ParsePrefix(item)
		if err != nil {
			return nil, fmt.Errorf("%q is not a network such as 10.0.0.0/8, nor an address, nor %q", item, privateNetworks)
		}
		list = append(list, p.Masked())
	}
	return list, nil
}

// checkNetworks checks a value for ParseNetworks.
func checkNetworks(text any) error {
	_, err := ParseNetworks(text.(string))
	return err
}

func checkUDPSize(size any) error {
	if n := size.(int); n != 0 && n < minUDPSize {
		return fmt.Errorf("%d must be 0 or at least %d", n, minUDPSize)
	}
	return nil
}

// checkIdentifier checks NSID and Version.
func checkIdentifier(text any) error {
	if n := len(text.(string)); n > maxIdentifier {
		return fmt.Errorf("%d bytes are too long: the maximum is %d", n, maxIdentifier)
	}
	return nil
}

const (
	minUDPSize, maxUDPSize = 512, 65535
	maxIdentifier          = 128
)

// The orders of records in DNS answers.
const (
	OrderRandom  = "random"
	OrderStable  = "stable"
	OrderNearest = "nearest"
)

// DNSOrders returns the orders.
func DNSOrders() []string { return []string{OrderRandom, OrderStable, OrderNearest} }

// DNSPolicy has the settings for answers about one service.
type DNSPolicy struct {
	TTL     time.Duration
	Order   string
	Answers int // 0 means all
}

// DNSPolicy returns the policy for services without their own.
func (c *Config) DNSPolicy() DNSPolicy { return DNSPolicy{c.DNSServiceTTL, c.DNSOrder, c.DNSAnswers} }

// DNSServicePolicies parses dns_services, and returns the policies by service. A policy is a
// comma-separated list of ttl=TIME, order=ORDER and answers=N. What it omits comes from DNSPolicy.
func (c *Config) DNSServicePolicies() (map[string]DNSPolicy, error) {
	policies := make(map[string]DNSPolicy, len(c.DNSServices))
	for name, text := range c.DNSServices {
		p := c.DNSPolicy()
		for item := range strings.SplitSeq(text, ",") {
			key, value, _ := strings.Cut(strings.TrimSpace(item), "=")
			var err error
			switch key {
			case "ttl":
				p.TTL, err = time.ParseDuration(value)
			case "order":
				p.Order = value
			case "answers":
				p.Answers, err = strconv.Atoi(value)
			default:
				return nil, fmt.Errorf("dns_services: %s: %q is none of ttl=TIME, order=ORDER, answers=N", name, item)
			}
			if err != nil {
				return nil, fmt.Errorf("dns_services: %s: %q: %w", name, item, err)
			}
		}

		if err := p.validate(); err != nil {
			return nil, fmt.Errorf("dns_services: %s: %w", name, err)
		}
		policies[name] = p
	}
	return policies, nil
}

func (p DNSPolicy) validate() error {
	if err := checkTTL(p.TTL); err != nil {
		return fmt.Errorf("ttl: %w", err)
	}
	if !slices.Contains(DNSOrders(), p.Order) {
		return fmt.Errorf("order is %q, but must be one of %s", p.Order, strings.Join(DNSOrders(), ", "))
	}
	if p.Answers < 0 {
		return fmt.Errorf("answers is %d, but must be at least 0", p.Answers)
	}
	return nil
}

func checkTTL(value any) error {
	if ttl := value.(time.Duration); ttl < 0 || ttl > math.MaxInt32*time.Second || ttl%time.Second != 0 {
		return fmt.Errorf("%v must be whole seconds from 0s to %ds (RFC 2181 section 8)", ttl, math.MaxInt32)
	}
	return nil
}

// DNSReverseNetworks returns the networks of DNSReverse.
func (c *Config) DNSReverseNetworks() ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range c.DNSReverse {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("dns_reverse: %q is not a network such as 10.0.0.0/8", text)
		}
		networks = append(networks, p.Masked())
	}
	return networks, nil
}

// Replication has the settings of zone transfers, and of dynamic updates of another DNS server.
type Replication struct {
	Keys     string
	Transfer []string
	Notify   []string

	UpdateServer, UpdateZone, UpdateName, UpdateKey, UpdateOwner string
}

// validateDNSDependencies rejects DNS settings that lack another setting which they require. It covers
// TLS, recursors, transfers and dynamic updates, but does not check the keys.
func (c *Config) validateDNSDependencies() error {
	r := c.Replication
	hasUpdateOptions := r.UpdateZone != "" || r.UpdateName != "" || r.UpdateKey != ""
	replicates := r.UpdateServer != "" || len(r.Transfer) > 0 || len(r.Notify) > 0
	incompletePair := (c.DNS.TLSCert == "") != (c.DNS.TLSKey == "")
	certMissing := c.DNS.TLSAddr != "" && c.DNS.TLSCert == ""

	switch {
	case incompletePair || certMissing:
		return errors.New("DNS over TLS requires dns_tls_cert and dns_tls_key, the files of a certificate and its key")
	case c.DNS.RecursorClients != "" && len(c.DNS.Recursors) == 0:
		return errors.New("dns_recursor_clients needs recursors")
	case r.UpdateServer == "" && hasUpdateOptions:
		return errors.New("dns_update_zone, dns_update_name and dns_update_key need dns_update_server")
	case r.UpdateServer != "" && r.UpdateZone == "":
		return errors.New("dns_update_server needs dns_update_zone, the zone to update there")
	case c.DNSAddr == "" && replicates:
		return errors.New("dns_transfer, dns_notify and dns_update_server need DNS, which is off (dns_addr)")
	}
	return nil
}

const defaultCookies = "on"

// GivenCookies returns dns_cookies, or "" if the user has not set it.
func GivenCookies(c Config) string {
	if !c.cookiesGiven && c.DNS.Cookies == defaultCookies {
		return ""
	}
	return c.DNS.Cookies
}
