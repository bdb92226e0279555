package httpserver

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/access"
)

// spy has the levels of echo, and records the caller of the last request that has reached it.
type spy struct {
	echo
	caller *access.Caller
	during func() // optional; runs during each request
}

func (s *spy) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	s.caller = new(access.CallerOf(r.Context()))
	if s.during != nil {
		s.during()
	}
}

// peerConn is a connection from an address. It carries no data.
type peerConn struct {
	net.Conn
	ip     string
	closed bool
}

func (c *peerConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip)} }
func (c *peerConn) Close() error         { c.closed = true; return nil }

// direct is a server without a listener.
type direct struct {
	*Server
	spy   spy
	conn  peerConn
	audit bytes.Buffer
}

// newDirect returns a server with a connection from its own host.
func newDirect(t *testing.T, rules access.Config) *direct {
	t.Helper()
	g, err := access.New(rules)
	if err != nil {
		t.Fatal(err)
	}
	d := &direct{conn: peerConn{ip: "127.0.0.1"}}
	d.Server = New(Config{
		Guard:          g,
		Audit:          access.Audit{Log: hclog.New(&hclog.LoggerOptions{Output: &d.audit})},
		Handlers:       map[string]Handler{"/v1/": &d.spy},
		Log:            log.New(io.Discard, "", 0),
		MaxConns:       100,
		MaxClientConns: 100,
	})
	return d
}

// send serves a request, and returns the answer.
func (d *direct) send(r *http.Request) *httptest.ResponseRecorder {
	d.spy.caller = nil
	w := httptest.NewRecorder()
	d.serve(w, r.WithContext(d.conns.accept(r.Context(), &d.conn)))
	return w
}

// level returns the level with which a request reaches the handler, or "refused".
func (d *direct) level(r *http.Request) string {
	if w := d.send(r); w.Code == http.StatusForbidden && d.spy.caller == nil {
		return "refused"
	}
	return d.spy.caller.Level.String()
}

// request returns a request for localhost. Each header has the form "Name: value".
func request(t *testing.T, method, path string, headers ...string) *http.Request {
	r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, nil)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	return r
}

const (
	fromCheck       = access.CheckHeader + ": 1"
	fromScopedCheck = access.ScopedCheckHeader + ": 1"
	withSecret      = "X-Consul-Token: secret"
)

func TestOtherHostHasOnlyItsCredentials(t *testing.T) {
	t.Parallel()
	for ip, want := range map[string]string{
		"127.0.0.2": "write", "::1": "write", "192.0.2.1": "refused", "2001:db8::1": "refused",
	} {
		d := newDirect(t, access.Config{Default: access.Write, Secret: "secret"})
		d.conn.ip = ip
		if got := d.level(request(t, "GET", "/v1/x", "X-Forwarded-For: 127.0.0.1")); got != want {
			t.Errorf("%s without a token: got %s, want %s", ip, got, want)
		}
		if got := d.level(request(t, "GET", "/v1/x", withSecret)); got != "operate" {
			t.Errorf("%s with a token: got %s", ip, got)
		}
	}
}

func TestLocalClientMustNameThisHost(t *testing.T) {
	t.Parallel()
	own, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	d := newDirect(t, access.Config{Default: access.Read})
	for host, want := range map[string]string{
		"": "read", "LOCALHOST.": "read", "[::1]": "read", "192.0.2.1:80": "read", own: "read",
		"localhost.example": "refused", "127.0.0.1.example:80": "refused",
	} {
		r := request(t, "GET", "/v1/x")
		r.Host = host
		if got := d.level(r); got != want {
			t.Errorf("%q: got %s, want %s", host, got, want)
		}
	}
}

