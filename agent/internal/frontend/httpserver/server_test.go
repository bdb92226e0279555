package httpserver

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/descriptors"
)

// echo answers with the body. PUT needs the level Write, and /v1/public none.
type echo struct{}

func (echo) Level(r *http.Request) access.Level {
	switch {
	case r.URL.Path == "/v1/public":
		return access.None
	case r.Method == http.MethodGet:
		return access.Read
	default:
		return access.Write
	}
}

func (echo) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("wait") {
		<-r.Context().Done()
		return
	}
	_, _ = io.Copy(w, r.Body)
}

// start runs a server and returns its address.
func start(t *testing.T, guard access.Config) string { return startTLS(t, guard, nil) }

func startTLS(t *testing.T, guard access.Config, secure *tls.Config) string {
	t.Helper()
	g, err := access.New(guard)
	if err != nil {
		t.Fatal(err)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{Guard: g, MaxConns: 20, MaxClientConns: 20, TLS: secure, Handlers: map[string]Handler{"/v1/": echo{}}, Log: log.New(io.Discard, "", 0)})
	done := make(chan error, 1)
	go func() { done <- s.Serve(l, secure != nil) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return l.Addr().String()
}

func TestProtection(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	reader, err := access.Add(path, "reader", access.Read)
	if err != nil {
		t.Fatal(err)
	}
	writer, err := access.Add(path, "writer", access.Write)
	if err != nil {
		t.Fatal(err)
	}
	open := start(t, access.Config{Default: access.Operate})
	closed := start(t, access.Config{TokensFile: path})
	both := start(t, access.Config{TokensFile: path, Default: access.Operate})
	proxy := [2]string{"Origin", "http://proxy.example"}
	for _, tc := range []struct {
		name, addr, method, path, host, token string
		page                                  string // the token of the web page
		header                                [2]string
		want                                  int
	}{
		{name: "plain", addr: open, want: 200},
		{name: "localhost", addr: open, host: "localhost:8500", want: 200},
		{name: "IPv6", addr: open, host: "[::1]:8500", want: 200},
		{name: "DNS rebinding", addr: open, host: "evil.example", want: 403},
		{name: "DNS rebinding with an invented token", addr: open, host: "evil.example", token: "any", want: 403},
		{name: "DNS rebinding with an invented token in the URL", addr: open, host: "evil.example", path: "/v1/x?token=any", want: 403},
		{name: "other path", addr: open, path: "/ui/", want: 404},
		{name: "write", addr: open, method: "PUT", want: 200},
		{name: "cross-site write", addr: open, method: "PUT", header: [2]string{"Origin", "https://evil.example"}, want: 403},
		{name: "cross-site write of a new browser", addr: open, method: "PUT", header: [2]string{"Sec-Fetch-Site", "cross-site"}, want: 403},
		{name: "cross-site read", addr: open, header: [2]string{"Sec-Fetch-Site", "cross-site"}, want: 403},
		{name: "page behind a proxy", addr: both, method: "PUT", header: proxy, page: writer, want: 200},
		{name: "the same without a token", addr: both, method: "PUT", header: proxy, want: 403},
		{name: "the same with a token of too low a level", addr: both, method: "PUT", header: proxy, page: reader, want: 403},
		{name: "the same with a wrong token", addr: both, method: "PUT", header: proxy, page: "any", want: 403},
		{name: "the same with an agent without tokens", addr: open, method: "PUT", header: proxy, page: "any", want: 403},
		{name: "the same with a token that the proxy adds", addr: both, method: "PUT", header: proxy, token: writer, want: 403},
		{name: "the same with a wrong token beside that", addr: both, method: "PUT", header: proxy, token: writer, page: "any", want: 403},
		{name: "cross-site write with a token", addr: both, method: "PUT", header: [2]string{"Sec-Fetch-Site", "cross-site"}, page: writer, want: 403},
		{name: "unused token", addr: open, token: "any", want: 200},
		{name: "no token", addr: closed, want: 403},
		{name: "wrong token", addr: closed, token: "wrong", want: 403},
		{name: "public, by the name of the host", addr: closed, path: "/v1/public", host: "consul.example", want: 200},
		{name: "reader", addr: closed, token: reader, want: 200},
		{name: "reader writes", addr: closed, token: reader, method: "PUT", want: 403},
		{name: "writer writes", addr: closed, token: writer, method: "PUT", want: 200},
		{name: "own name with a token", addr: closed, token: writer, host: "consul.example", want: 200},
		{name: "bearer", addr: closed, header: [2]string{"Authorization", "Bearer " + reader}, want: 200},
		{name: "in the URL", addr: closed, path: "/v1/x?token=" + reader, want: 200},
	} {
		if tc.method == "" {
			tc.method = http.MethodGet
		}
		if tc.path == "" {
			tc.path = "/v1/x"
		}
		r, err := http.NewRequestWithContext(t.Context(), tc.method, "http://"+tc.addr+tc.path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = tc.host
		if tc.token != "" {
			r.Header.Set("X-Consul-Token", tc.token)
		}
		if tc.page != "" {
			r.Header.Set(pageToken, tc.page)
		}
		if tc.header[0] != "" {
			r.Header.Set(tc.header[0], tc.header[1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != tc.want || resp.Header.Get("X-Content-Type-Options") != "nosniff" ||
			resp.Header.Get("Access-Control-Allow-Origin") != "" || strings.Contains(string(body), writer) {
			t.Errorf("%s: got %d %s, want %d", tc.name, resp.StatusCode, body, tc.want)
		}
	}
}

// A client that sends too much does not reach the handler.
func TestBody(t *testing.T) {
	t.Parallel()
	addr := start(t, access.Config{Default: access.Operate})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+addr+"/v1/x", strings.NewReader(strings.Repeat("x", maxBody+1)))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("large body: got %d, want 413", resp.StatusCode)
	}
}

// Answers of all lengths arrive unchanged, although writes are combined.
func TestLongAnswers(t *testing.T) {
	t.Parallel()
	addr := start(t, access.Config{Default: access.Operate})
	for text := ""; len(text) < 5*bufferSize; text += strings.Repeat(fmt.Sprint(len(text)), 50) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+addr+"/v1/x", strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || string(got) != text {
			t.Fatalf("the answer of %d bytes differs: got %d bytes, %v", len(text), len(got), err)
		}
	}
}

// Close ends requests that wait, and connections that send nothing.
func TestClose(t *testing.T) {
	t.Parallel()
	addr := start(t, access.Config{Default: access.Operate})
	for _, text := range []string{"", "GET /v1/x?wait HTTP/1.1\r\nHost: localhost\r\n\r\n", "PUT /v1/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nx"} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprint(conn, text); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { // runs before the server is closed, as the last cleanup runs first
			_ = conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			if _, err := bufio.NewReader(conn).ReadByte(); err == nil {
				t.Errorf("%q was answered", text)
			}
		})
	}
}

