package frontend

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/frontend/consulapi"
	"github.com/gossip/gossip/agent/internal/frontend/httpserver"
	"github.com/gossip/gossip/agent/internal/frontend/ui"
	"github.com/gossip/gossip/agent/internal/frontend/webapi"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/ports"
	"github.com/gossip/gossip/agent/x/errno"
)

// StartHTTP serves Consul's API, the web page and the monitoring endpoints on the HTTP and HTTPS
// addresses that are set. dnsAddr returns the DNS address that Consul's API reports, or "".
func (f *Frontend) StartHTTP(dnsAddr func() string) error {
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
				Datacenter: f.cfg.Backend.Datacenter,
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
		started := f.life.Go(func() {
			if err := server.Serve(l, tls); err != nil {
				f.cfg.Quit(err)
			}
		})
		if !started {
			_ = l.Close()
		}
	}

	err := f.listenHTTP(func(l net.Listener) {
		f.httpAddr.Store(new(l.Addr()))
		serve(l, withoutTLS)
	})
	if err != nil {
		return err
	}

	if f.cfg.Addrs.HTTPS == "" {
		return nil
	}
	l, err := f.openListener("HTTPS", f.cfg.Addrs.HTTPS)
	if err != nil {
		return err
	}
	f.httpsAddr = l.Addr()
	serve(l, withTLS)
	return nil
}

// listenHTTP passes the listener without TLS to serve, unless HTTP is off. As for DNS, the agent waits
// in the background if another program has the default address.
func (f *Frontend) listenHTTP(serve func(net.Listener)) error {
	addr := f.cfg.Addrs.HTTP
	if addr == "" {
		return nil
	}

	l, err := f.openListener("HTTP", addr)
	switch {
	case errno.IsAddrTaken(err) && !f.cfg.Settings.HTTPAddrSet:
		f.cfg.Logs.Logger("http").Warn("another program has the default HTTP address; waiting for it", "addr", addr)
		f.cfg.Backend.SetTakenHTTP(addr)
		f.life.Go(func() { f.takeOverHTTP(addr, serve) })
	case err != nil:
		return err
	default:
		serve(l)
	}
	return nil
}

// takeOverHTTP listens on an address when the program that had it is gone.
func (f *Frontend) takeOverHTTP(addr string, serve func(net.Listener)) {
	var vacancy ports.Vacancy
	for life.Sleep(f.life, ports.Interval) == nil {
		if !vacancy.Observe(time.Now(), ports.TakenTCP(addr)) {
			continue
		}
		if l, err := f.listen(addr); err == nil {
			serve(l)
			f.cfg.Backend.SetTakenHTTP("")
			f.cfg.Logs.Logger("http").Info("serving HTTP", "addr", addr)
			return
		}
	}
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
func (f *Frontend) HTTPAddr() net.Addr {
	if addr := f.httpAddr.Load(); addr != nil {
		return *addr
	}
	return nil
}

// WebPage returns the address of the web page, or "" if there is none.
func (f *Frontend) WebPage() string {
	httpAddr := f.HTTPAddr()
	switch {
	case httpAddr != nil && httpAddr.Network() == "tcp":
		return "http://" + httpAddr.String()
	case f.httpsAddr != nil:
		return "https://" + f.httpsAddr.String()
	case httpAddr != nil:
		return httpAddr.String()
	}
	return ""
}
