package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
)

const (
	modeHTTP  = config.ModeHTTP
	modeTCP   = config.ModeTCP
	modeGRPC  = config.ModeGRPC
	httpsPort = 443
)

var hostPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9_-]{1,63})*$`)

// Request is the command line of init.
type Request struct {
	Kind     string // config.KindHAProxy or config.KindNginx
	Service  string
	Listen   string
	Name     string // of the backend or upstream
	Config   string // path of the configuration of gossip-lbsync
	Unit     string // systemd service of the load balancer
	PIDFile  string // of a load balancer that runs without systemd
	Dir      string // for new files of the load balancer
	Restart  bool   // HAProxy may be restarted although it has clients
	TakeOver bool   // nginx may share the port with other sites, and Hosts may hide routes from tags
	DryRun   bool
	Timeout  time.Duration // of each step that waits

	Hosts          []string // none means all names that no other service has
	Cert, CertKey  string
	TrustedProxies []string
	Mode           string // empty means that of an existing backend, or http
	Remove         bool

	Routes  bool // services get the routes in their tags; Check then sets Service and Hosts
	Domains []string

	at netip.AddrPort // Listen
}

// Check returns what is wrong with the request, and fills in its defaults.
func (r *Request) Check() error {
	if err := r.checkRoutes(); err != nil {
		return err
	}
	if len(r.Hosts) > 0 && !r.Remove {
		r.Listen = cmp.Or(r.Listen, ":80")
	}
	switch {
	case r.Kind != config.KindHAProxy && r.Kind != config.KindNginx:
		return fmt.Errorf("init cannot set up %q; want haproxy or nginx", r.Kind)
	case r.Cert != "" && len(r.Hosts) == 0:
		return errors.New("-cert requires -host, the name for which the certificate is used")
	case r.Service == "" && (r.Remove || len(r.Hosts) > 0):
		return errors.New("init requires -service")
	case r.Service == "" || (r.Listen == "" && !r.Remove):
		return fmt.Errorf("init requires -service and -listen, for example: %s",
			suggest.Command("gossip-lbsync init", r.Kind, "-service web -listen :80"))
	case r.Restart && r.Kind != config.KindHAProxy:
		return errors.New("-restart has no effect on nginx")
	case r.TakeOver && r.Kind != config.KindNginx && (r.Routes || len(r.Hosts) == 0):
		return errors.New("-take-over has no effect on haproxy without -host")
	case r.PIDFile != "" && (r.Unit != "" || r.Restart):
		return errors.New("-unit and -restart require systemd, which is not used with -pid-file")
	}

	r.Name = cmp.Or(r.Name, r.Service)
	r.Unit = cmp.Or(r.Unit, r.Kind)
	if err := config.CheckLabel(r.Service); err != nil {
		return fmt.Errorf("-service %w", err)
	}
	if err := config.CheckLabel(r.Name); err != nil {
		return fmt.Errorf("-name %w", err)
	}

	text := cmp.Or(r.Listen, ":80") // only a removal can lack -listen here
	if strings.HasPrefix(text, ":") {
		text = "0.0.0.0" + text
	}
	var err error
	r.at, err = netip.ParseAddrPort(text)
	plainIP := r.at.Addr().Zone() == "" && !r.at.Addr().Is4In6()
	if err != nil || r.at.Port() == 0 || !plainIP {
		return fmt.Errorf("-listen is %q; want :PORT or IP:PORT, such as :80", r.Listen)
	}

	for _, path := range []*string{&r.Config, &r.PIDFile, &r.Dir, &r.Cert, &r.CertKey} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	return cmp.Or(r.checkProtocol(), r.checkNames())
}

// checkProtocol returns an error if the flags for the mode and for HTTPS contradict other flags.
func (r *Request) checkProtocol() error {
	otherThanHTTP := r.Mode != "" && r.Mode != modeHTTP
	switch {
	case otherThanHTTP && r.Mode != modeTCP && r.Mode != modeGRPC:
		return fmt.Errorf("-mode is %q; want http, tcp or grpc", r.Mode)
	case otherThanHTTP && r.Kind != config.KindHAProxy:
		return fmt.Errorf("-mode %s requires haproxy", r.Mode)
	case otherThanHTTP && !r.onlyPort():
		return fmt.Errorf("-host, -cert and -trusted-proxy require HTTP, so they cannot be used with -mode %s", r.Mode)
	case r.CertKey != "" && r.Cert == "":
		return errors.New("-cert-key requires -cert")
	case r.Cert != "" && r.at.Port() == httpsPort:
		return errors.New("-listen is the port for plain HTTP, and -cert adds port 443; omit -listen, or use port 80")
	case r.Remove && (r.Cert != "" || len(r.TrustedProxies) > 0):
		return errors.New("-remove takes a service or a -host away, not only its -cert or -trusted-proxy; omit these two")
	}
	return nil
}

// checkNames checks and normalizes the values that become words in the configuration.
func (r *Request) checkNames() error {
	var hosts, networks []string
	for _, given := range r.Hosts {
		host := strings.ToLower(strings.TrimSuffix(given, "."))
		if !r.Routes && (len(host) > 253 || !hostPattern.MatchString(host)) {
			return fmt.Errorf("-host is %q; want one name such as shop.example.com, "+
				"in ASCII, and without a scheme, port or wildcard", given)
		}
		hosts = append(hosts, host)
	}

	for _, given := range r.TrustedProxies {
		network, _ := netip.ParsePrefix(given)
		if addr, err := netip.ParseAddr(given); err == nil {
			network = netip.PrefixFrom(addr, addr.BitLen())
		}
		if !network.IsValid() || network.Addr().Is4In6() {
			return fmt.Errorf("-trusted-proxy is %q; want one address or network, such as 10.0.0.0/24", given)
		}
		networks = append(networks, network.Masked().String())
	}
	r.Hosts = union(nil, hosts) // without duplicates
	r.TrustedProxies = networks

	for _, path := range []string{r.Cert, r.CertKey} {
		if strings.ContainsAny(path, ` "'\$`) || strings.ContainsFunc(path, unicode.IsControl) {
			return fmt.Errorf("the path %q has a space, quote, backslash, $ or control character; rename it", path)
		}
		usesSystemd := r.PIDFile == ""
		temporary := strings.HasPrefix(path, "/tmp/") || strings.HasPrefix(path, "/var/tmp/")
		if usesSystemd && temporary {
			return fmt.Errorf("%s is in a directory that systemd cleans, and %s cannot start without it; "+
				"move it to /etc/ssl/private", path, r.Kind)
		}
	}
	return nil
}

// onlyPort reports whether the request has neither host names nor trusted proxies. Then any
// frontend or site that passes the port to the backend fulfills it.
func (r *Request) onlyPort() bool { return len(r.Hosts)+len(r.TrustedProxies) == 0 }

// barePort reports whether -listen has no address.
func (r *Request) barePort() bool { return strings.HasPrefix(r.Listen, ":") }

// selects reports whether a removal applies to a frontend or site with these addresses.
func (r *Request) selects(list []netip.AddrPort) bool {
	return r.Listen == "" || slices.Contains(list, r.at)
}

// overlap reports whether a client could reach both addresses with one connection. An IPv6
// wildcard may also accept IPv4.
func overlap(a, b netip.AddrPort) bool {
	covers := func(a, b netip.Addr) bool { return a.IsUnspecified() && (a.Is6() || b.Is4()) }
	return a.Port() == b.Port() && (a.Addr() == b.Addr() || covers(a.Addr(), b.Addr()) || covers(b.Addr(), a.Addr()))
}