// pipes is a listener in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// remote is a connection from 10.0.0.host.
type remote struct {
	net.Conn
	host byte
}

func (r remote) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, r.host)} }

const blocking = "GET /v1/x?wait&token=s HTTP/1.1\r\nHost: a\r\n\r\n"

const maxClientConns = 5

// client is a connection to a server in virtual time.
type client struct {
	net.Conn
	answer atomic.Pointer[string] // set when the server has closed it
}

func (c *client) open() bool {
	synctest.Wait()
	return c.answer.Load() == nil
}

// virtual starts a server in virtual time. send opens a connection.
func virtual(t *testing.T, limit int, logs io.Writer) (send func(host byte, text string) *client) {
	g, err := access.New(access.Config{Secret: "s"})
	if err != nil {
		t.Fatal(err)
	}
	l := make(pipes)
	vital := func(r *http.Request) bool { return r.Method == http.MethodPut }
	s := New(Config{Guard: g, Vital: vital, MaxConns: limit, MaxClientConns: maxClientConns, Handlers: map[string]Handler{"/v1/": echo{}}, Log: log.New(logs, "", 0)})
	go func() { _ = s.Serve(l, false) }()
	t.Cleanup(func() {
		_ = s.Close()
		time.Sleep(time.Second) // net/http lingers after an unread body
	})
	return func(host byte, text string) *client {
		near, far := net.Pipe()
		l <- remote{far, host}
		c := &client{Conn: near}
		go func() {
			_, _ = io.WriteString(c, text)
			answer, _ := io.ReadAll(c)
			c.answer.Store(new(string(answer)))
		}()
		synctest.Wait()
		return c
	}
}

func TestSlowClients(t *testing.T) {
	t.Parallel()
	const body = " HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nx"
	for _, text := range []string{"", "GET /", "PUT /v1/x" + body, "PUT /v1/x?token=s" + body, "PUT /v1/public" + body, "PUT /none" + body} {
		synctest.Test(t, func(t *testing.T) {
			send := virtual(t, 2, io.Discard)
			first, slow := send(1, blocking), send(2, text)
			time.Sleep(readTimeout + time.Second)
			if slow.open() || !first.open() {
				t.Errorf("%q: after the time limit, open is %v, and %v for a blocking query", text, slow.open(), first.open())
			}
			slow = send(2, text)
			second := send(1, blocking)
			time.Sleep(refusalTime)
			if slow.open() || !first.open() || !second.open() {
				t.Errorf("%q does not make room for a blocking query", text)
			}
			if send(1, blocking).open() {
				t.Error("a connection above the limit stays open")
			}
		})
	}
}

func TestLimitOfOneClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		send := virtual(t, 100, io.Discard)
		other, oldest, next := send(1, "G"), send(2, "G"), send(2, "G")
		for range maxClientConns - 1 {
			send(2, "G")
		}
		time.Sleep(refusalTime)
		if !other.open() || oldest.open() || !next.open() {
			t.Errorf("open: %v, %v, %v; want only the client's oldest connection closed", other.open(), oldest.open(), next.open())
		}
		for range descriptors.HTTPRefused.Cap(maxRefused) + 1 {
			send(2, "G")
		}
		if next.open() {
			t.Errorf("more than %d refused connections are open", maxRefused)
		}
	})
}

