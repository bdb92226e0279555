package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/gossip/gossip/agent/internal/consulapi"
	"github.com/gossip/gossip/agent/internal/errno"
	"github.com/gossip/gossip/agent/internal/httpserver"
	"github.com/gossip/gossip/agent/internal/monitoring"
	"github.com/gossip/gossip/agent/internal/ui"
	"github.com/gossip/gossip/agent/internal/webapi"
)

// startHTTP starts the HTTP server if it is enabled, without and with TLS.
func (a *Agent) startHTTP() error {
	if a.addrs.HTTP == "" && a.addrs.HTTPS == "" {
		return nil
	}
	status := &monitoring.Server{Collect: a.collect, Ready: a.ready}
	server := httpserver.New(httpserver.Config{
		Guard: a.access, TLS: a.tls,
		Handlers: map[string]httpserver.Handler{
			consulapi.Prefix: consulapi.New(consulapi.Config{
				Backend: a, View: a.View(), Entries: a.kv, Services: a.services, EnableScripts: a.cfg.EnableScriptChecks,
				DNSAddr: a.DNSAddr(), Version: a.opts.Version,
			}),
			"/metrics": status, "/healthz": status, "/readyz": status,
			webapi.Prefix: webapi.New(webapi.Config{Backend: a, View: a.View(), Entries: a.kv, Events: a.events, History: a.cluster.History()}),
			ui.Prefix:     ui.Handler{},
		},
		Log: a.logs.Std(),
	})
	a.life.OnStop("HTTP", func(context.Context) error { return server.Close() })
	serve := func(l net.Listener, tls bool) {
		a.life.Go(func() {
			if err := server.Serve(l, tls); err != nil {
				a.quit(err)
			}
		})
	}
	l, err := a.listenHTTP()
	if err != nil {
		return err
	}
	if l != nil {
		a.httpAddr = l.Addr()
		serve(l, false)
	}
	if a.addrs.HTTPS == "" {
		return nil
	}
	if l, err = a.openListener("HTTPS", a.addrs.HTTPS); err != nil {
		return err
	}
	a.httpsAddr = l.Addr()
	serve(l, true)
	return nil
}

// listenHTTP opens the listener without TLS, or returns nil if there is none. As for DNS, the agent runs without HTTP if the default
// address is in use.
func (a *Agent) listenHTTP() (net.Listener, error) {
	if a.addrs.HTTP == "" {
		return nil, nil //nolint:nilnil // no listener is not a fault
	}
	l, err := a.openListener("HTTP", a.addrs.HTTP)
	if errors.Is(err, errno.AddrInUse) && !a.cfg.HTTPAddrSet {
		a.logs.Logger("http").Warn("no HTTP: the default address is taken, perhaps by Consul or another agent; choose one with -http-addr",
			"addr", a.addrs.HTTP)
		return nil, nil //nolint:nilnil // as above
	}
	return l, err
}

// openListener is listen with an error that names the flag.
func (a *Agent) openListener(what, addr string) (net.Listener, error) {
	l, err := a.listen(addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for %s: %w; choose another address with -%s-addr", what, err, strings.ToLower(what))
	}
	return l, nil
}

// HTTPAddr returns the address of the HTTP server, or nil if there is none.
func (a *Agent) HTTPAddr() net.Addr { return a.httpAddr }

// WebPage returns the address of the web page, or "" if there is none.
func (a *Agent) WebPage() string {
	switch {
	case a.httpAddr != nil && a.httpAddr.Network() == "tcp":
		return "http://" + a.httpAddr.String()
	case a.httpsAddr != nil:
		return "https://" + a.httpsAddr.String()
	case a.httpAddr != nil:
		return a.httpAddr.String()
	}
	return ""
}
