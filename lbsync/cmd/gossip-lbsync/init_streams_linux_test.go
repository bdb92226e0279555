package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// streamHeaders has the headers of each kind of request, by its name.
var streamHeaders = map[string][]string{
	"a page":      nil,
	"events":      {"Accept", "text/event-stream"},
	"a WebSocket": {"Connection", "Upgrade", "Upgrade", "websocket"},
}

// streamURI would change if nginx decoded it, and encoded it again.
const streamURI = "/a%2Fb//c?d=%26"

// streamSite is a site of nginx whose service has pages, server-sent events and WebSockets.
type streamSite struct {
	frontSite
	file    string // below etc
	written string // by init
}

func newStreamSite(t *testing.T) *streamSite {
	s := untidyNginx(t, `
		map $remote_addr $limited { `+clientIP+` yes; }
		limit_req_zone $limited zone=requests:1m rate=1r/m;
		limit_conn_zone $limited zone=connections:1m;`)
	if err := os.Chmod(filepath.Dir(s.run), 0o711); err != nil { // nginx's user reads the passwords
		t.Fatal(err)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/user" {
			fmt.Fprintln(w, r.Header["X-User"], r.Header["X-Forwarded-For"])
			return
		}
		if r.Header.Get("Upgrade") != "" {
			mirror("web")(w, r)
			return
		}
		w.Header().Set("Transfer-Encoding", "identity") // chunks can pass a buffer of nginx
		w.Header().Set("X-Accel-Buffering", "no")
		fmt.Fprintln(w, r.RequestURI)
		if r.Header.Get("Accept") == "text/event-stream" {
			_ = http.NewResponseController(w).Flush()
			select {
			case <-r.Context().Done():
			case <-t.Context().Done():
			case <-time.After(20 * time.Second):
				t.Error("nginx has buffered an event")
			}
		}
	}))
	t.Cleanup(server.Close)
	s.offer("web", server.Listener.Addr().String())
	s.must("web")

	file := fmt.Sprintf("conf.d/zz-web-%d.conf", portOf(s.plain))
	return &streamSite{frontSite: s, file: file, written: s.read(filepath.Join(s.etc, file))}
}

// below adds a line to a site, below the first line that begins with a text.
func below(site, beginning, line string) string {
	at := regexp.MustCompile(`(?m)^\s*` + regexp.QuoteMeta(beginning) + `.*\n`).FindStringIndex(site)[1]
	return site[:at] + line + "\n" + site[at:]
}

// load replaces the site, and reloads nginx. The site gets a new port, so that no old worker
// answers.
func (s *streamSite) load(site string) {
	s.Helper()
	s.plain = lbtest.FreeAddr(s.T, "127.0.0.1")
	site = regexp.MustCompile(`listen .*;`).ReplaceAllString(site, "listen "+s.plain+";")
	site = below(site, "server_name", "location = /loaded { return 204; }")
	site = below(site, "server_name", "location = /auth { if ($limited) { return 401; } return 204; }")
	lbtest.Write(s.T, s.etc, s.file, site)

	var pid int
	if _, err := fmt.Sscan(s.read(s.path("pid")), &pid); err != nil {
		s.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGHUP); err != nil {
		s.Fatal(err)
	}
	s.gets(" 204 ", proxyIP, "http://shop.test/loaded")
}

// open sends a kind of request. Only proxyIP knows the password.
func (s *streamSite) open(from, kind string) *http.Response {
	s.Helper()
	var headers []string
	if from == proxyIP {
		headers = []string{"Authorization", "Basic dXNlcjpzZWNyZXQ="} // user:secret
	}
	resp, err := s.send(from, "http://shop.test"+streamURI, append(headers, streamHeaders[kind]...)...)
	if err != nil {
		s.Fatal(err)
	}
	return resp
}

// refuses checks that each kind of request from clientIP gets a status.
func (s *streamSite) refuses(rule string, status int) {
	s.Helper()
	for kind := range streamHeaders {
		resp := s.open(clientIP, kind)
		resp.Body.Close()
		if resp.StatusCode != status {
			s.Errorf("%s: a request for %s gets %s, want %d", rule, kind, resp.Status, status)
		}
	}
}

