package setup

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/twemproxy"
)

// Leaks reads the files of a target's load balancer, and returns the leaks in what init or
// gossip-lbsync has written there. An upgrade changes no file, so those of earlier versions remain
// until the user repairs them. It returns none if it cannot read the files.
func Leaks(ctx context.Context, t config.Target) []reconcile.Leak {
	f := facts{files: os.DirFS("/")}
	switch {
	case t.HAProxy != nil:
		return f.frontendLeaks(t)
	case t.Nginx != nil:
		text, _ := dumpNginx(ctx, t.Files[0].Timeout, t.Nginx.Main)
		all, _ := parseNginx(text)
		return f.siteLeaks(t, all)
	case t.Twemproxy != nil:
		if text := twemproxy.Exposed(t); text != "" {
			return []reconcile.Leak{{Target: t.ID(), Text: text, Remedy: reconcile.PasswordRemedy}}
		}
	}
	return nil
}

func (f facts) frontendLeaks(t config.Target) (leaks []reconcile.Leak) {
	main, _ := readForEdit(f.files, t.HAProxy.Main)
	for _, fe := range f.frontends(main, f.recordOf(t)) {
		switch {
		case serviceOf(t, fe.fallback) == "" || len(fe.plain) == 0:
			// The frontend has host names, or belongs to another target.
		case fe.passes == passAll:
			leaks = append(leaks, headerLeak(t, fe.fallback, fe.plain[0]))
		case fe.barePort:
			port := fe.plain[0].Port()
			leaks = append(leaks, reconcile.Leak{
				Target: t.ID(),
				Text:   fmt.Sprintf("opens %s to each network of its host, on port %d", fe.fallback, port),
				Remedy: fmt.Sprintf("run `%s` with %s", initCommand(t, fe.fallback), addressChoices(port)),
			})
		}
	}
	return leaks
}

// siteLeaks lists a bypass first, because init refuses to convert a site that has one.
func (f facts) siteLeaks(t config.Target, all []directive) (leaks []reconcile.Leak) {
	sites := f.sites(all, f.recordOf(t))
	http := httpBlock(all)
	for _, s := range sites {
		if serviceOf(t, s.backend) == "" {
			continue
		}
		if s.bypass != (bypass{}) {
			leaks = append(leaks, reconcile.Leak{
				Target: t.ID(),
				Text:   fmt.Sprintf("skips rules in %s: %s", s.file.path, s.bypass.cause),
				Remedy: s.bypass.remedy + ", and reload nginx",
			})
		}
		if s.passes == passAll && len(s.plain) > 0 {
			leaks = append(leaks, headerLeak(t, s.backend, s.plain[0]))
		}
		if s.sharesCache(http, sites) && len(s.plain) > 0 {
			leaks = append(leaks, cacheLeak(t, s))
		}
	}
	return leaks
}

func cacheLeak(t config.Target, s site) reconcile.Leak {
	command := initCommand(t, s.backend) + " -listen " + strings.TrimPrefix(s.plain[0].String(), "0.0.0.0")
	if s.host != "" {
		command += " -host " + s.host
	}
	return reconcile.Leak{
		Target: t.ID(),
		Text:   fmt.Sprintf("can answer one host name of %s with the cached page of another, in %s", s.backend, s.file.path),
		Remedy: "run `" + command + "`",
	}
}

func headerLeak(t config.Target, backend string, at netip.AddrPort) reconcile.Leak {
	listen := strings.TrimPrefix(at.String(), "0.0.0.0")
	return reconcile.Leak{
		Target: t.ID(),
		Text:   fmt.Sprintf("lets any client forge X-Forwarded-For and other forwarding headers for %s, at %s", backend, listen),
		Remedy: fmt.Sprintf("run `%s -listen %s`; if a proxy with public addresses is in front, add -trusted-proxy CIDR",
			initCommand(t, backend), listen),
	}
}

// initCommand returns the command that sets a backend or upstream up, without -listen.
func initCommand(t config.Target, backend string) string {
	service := serviceOf(t, backend)
	command := suggest.Command("gossip-lbsync init", t.Kind, "-service", service)
	if backend != service {
		command += " -name " + backend
	}
	if t.HAProxy != nil && t.HAProxy.Unit != "" {
		command += " -unit " + t.HAProxy.Unit
	}
	return command
}
