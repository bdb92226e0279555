package lbtest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// Wrap makes a listener that expects something before or around requests.
type Wrap func(testing.TB, net.Listener) net.Listener

// OverTLS expects TLS.
func OverTLS(t testing.TB, l net.Listener) net.Listener {
	t.Helper()
	srv := httptest.NewTLSServer(http.NotFoundHandler()) // for its certificate
	defer srv.Close()
	return tls.NewListener(l, &tls.Config{Certificates: srv.TLS.Certificates})
}

// AfterProxyLine expects the line of the PROXY protocol before each connection.
func AfterProxyLine(_ testing.TB, l net.Listener) net.Listener { return proxied{l} }

type proxied struct{ net.Listener }

func (p proxied) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	return &proxiedConn{Conn: conn}, err
}

type proxiedConn struct {
	net.Conn
	once sync.Once
	in   *bufio.Reader
	err  error
}

func (c *proxiedConn) Read(b []byte) (int, error) {
	c.once.Do(func() {
		c.in = bufio.NewReader(c.Conn)
		line, err := c.in.ReadString('\n')
		c.err = err
		if err == nil && !strings.HasPrefix(line, "PROXY ") {
			c.err = fmt.Errorf("no PROXY line but %q", line)
		}
	})
	if c.err != nil {
		return 0, c.err
	}
	return c.in.Read(b)
}