// streams checks that each kind of request from proxyIP works.
func (s *streamSite) streams(rule string) {
	s.Helper()
	for kind := range streamHeaders {
		resp := s.open(proxyIP, kind)
		if socket, ok := resp.Body.(io.ReadWriteCloser); ok {
			s.exchange(socket, "hello\n", "hello\n")
			continue
		}

		line, err := bufio.NewReader(resp.Body).ReadString('\n')
		resp.Body.Close()
		if line != streamURI+"\n" || kind == "a WebSocket" {
			s.Errorf("%s: a request for %s gets %q, %v", rule, kind, line, err)
		}
	}
}

func TestAccessRulesApplyToStreams(t *testing.T) {
	s := newStreamSite(t)
	users := lbtest.Write(t, s.run, "users", "user:{PLAIN}secret\n")
	if err := os.Chmod(users, 0o644); err != nil {
		t.Fatal(err)
	}
	password := "auth_basic shop; auth_basic_user_file " + users + ";"

	for _, c := range []struct {
		rule   string
		status int
	}{
		{"allow " + proxyIP + "; deny all;", http.StatusForbidden},
		{password, http.StatusUnauthorized},
		{"satisfy any; deny all; " + password, http.StatusUnauthorized},
		{"auth_request /auth;", http.StatusUnauthorized},
		{"if ($limited) { return 410; }", http.StatusGone},
	} {
		// In the server block, and at the start and the end of `location /`.
		for _, place := range []string{"server_name", "location / {", "proxy_pass"} {
			s.load(below(s.written, place, c.rule))
			s.refuses(c.rule+" below "+place, c.status)
			s.streams(c.rule + " below " + place)
		}
	}

	s.load(below(s.written, "location / {", "limit_except POST { deny all; }"))
	s.refuses("limit_except POST", http.StatusForbidden)
	s.load(below(s.written, "location / {", "limit_except GET { deny all; }"))
	s.streams("limit_except GET")
}

func TestLimitsCountStreamsOnce(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"limit_req zone=requests;", "limit_conn connections 1;"} {
		for _, place := range []string{"server_name", "location / {"} {
			t.Run("", func(t *testing.T) {
				s := newStreamSite(t)
				s.load(below(s.written, place, rule))
				first := s.open(clientIP, "a WebSocket")
				defer first.Body.Close()
				if first.StatusCode != http.StatusSwitchingProtocols {
					t.Errorf("%s below %s: the first request gets %s", rule, place, first.Status)
				}
				s.refuses(rule+" below "+place, http.StatusServiceUnavailable)
				s.streams(rule + " below " + place)
			})
		}
	}
}

func TestHeadersOfLocationApplyToStreams(t *testing.T) {
	s := newStreamSite(t)
	s.load(below(s.written, "location / {", "proxy_set_header X-User guest;"))
	for kind, headers := range streamHeaders {
		resp, err := s.send(clientIP, "http://shop.test/user", append([]string{"X-User", "admin"}, headers...)...)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if string(body) != "[guest] [127.0.0.1]\n" {
			t.Errorf("for %s, the service gets %q, %v", kind, body, err)
		}
	}
}

func TestPagesKeepSettingsOfLocation(t *testing.T) {
	s := newStreamSite(t)
	for setting, want := range map[string]string{
		"add_header Location mine;":                   "200 mine" + streamURI,
		"if ($limited) { add_header Location mine; }": "200 mine" + streamURI,
		"rewrite ^ /other break;":                     "200 /other?d=%26",
	} {
		s.load(below(s.written, "location / {", setting))
		s.gets(want, clientIP, "http://shop.test"+streamURI)
	}

	s.load(strings.Replace(s.written, "http://web;", "http://web/prefix/;", 1))
	s.gets("200 /prefix/page", clientIP, "http://shop.test/page")
}