func TestRefusalsNameTheSetting(t *testing.T) {
	t.Parallel()
	for limit, reason := range map[int]string{
		100:                "too many connections from 10.0.0.1: http_max_connections_per_client is 5",
		maxClientConns - 1: "too many connections: http_max_connections is 4",
	} {
		synctest.Test(t, func(t *testing.T) {
			var logs strings.Builder
			send := virtual(t, limit, &logs)
			late := send(1, "") // its request arrives after the others
			for range min(limit, maxClientConns) {
				if !send(1, blocking).open() {
					t.Fatal("a blocking query within the limit was refused")
				}
			}
			_, _ = io.WriteString(late, blocking)
			for _, c := range []*client{late, send(1, blocking), send(1, blocking)} {
				if c.open() {
					t.Fatal("a blocking query above the limit waits")
				}
				if got := *c.answer.Load(); !strings.HasPrefix(got, "HTTP/1.1 429 ") || !strings.Contains(got, reason) {
					t.Errorf("got %q, want 429 with %q", got, reason)
				}
			}
			if strings.Count(logs.String(), reason) != 1 {
				t.Errorf("got the log %q, want one line with %q", &logs, reason)
			}
		})
	}
}

func TestVitalRequestsAboveTheLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{100, maxClientConns - 1} {
		synctest.Test(t, func(t *testing.T) {
			send := virtual(t, limit, io.Discard)
			for range maxClientConns {
				send(1, blocking)
			}
			const rest = " HTTP/1.1\r\nHost: a\r\n\r\n"
			for _, request := range []string{"PUT /v1/x?token=s", "GET /v1/public"} {
				if c := send(1, request+rest); c.open() || !strings.HasPrefix(*c.answer.Load(), "HTTP/1.1 200 ") {
					t.Errorf("%s: want the status 200 and a closed connection", request)
				}
			}
			slow := send(1, "PUT /v1/x?wait&token=s"+rest)
			for range maxRefused + 1 {
				send(1, blocking)
			}
			if time.Sleep(2 * refusalTime); !slow.open() {
				t.Error("a slow answer was cut off")
			}
			if time.Sleep(reserveTime); slow.open() {
				t.Error("a request keeps its place in the reserve")
			}
		})
	}
}

func TestClientCertificates(t *testing.T) {
	t.Parallel()
	cert, key, server := certificate.Files(t)
	ca, _, old := certificate.Files(t)
	nextCA, _, next := certificate.Files(t)
	cfg, err := LoadTLS(cert, key, ca, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	addr := startTLS(t, access.Config{Names: map[string]access.Level{"test": access.Read}}, cfg)
	status := func(method string, of []tls.Certificate) int { // 0: no connection
		r, err := http.NewRequestWithContext(t.Context(), method, "https://"+addr+"/v1/x", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		trusting := server.Clone()
		trusting.Certificates = of
		resp, err := (&http.Transport{TLSClientConfig: trusting, DisableKeepAlives: true}).RoundTrip(r)
		if err != nil {
			return 0
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	got := [...]int{status("GET", old.Certificates), status("PUT", old.Certificates), status("GET", next.Certificates), status("GET", nil)}
	if want := [...]int{200, 403, 0, 0}; got != want {
		t.Errorf("read, write, other authority, no certificate: got %v, want %v", got, want)
	}
	if err := os.Rename(nextCA, ca); err != nil {
		t.Fatal(err)
	}
	harness.Within(t, time.Minute, 50*time.Millisecond, harness.That("the new authority", func() bool { return status("GET", next.Certificates) == 200 }))
	if got := status("GET", old.Certificates); got != 0 {
		t.Errorf("the removed authority: got status %d", got)
	}
	if _, err := LoadTLS(cert, key, key, nil); err == nil || !strings.Contains(err.Error(), "no certificate") {
		t.Errorf("a key as authority: got %v", err)
	}
}

func TestConnectionWithoutARequestGivesUpItsPlace(t *testing.T) {
	t.Parallel()
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			send := virtual(t, 1, io.Discard)
			first := send(1, "GET /v1/x?token=s HTTP/1.1\r\nHost: a\r\n\r\n")
			if closes {
				first = send(1, blocking)
				_ = first.Close()
			}
			synctest.Wait()

			if !send(2, blocking).open() || first.open() {
				t.Errorf("the first client has closed: %t; it keeps its place", closes)
			}
		})
	}
}

// Programs on this host share an address.
func TestLimitOfOneClientSparesThisHost(t *testing.T) {
	t.Parallel()
	s := New(Config{MaxConns: 10, MaxClientConns: 1, Log: log.New(io.Discard, "", 0)})
	for range 2 {
		c := s.conns.accept(t.Context(), &peerConn{ip: "127.0.0.1"}).Value(connKey{}).(*conn)
		if refusal := s.conns.use(c); refusal != "" {
			t.Error(refusal)
		}
	}
}
