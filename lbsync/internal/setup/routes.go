package setup

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/gossip/gossip/agent/x/suggest"
)

// This file decides which backend gets each host name of a port. haproxy_frontend.go and
// nginx_site.go write the forwarding headers and the redirect to HTTPS, which
// lbsync/cmd/gossip-lbsync/init_routes_linux_test.go tests.

const (
	// frontMark precedes a frontend or site. Later runs find it by this line.
	frontMark = mark + " Later runs keep your edits."
	// passingMark replaces frontMark where forwarding headers pass without a trusted proxy. A
	// frontend or site that trusts private peers has it, too. With another comment, the last
	// release would give a new host name a site without the user's access rules.
	passingMark = mark + " Forwarding headers pass. Later runs keep your edits."
	// grpcMark replaces frontMark for gRPC. The lines of such a frontend could also be edits of one
	// for HTTP. It replaces the forwarding headers of all peers, also of private ones.
	grpcMark = mark + " For gRPC. Later runs keep your edits."

	challengePath = "/.well-known/acme-challenge/"
	// certbotPort is where "certbot --standalone" answers on loopback. It is below 1024, so that other
	// users of the host cannot get certificates.
	certbotPort = 402
	// healthPath answers the probes of a trusted proxy, which have no host name.
	healthPath = "/lbsync-health"
)

// privateNetworks have the peers whose forwarding headers pass on a port without names and trusted
// proxies. The balancer of a cloud has such an address, and a client from the internet has none.
var privateNetworks = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10",
	"169.254.0.0/16", "127.0.0.0/8", "fc00::/7", "fe80::/10", "::1"}

// passing says whose forwarding headers reach the service, apart from those of trusted proxies. The
// record stores its numbers.
type passing int

const (
	passNone passing = iota
	// passPrivate lets other peers keep only X-Forwarded-Proto. Without it, a service behind a CDN
	// would redirect to HTTPS for ever.
	passPrivate
	passAll // as versions up to 0.10.0 wrote it
)

// front is what init has set up on one port.
type front struct {
	routes   []route
	fallback string   // backend for all other names; without it, they get 404
	trusted  []string // networks whose forwarding headers are kept
}

// route sends the requests for a host name to a backend or upstream.
type route struct {
	host, backend string
	cert          keyPair // zero without HTTPS
}

// storedRoute is a route in the record.
type storedRoute struct {
	Host    string `json:"host"`
	Backend string `json:"backend"`
	Cert    string `json:"cert,omitempty"`
	Key     string `json:"key,omitempty"`
}

// storedRoutes is a list of routes in the record.
type storedRoutes []route

// MarshalJSON implements json.Marshaler.
func (list storedRoutes) MarshalJSON() ([]byte, error) {
	var stored []storedRoute
	for _, r := range list {
		stored = append(stored, storedRoute{r.host, r.backend, r.cert.chain, r.cert.key})
	}
	return json.Marshal(stored)
}

// UnmarshalJSON implements json.Unmarshaler.
func (list *storedRoutes) UnmarshalJSON(data []byte) error {
	var stored []storedRoute
	err := json.Unmarshal(data, &stored)
	for _, r := range stored {
		*list = append(*list, route{r.Host, r.Backend, keyPair{r.Cert, r.Key}})
	}
	return err
}

func (r route) secure() bool { return r.cert != keyPair{} }

func (f front) secure() bool { return slices.ContainsFunc(f.routes, route.secure) }

func (f front) empty() bool { return len(f.routes) == 0 && f.fallback == "" }

// passing returns whose forwarding headers pass on a new port with these routes. Without names and
// trusted proxies it has no HTTPS, so a proxy before it may end TLS.
func (f front) passing() passing {
	if len(f.routes)+len(f.trusted) == 0 {
		return passPrivate
	}
	return passNone
}

// markOf returns the first line of a frontend or site.
func markOf(passes passing) string {
	if passes != passNone {
		return passingMark
	}
	return frontMark
}

func (f front) equal(o front) bool { return reflect.DeepEqual(f, o) }

// route returns the route of a name; zero if there is none.
func (f front) route(host string) route {
	for _, r := range f.routes {
		if r.host == host {
			return r
		}
	}
	return route{}
}

// with returns the routing of the port after a request has been added. A request without host names
// becomes the fallback. It fails if another backend has the fallback or one of the names. An option
// that the request lacks takes nothing away, so that an earlier command is safe to repeat.
func (f front) with(r Request, cert keyPair) (front, error) {
	f.routes = slices.Clone(f.routes)
	f.trusted = union(f.trusted, r.TrustedProxies)

	if len(r.Hosts) == 0 {
		if f.fallback != "" && f.fallback != r.Name {
			return f, fmt.Errorf("%s uses port %d already; give %s a name with -host, or choose another -listen",
				f.fallback, r.at.Port(), r.Service)
		}
		f.fallback = r.Name
	}

	for _, host := range r.Hosts {
		next := route{host, r.Name, cert}
		i := slices.IndexFunc(f.routes, func(o route) bool { return o.host == host })
		switch {
		case i < 0:
			f.routes = append(f.routes, next)
		case f.routes[i].backend != r.Name:
			other := f.routes[i].backend
			return f, fmt.Errorf("%s gets the requests for %s; first run: %s", other, host,
				suggest.Command("gossip-lbsync init", r.Kind, "-service", other, "-host", host, "-remove"))
		case next.secure(): // without -cert, the name keeps its certificate
			f.routes[i] = next
		}
	}
	return f, nil
}

// without returns the routing of the port without what a removal names. A route stays if edited
// reports that the user has changed it. For the fallback, edited gets the host name "".
func (f front) without(r Request, edited func(host string) bool) front {
	goes := func(o route) bool {
		selected := o.backend == r.Name && (len(r.Hosts) == 0 || slices.Contains(r.Hosts, o.host))
		return selected && !edited(o.host)
	}
	f.routes = slices.DeleteFunc(slices.Clone(f.routes), goes)
	if goes(route{backend: f.fallback}) {
		f.fallback = ""
	}
	return f
}

// union appends the words that a list lacks.
func union(list, more []string) []string {
	for _, word := range more {
		if !slices.Contains(list, word) {
			list = append(slices.Clip(list), word)
		}
	}
	return list
}

// withPort returns the addresses with another port.
func withPort(list []netip.AddrPort, port uint16) (all []netip.AddrPort) {
	for _, at := range list {
		at = netip.AddrPortFrom(at.Addr(), port)
		if !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}
