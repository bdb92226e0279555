package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Site is another cluster that this agent follows as a gateway. Complete sets the limits that are 0.
type Site struct {
	Name      string   // its datacenter
	Addresses []string // RPC of some of its agents: tls://HOST:PORT, or HOST:PORT on loopback

	CAFile, ClientCertFile, ClientKeyFile string
	TokenFile                             string

	// AllowLocalAddresses accepts instances at loopback and link-local addresses, and at those of members.
	AllowLocalAddresses bool

	MaxSize    int // of the copy, in MiB
	MaxRate    int // changes a second
	StaleLimit time.Duration
}

// Limits of sites.
const (
	maxSiteAddresses = 8
	// MaxSitesSize limits the sum of Site.MaxSize, in MiB.
	MaxSitesSize = 512
)

// siteKey begins a block: site "NAME" { ... } in HCL, and "site": {"NAME": {...}} in JSON.
const siteKey = "site"

// settings returns the table of the keys in a site block. Its rows point to the fields of s and
// ignore the Config, so callers pass nil to their methods.
func (s *Site) settings() []setting {
	row := func(key string, field any) setting {
		return setting{key: key, field: func(*Config) any { return field }}
	}
	ranged := func(key string, field, initial any, low, high int64) setting {
		r := row(key, field)
		r.initial = initial
		r.min = low
		r.max = high
		r.allowZero = true
		return r
	}

	return []setting{
		row("addresses", &s.Addresses),
		row("ca_file", &s.CAFile),
		row("token_file", &s.TokenFile),
		row("client_cert_file", &s.ClientCertFile),
		row("client_key_file", &s.ClientKeyFile),
		row("allow_local_addresses", &s.AllowLocalAddresses),
		ranged("max_size", &s.MaxSize, 16, 1, MaxSitesSize),
		ranged("max_rate", &s.MaxRate, 500, 10, 2000),
		ranged("stale_limit", &s.StaleLimit, 5*time.Minute, int64(time.Second), int64(24*time.Hour)),
	}
}

// defineSites adds the valid sites of an entry to c, and the errors of the others to errs.
func (c *Config) defineSites(e entry, errs *Errors) {
	sites, ok := e.value.(map[string]any)
	if !ok {
		errs.add(&entryError{e.line, fmt.Errorf("'site' expected sites by name, got %s", describe(e.value))})
		return
	}

	for _, name := range sortedKeys(sites) {
		site := Site{Name: name}
		path := keyPath("", name)
		block, ok := sites[name].(map[string]any)
		if !ok {
			err := errors.New(`a site needs a name: write site "NAME" { ... }, or in JSON "site": {"NAME": {...}}`)
			errs.add(&entryError{e.lineOf(path), err})
			return
		}

		// Check the site as a whole only if each of its keys is valid.
		errorsBefore := len(*errs)
		for _, key := range sortedKeys(block) {
			if err := site.set(key, block[key]); err != nil {
				errs.add(&entryError{e.lineOf(keyPath(path, key)), fmt.Errorf("site %q: %w", name, err)})
			}
		}
		if len(*errs) > errorsBefore {
			continue
		}

		if err := site.complete(); err != nil {
			errs.add(&entryError{e.lineOf(path), err})
			continue
		}
		c.Sites = append(c.Sites, site)
	}
}

// set applies and checks one key of the site's block.
func (s *Site) set(key string, value any) error {
	for _, row := range s.settings() {
		if strings.EqualFold(row.key, key) {
			v, err := row.convert(entry{key: row.key, value: value})
			if err != nil {
				return err
			}
			row.merge(nil, v)
			return row.validate(nil)
		}
	}
	return fmt.Errorf("there is no setting %q", key)
}

// complete makes the name lower case, gives the limits that are 0 their defaults, and validates
// the site.
func (s *Site) complete() error {
	s.Name = strings.ToLower(s.Name)
	for _, row := range s.settings() {
		if value := row.value(nil); value == 0 || value == time.Duration(0) {
			row.merge(nil, row.initial)
		}
	}

	if err := s.validate(); err != nil {
		return fmt.Errorf("site %q: %w", s.Name, err)
	}
	return nil
}

// validate returns the first mistake in a site that has its defaults.
func (s *Site) validate() error {
	if err := CheckDatacenter(s.Name); err != nil {
		return err
	}
	for _, row := range s.settings() {
		if err := row.validate(nil); err != nil {
			return err
		}
	}

	if len(s.Addresses) == 0 || len(s.Addresses) > maxSiteAddresses {
		return fmt.Errorf("give 1 to %d addresses", maxSiteAddresses)
	}
	if (s.ClientCertFile == "") != (s.ClientKeyFile == "") {
		return errors.New("set both client_cert_file and client_key_file")
	}
	for _, addr := range s.Addresses {
		if err := s.checkAddress(addr); err != nil {
			return err
		}
	}
	return nil
}

// checkAddress requires TLS wherever the token would cross a network.
func (s *Site) checkAddress(addr string) error {
	hostPort, secure := strings.CutPrefix(addr, "tls://")
	host, port, err := net.SplitHostPort(hostPort)
	number, portErr := parsePort(port)
	if err != nil || portErr != nil || number == 0 || host == "" {
		return fmt.Errorf("the address %q must have the form tls://HOST:PORT", addr)
	}
	if secure {
		return nil
	}

	ip, _ := netip.ParseAddr(host)
	switch {
	case !ip.IsLoopback() && host != "localhost":
		return fmt.Errorf("the address %q must begin with tls://, because it is not on this host", addr)
	case s.CAFile != "" || s.ClientCertFile != "":
		return fmt.Errorf("TLS files are set, but the address %q does not begin with tls://", addr)
	}
	return nil
}

// completeSites sets the defaults of the sites, and checks them against each other.
func (c *Config) completeSites(errs *Errors) {
	c.Sites = slices.Clone(c.Sites)
	size := 0
	for i := range c.Sites {
		s := &c.Sites[i]
		errs.add(s.complete())
		size += s.MaxSize
		if s.Name == c.Datacenter {
			errs.add(fmt.Errorf("site %q has the name of this agent's datacenter; each site needs its own", s.Name))
		} else if slices.ContainsFunc(c.Sites[:i], func(other Site) bool { return other.Name == s.Name }) {
			errs.add(fmt.Errorf("there are two sites with the name %q", s.Name))
		}
	}
	if size > MaxSitesSize {
		errs.add(fmt.Errorf("max_size of all sites adds up to %d MiB, but at most %d are allowed", size, MaxSitesSize))
	}
}
