package setup

import (
	"context"
	"net/netip"
	"os"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/served"
)

// This file only reads the host names that routes.go has assigned.
// agent/internal/update/balancer/hostnames.go warns if those of two load balancers differ.

// Certified reads the HTTPS endpoints of a target from the configuration of its load balancer. It
// returns none if it cannot read that.
func Certified(ctx context.Context, t config.Target) (all []served.Endpoint) {
	eachName(ctx, t, func(r route, tls netip.AddrPort) {
		if r.secure() && tls.IsValid() {
			all = append(all, served.Endpoint{Host: r.host, Backend: r.backend, At: tls})
		}
	})
	return all
}

// HostNames reads the names that init has given to the services of a target. It returns none if it
// cannot read the configuration of the load balancer.
func HostNames(ctx context.Context, t config.Target) (names []string) {
	eachName(ctx, t, func(r route, _ netip.AddrPort) { names = append(names, r.host) })
	return names
}

// eachName calls visit for each host name that init has routed to a backend or upstream of the
// target. tls is where this host reaches that name by HTTPS, or zero. If the configuration of the
// load balancer cannot be read, visit is not called.
func eachName(ctx context.Context, t config.Target, visit func(r route, tls netip.AddrPort)) {
	f := facts{files: os.DirFS("/")}
	var taken []netip.AddrPort
	add := func(r route, tls []netip.AddrPort) {
		var at netip.AddrPort
		if len(tls) > 0 {
			at = localExcept(tls[0], taken)
		}
		if r.host != "" && serviceOf(t, r.backend) != "" {
			visit(r, at)
		}
	}

	switch {
	case t.HAProxy != nil:
		main, _ := readForEdit(f.files, t.HAProxy.Main)
		for _, fe := range f.frontends(main, f.recordOf(t)) {
			for _, r := range fe.routes {
				add(r, fe.tls)
			}
		}
	case t.Nginx != nil:
		text, _ := dumpNginx(ctx, t.Files[0].Timeout, t.Nginx.Main)
		directives, _ := parseNginx(text)
		taken = allAddresses(servers(directives))
		for _, s := range f.sites(directives, f.recordOf(t)) {
			add(s.route, s.tls)
		}
	}
}
