package config

import (
	"cmp"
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

// settings returns the keys of the block.
func (s *Site) settings() []setting {
	row := func(key string, field any) setting {
		return setting{key: key, field: func(*Config) any { return field }}
	}
	ranged := func(key string, field, initial any, low, high int64) setting {
		r := row(key, field)
		r.initial = initial
		r.min = low
		r.max = high
		r.zero = true
		return r
	}
	return []setting{
		row("addresses", &s.Addresses), row("ca_file", &s.CAFile), row("token_file", &s.TokenFile),
		row("client_cert_file", &s.ClientCertFile), row("client_key_file", &s.ClientKeyFile),
		row("allow_local_addresses", &s.AllowLocalAddresses),
		ranged("max_size", &s.MaxSize, 16, 1, MaxSitesSize), ranged("max_rate", &s.MaxRate, 500, 10, 2000),
		ranged("stale_limit", &s.StaleLimit, 5*time.Minute, int64(time.Second), int64(24*time.Hour)),
	}
}

// defineSites adds the sites of an entry.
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
			errs.add(&entryError{e.lineOf(path), errors.New(`a site needs a name: write site "NAME" { ... }, or in JSON "site": {"NAME": {...}}`)})
			return
		}
		before := len(*errs)
		for _, key := range sortedKeys(block) {
			if err := site.set(key, block[key]); err != nil {
				errs.add(&entryError{e.lineOf(keyPath(path, key)), fmt.Errorf("site %q: %w", name, err)})
			}
		}
		if len(*errs) > before {
			continue
		}
		if err := site.complete(); err != nil {
			errs.add(&entryError{e.lineOf(path), err})
			continue
		}
		c.Sites = append(c.Sites, site)
	}
}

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

func (s *Site) complete() error {
	s.Name = strings.ToLower(s.Name)
	err := CheckDatacenter(s.Name)
	for _, row := range s.settings() {
		if value := row.value(nil); value == 0 || value == time.Duration(0) {
			row.merge(nil, row.initial)
		}
		err = cmp.Or(err, row.validate(nil))
	}
	switch {
	case err != nil:
	case len(s.Addresses) == 0 || len(s.Addresses) > maxSiteAddresses:
		err = fmt.Errorf("give 1 to %d addresses", maxSiteAddresses)
	case (s.ClientCertFile == "") != (s.ClientKeyFile == ""):
		err = errors.New("set both client_cert_file and client_key_file")
	}
	for _, addr := range s.Addresses {
		err = cmp.Or(err, s.checkAddress(addr))
	}
	if err != nil {
		return fmt.Errorf("site %q: %w", s.Name, err)
	}
	return nil
}

// checkAddress requires TLS wherever the token would cross a network.
func (s *Site) checkAddress(addr string) error {
	hostPort, secure := strings.CutPrefix(addr, "tls://")
	host, port, err := net.SplitHostPort(hostPort)
	if n, bad := parsePort(port); err != nil || bad != nil || n == 0 || host == "" {
		return fmt.Errorf("the address %q must have the form tls://HOST:PORT", addr)
	}
	switch ip, _ := netip.ParseAddr(host); {
	case secure:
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
