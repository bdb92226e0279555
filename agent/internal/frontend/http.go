package frontend

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/frontend/consulapi"
	"github.com/gossip/gossip/agent/internal/frontend/httpserver"
	"github.com/gossip/gossip/agent/internal/frontend/ui"
	"github.com/gossip/gossip/agent/internal/frontend/webapi"
	"github.com/gossip/gossip/agent/x/errno"
)

// StartHTTP serves Consul's API, the web page and the monitoring endpoints on the HTTP and HTTPS
// addresses that are set. dnsAddr is the DNS address that Consul's API reports; "" if DNS is off.
func (f *Frontend) StartHTTP(dnsAddr string) error {
	if f.cfg.Addrs.HTTP == "" && f.cfg.Addrs.HTTPS == "" {
		return nil
	}

	status := &monitoring.Server{
		Collect: func(c access.Caller, p *monitoring.Page) error { return f.cfg.Backend.As(c).Metrics(p) },
		Ready:   f.cfg.Backend.Ready,
	}
	server := httpserver.New(httpserver.Config{
		Guard:          f.access,
		Audit:          access.Audit{Log: f.cfg.Logs.Logger("access")},
		TLS:            f.tls,
		MaxConns:       f.cfg.Settings.HTTPMaxConnections,
		MaxClientConns: f.cfg.Settings.HTTPMaxConnectionsPerClient,
		Vital:          func(r *http.Request) bool { return r.URL.Path == "/metrics" || consulapi.Vital(r) },
		Handlers: map[string]httpserver.Handler{
			consulapi.Prefix: consulapi.New(consulapi.Config{
				Open:       func(c access.Caller) consulapi.Backend { return f.cfg.Backend.As(c) },
				Left:       func() { f.cfg.Quit(nil) },
				DNSAddr:    dnsAddr,
				Version:    f.cfg.Version,
				Datacenter: f.cfg.Settings.Datacenter,
			}),
			"/metrics":    status,
			"/healthz":    status,
			"/readyz":     status,
			webapi.Prefix: webapi.New(func(c access.Caller) webapi.Backend { return f.cfg.Open(c) }),
			ui.Prefix:     ui.Handler{},
		},
		Log: f.cfg.Logs.Std(),
	})
	f.life.OnStop("HTTP", func(context.Context) error { return server.Close() })

	const withTLS, withoutTLS = true, false
	serve := func(l net.Listener, tls bool) {
		f.life.Go(func() {
			if err := server.Serve(l, tls); err != nil {
				f.cfg.Quit(err)
			}
		})
	}

	l, err := f.listenHTTP()
	if err != nil {
		return err
	}
	if l != nil { // nil if HTTP is off, or if its default address is in use
		f.httpAddr = l.Addr()
		serve(l, withoutTLS)
	}

	if f.cfg.Addrs.HTTPS == "" {
		return nil
	}
	if l, err = f.openListener("HTTPS", f.cfg.Addrs.HTTPS); err != nil {
		return err
	}
	f.httpsAddr = l.Addr()
	serve(l, withTLS)
	return nil
}

// listenHTTP opens the listener without TLS, or returns nil if there is none. As for DNS, the agent
// runs without HTTP if the default address is in use.
func (f *Frontend) listenHTTP() (net.Listener, error) {
	if f.cfg.Addrs.HTTP == "" {
		return nil, nil //nolint:nilnil // no listener is not a fault
	}
	l, err := f.openListener("HTTP", f.cfg.Addrs.HTTP)
	if errno.IsAddrTaken(err) && !f.cfg.Settings.HTTPAddrSet {
		f.cfg.Logs.Logger("http").Warn(
			"no HTTP: the default address is taken, perhaps by Consul or another agent; choose one with -http-addr",
			"addr", f.cfg.Addrs.HTTP)
		return nil, nil //nolint:nilnil // as above
	}
	return l, err
}

// openListener is listen with an error that names the flag.
func (f *Frontend) openListener(what, addr string) (net.Listener, error) {
	l, err := f.listen(addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for %s: %w; choose another address with -%s-addr", what, err, strings.ToLower(what))
	}
	return l, nil
}

// HTTPAddr returns the address of the HTTP server, or nil if there is none.
func (f *Frontend) HTTPAddr() net.Addr { return f.httpAddr }

// WebPage returns the address of the web page, or "" if there is none.
func (f *Frontend) WebPage() string {
	switch {
	case f.httpAddr != nil && f.httpAddr.Network() == "tcp":
		return "http://" + f.httpAddr.String()
	case f.httpsAddr != nil:
		return "https://" + f.httpsAddr.String()
	case f.httpAddr != nil:
		return f.httpAddr.String()
	}
	return ""
}
