package setup

import (
	"context"
	"net/netip"
	"os"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/served"
)

// Certified reads the endpoints of a target from the configuration of its load balancer. It returns
// none if it cannot read that.
func Certified(ctx context.Context, t config.Target) (all []served.Endpoint) {
	f := facts{files: os.DirFS("/")}
	add := func(r route, at []netip.AddrPort) {
		if r.host != "" && r.secure() && len(at) > 0 && serviceOf(t, r.backend) != "" {
			all = append(all, served.Endpoint{Host: r.host, Backend: r.backend, At: local(at[0])})
		}
	}
	switch {
	case t.HAProxy != nil:
		main, _ := edit(f.files, t.HAProxy.Main)
		for _, fe := range f.frontends(main) {
			for _, r := range fe.routes {
				add(r, fe.tls)
			}
		}
	case t.Nginx != nil:
		text, _ := dumpNginx(ctx, t.Files[0].Timeout, t.Nginx.Main)
		directives, _ := parseNginx(text)
		for _, s := range f.sites(directives) {
			add(s.route, s.tls)
		}
	}
	return all
}