// A client could otherwise gain rights by registering a check that calls the agent.
func TestHealthCheckWithoutATokenMayOnlyRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		local   access.Level
		method  string
		headers []string
		want    string
	}{
		{access.Operate, "GET", nil, "operate"},
		{access.Operate, "GET", []string{fromCheck}, "read"},
		{access.Operate, "PUT", []string{fromCheck}, "refused"},
		{access.None, "GET", []string{fromCheck}, "refused"},
		{access.Operate, "GET", []string{fromCheck, fromScopedCheck}, "refused"},
		{access.Operate, "GET", []string{fromCheck, withSecret}, "operate"},
		{access.Operate, "PUT", []string{fromCheck, fromScopedCheck, withSecret}, "operate"},
		{access.Operate, "PUT", []string{fromCheck, "X-Consul-Token: local"}, "refused"},
	} {
		d := newDirect(t, access.Config{Default: tt.local, Secret: "secret", LocalToken: "local"})
		if got := d.level(request(t, tt.method, "/v1/x", tt.headers...)); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestOtherSiteMayOnlyLinkToTheAgent(t *testing.T) {
	t.Parallel()
	const proxy, page = "Origin: http://proxy.example", pageToken + ": secret"
	d := newDirect(t, access.Config{Default: access.Write, Secret: "secret"})
	for _, tt := range []struct {
		method, path string
		headers      []string
		want         string
	}{
		{"GET", "/v1/x", []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"}, "write"},
		{"GET", "/v1/x", []string{"Sec-Fetch-Site: same-origin", "Sec-Fetch-Dest: empty"}, "write"},
		{"GET", "/v1/x", []string{"Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: image"}, "refused"},
		{"PUT", "/v1/x", []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document", page}, "refused"},
		{"PUT", "/v1/x", []string{proxy, page}, "operate"},
		{"PUT", "/v1/public", []string{proxy, page}, "refused"}, // the token would not be verified
		{"PUT", "/v1/public", nil, "none"},
	} {
		if got := d.level(request(t, tt.method, tt.path, tt.headers...)); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

// A browser presents its certificate for any page.
func TestCertificateDoesNotCountForAnotherOrigin(t *testing.T) {
	t.Parallel()
	d := newDirect(t, access.Config{Names: map[string]access.Level{"alice": access.Write}})
	for origin, want := range map[string]string{"http://localhost": "write", "http://other.example": "refused"} {
		r := request(t, "PUT", "/v1/x", "Origin: "+origin, pageToken+": any")
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{DNSNames: []string{"alice"}}}}}
		if got := d.level(r); got != want {
			t.Errorf("%s: got %s, want %s", origin, got, want)
		}
	}
}

func TestTokenThatCannotBeCheckedIsToldToRetry(t *testing.T) {
	t.Parallel()
	notReady := func() (*access.ClusterTokens, error) { return nil, errors.New("not ready") }
	d := newDirect(t, access.Config{Cluster: notReady, Default: access.Operate})
	w := d.send(request(t, "GET", "/v1/x", withSecret))
	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" || d.spy.caller != nil {
		t.Errorf("got %d with %v, and the caller %+v", w.Code, w.Header(), d.spy.caller)
	}
}

func TestRefusalIsLoggedWithoutTheToken(t *testing.T) {
	t.Parallel()
	for _, site := range []string{"same-origin", "cross-site"} {
		d := newDirect(t, access.Config{Secret: "secret"})
		r := request(t, "GET", "/v1/x?token=mistyped", "Sec-Fetch-Site: "+site)
		d.send(r)
		got := d.audit.String()
		if !strings.Contains(got, r.RemoteAddr) || !strings.Contains(got, "/v1/x") || strings.Contains(got, "mistyped") {
			t.Errorf("%s: got %q", site, got)
		}
	}
}

func TestLossOfRightsEndsARequest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		method  string
		headers []string
		ends    bool
	}{
		{"GET", nil, true},
		{"PUT", []string{withSecret}, true},
		{"PUT", nil, false}, // it may be the reload itself
	} {
		d := newDirect(t, access.Config{Default: access.Operate, Secret: "secret"})
		revoke, err := d.cfg.Guard.Prepare(access.Config{Secret: "new"})
		if err != nil {
			t.Fatal(err)
		}
		d.spy.during = revoke
		d.send(request(t, tt.method, "/v1/x", tt.headers...))
		if d.conn.closed != tt.ends {
			t.Errorf("%+v: closed is %t", tt, d.conn.closed)
		}
	}
}

func TestOnlyACompleteBodyWithinItsLimitReachesTheHandler(t *testing.T) {
	t.Parallel()
	d := newDirect(t, access.Config{Default: access.Operate})
	for i, tt := range []struct {
		method string
		body   io.Reader
		want   int
	}{
		{"GET", bytes.NewReader(make([]byte, 64<<10)), http.StatusOK},
		{"GET", bytes.NewReader(make([]byte, 64<<10+1)), http.StatusRequestEntityTooLarge},
		{"PUT", bytes.NewReader(make([]byte, 1<<20)), http.StatusOK},
		{"PUT", bytes.NewReader(make([]byte, 1<<20+1)), http.StatusRequestEntityTooLarge},
		{"PUT", iotest.ErrReader(io.ErrUnexpectedEOF), http.StatusBadRequest},
	} {
		w := d.send(httptest.NewRequestWithContext(t.Context(), tt.method, "http://localhost/v1/x", tt.body))
		if w.Code != tt.want || (d.spy.caller != nil) != (tt.want == http.StatusOK) {
			t.Errorf("case %d: got %d, and the caller %+v", i, w.Code, d.spy.caller)
		}
	}
}

// The handler decides which level a request needs.
func TestHandlerOfTheLongestPrefixAnswers(t *testing.T) {
	t.Parallel()
	want := &spy{}
	s := New(Config{Handlers: map[string]Handler{
		"/":       echo{},
		"/v1/":    echo{},
		"/v1/a":   want,
		"/v1/ab/": echo{},
	}})
	for range 100 { // the server reads the prefixes in a random order
		if got := s.handler("/v1/ab"); got != want {
			t.Fatalf("got %T", got)
		}
	}
}

// A check runs as the agent's user, which is an administrator. An agent without tokens ignores the
// token that a check sends, so that token must not lift the limit.
func TestHealthCheckWithAnIgnoredTokenMayOnlyRead(t *testing.T) {
	t.Parallel()
	d := newDirect(t, access.Config{Admins: func(net.Conn) access.User { return access.User{Name: "gossip", Admin: true} }})
	for method, want := range map[string]string{"GET": "read", "PUT": "refused"} {
		if got := d.level(request(t, method, "/v1/x", fromCheck, "X-Consul-Token: any")); got != want {
			t.Errorf("%s: got %s, want %s", method, got, want)
		}
	}
}
