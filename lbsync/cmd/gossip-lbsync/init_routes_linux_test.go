package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/setup"

	"github.com/gossip/gossip/agent/agenttest"
)

// frontSite is a load balancer whose services web and api answer with what they get.
type frontSite struct {
	initSite
	kind, plain, secure, certbot string
}

func portOf(addr string) uint16 { return netip.MustParseAddrPort(addr).Port() }

func forBothBalancers(t *testing.T, test func(frontSite)) {
	t.Parallel()
	for _, kind := range []string{"haproxy", "nginx"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := frontSite{newInitSite(t), kind, lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1"), lbtest.Web(t, "certbot").Listener.Addr().String()}
			if kind == "nginx" {
				s.startNginx()
			} else {
				s.startHAProxy("global\n zero-warning\ndefaults\n mode http\n timeout connect 2s\n timeout client 10s\n timeout server 10s\n option forwardfor\n default-server check send-proxy\n")
			}
			for _, name := range []string{"web", "api"} {
				server := httptest.NewServer(mirror(name))
				t.Cleanup(server.Close)
				s.offer(name, server.Listener.Addr().String())
			}
			test(s)
		})
	}
}

func (s initSite) offer(service, addr string) {
	if err := agenttest.Client(s.T, s.agent).UpdateTags(s.Context(), map[string]string{"svc:" + service: fmt.Sprint(portOf(addr))}, nil); err != nil {
		s.Fatal(err)
	}
}

func mirror(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "websocket" || !strings.EqualFold(r.Header.Get("Connection"), "upgrade") {
			fmt.Fprintln(w, name, r.Host, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Host"])
		} else if conn, buffer, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: x\r\n\r\n")
			_, _ = io.Copy(conn, buffer.Reader)
		}
	}
}

// try returns a run of init with the ports of the test. The line begins with the service.
func (s frontSite) try(line string) func() result {
	return func() result {
		_, opt, err := parse(append([]string{"init", s.kind, "-listen", s.plain, "-pid-file", s.path("pid"), "-service"}, strings.Fields(line)...))
		if err != nil {
			s.Fatal(err)
		}
		var out output
		r, host := opt.setup, initHost(invocation{opt: opt, stdout: &out, stderr: io.Discard})
		r.Kind, r.Config, r.DryRun, r.Timeout = s.kind, s.config, opt.dryRun, opt.timeout
		host.TLSPort, host.CertbotPort = portOf(s.secure), portOf(s.certbot)
		if err = r.Check(); err == nil {
			err = setup.Run(s.Context(), r, host)
		}
		if err != nil {
			return result{exitError, out.String(), err.Error()}
		}
		return result{exitOK, out.String(), ""}
	}
}

// must runs init, and checks that a second run changes nothing.
func (s frontSite) must(line string) {
	s.Helper()
	if r := s.try(line)(); r.code != exitOK {
		s.Fatalf("%s: %+v", line, r)
	}
	s.unchanged(exitOK, "Nothing to change", s.try(line))
}

// send sends a request from an address, with pairs of header names and values.
func (s frontSite) send(from, url string, headers ...string) (*http.Response, error) {
	req, to := httptest.NewRequest(http.MethodGet, url, nil), s.plain
	if req.RequestURI = ""; req.URL.Scheme == "https" {
		to = s.secure
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	return (&http.Transport{DisableKeepAlives: true, ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext(ctx, network, to)
		}}).RoundTrip(req)
}

// gets waits for an answer, because an old worker may still accept a connection after a reload.
func (s frontSite) gets(want, from, url string, headers ...string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		resp, err := s.send(from, url, headers...)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if got := fmt.Sprintf("%s %d %s%s", resp.Proto, resp.StatusCode, resp.Header.Get("Location"), body); !strings.Contains(got, want) {
			return fmt.Errorf("%s: got %q, want %q", url, got, want)
		}
		return err
	})
}

func (s frontSite) certificate(names ...string) (cert, key string) {
	return lbtest.Certificate(s.T, nil, time.Now().Add(time.Hour), names...)
}

const clientIP, proxyIP = "127.0.0.1", "127.0.0.9"

// Behind a proxy that ends TLS, an application that gets "http" redirects for ever.
func TestInitPassesHeaders(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		const url = "http://shop.test/"
		claims := []string{"X-Forwarded-For", "192.0.2.1, 192.0.2.2", "X-Forwarded-Proto", "https", "X-Forwarded-Host", "claimed"}
		s.must("web")
		s.gets("200 web shop.test [192.0.2.1, 192.0.2.2, 127.0.0.9] [https] [claimed]", proxyIP, url, claims...)
		s.gets("200 web shop.test [127.0.0.1] [http] []", clientIP, url)
		s.must("web -trusted-proxy " + proxyIP)
		s.gets("200 web shop.test [192.0.2.1, 192.0.2.2] [https] [claimed]", proxyIP, url, claims...)
		s.gets("200 web shop.test [127.0.0.1] [http] []", clientIP, url, claims...)
	})
}

func (s initSite) exchange(conn io.ReadWriteCloser, question, want string) {
	s.Helper()
	defer conn.Close()
	fmt.Fprint(conn, question)
	if got, err := bufio.NewReader(conn).ReadString('\n'); got != want {
		s.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestInitTCP(t *testing.T) {
	t.Parallel()
	program, s := lbtest.Program(t, "redis-server"), newInitSite(t)
	redis, listen := lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1")
	process := lbtest.Start(t, program, "--bind", "127.0.0.1", "--port", fmt.Sprint(portOf(redis)), "--save", "", "--dir", s.run)
	s.startHAProxy("global\n zero-warning\ndefaults\n mode http\n log stdout local0\n option httplog\n timeout client 10s\n timeout server 10s\n")
	s.offer("api", redis)
	lbtest.Eventually(t, func() error {
		if !strings.Contains(process.Output(), "Ready to accept") {
			return fmt.Errorf("redis has printed: %s", process.Output())
		}
		return nil
	})
	s.unchanged(exitError, "with -mode tcp", func() result { return s.init("haproxy", "api", listen) })
	r := s.init("haproxy", "api", listen, "-mode", "tcp")
	conn, err := net.Dial("tcp", listen)
	if r.code != exitOK || err != nil {
		t.Fatalf("got %+v, %v", r, err)
	}
	s.exchange(conn, "PING\r\n", "+PONG\r\n")
	s.unchanged(exitOK, "Nothing to change", func() result { return s.init("haproxy", "api", listen, "-mode", "tcp") })
	s.unchanged(exitError, "cannot extend", func() result { return s.init("haproxy", "web", listen, "-host", "shop.test") })
	if r := s.init("haproxy", "api", listen, "-remove"); r.code != exitOK || strings.Contains(s.read(s.config), "backend") {
		t.Errorf("got %+v", r)
	}
}
