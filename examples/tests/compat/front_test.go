package compat

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

const clientIP, proxyIP = "127.0.0.8", "127.0.0.9"

var (
	balancerKinds = []string{"haproxy", "nginx"}

	// forwarded is what a proxy sends that ends TLS. Any client can claim the same.
	forwarded = http.Header{
		"Forwarded":          {"for=192.0.2.1;proto=https"},
		"X-Forwarded-For":    {"192.0.2.1"},
		"X-Forwarded-Host":   {"shop.example.com"},
		"X-Forwarded-Port":   {"443"},
		"X-Forwarded-Prefix": {"/shop"},
		"X-Forwarded-Proto":  {"https"},
		"X-Forwarded-Ssl":    {"on"},
		"X-Real-Ip":          {"192.0.2.1"},
	}
)

// application answers with the request that it gets. /secure requires HTTPS, as Django does.
func application(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/grpc.") { // init asks whether the service speaks gRPC
		w.Header().Set("Content-Type", "application/grpc")
	}
	if r.URL.Path == "/secure" && r.Header.Get("X-Forwarded-Proto") != "https" {
		w.Header().Set("Location", "https://web.test/secure")
		w.WriteHeader(http.StatusMovedPermanently)
	}
	body, _ := io.ReadAll(r.Body) // the answer shows what is missing
	fmt.Fprintf(w, "request: %s %s %q\nHost: %s\n", r.Method, r.RequestURI, body, r.Host)
	_ = r.Header.Write(w)
}

// front is a running HAProxy or nginx for 'gossip-lbsync init'. The service web is application.
type front struct {
	*balancer
	kind, listen string
}

// kindsFor returns the load balancers that have these options of init.
func kindsFor(options string) []string {
	if strings.Contains(options, "-mode=") {
		return []string{"haproxy"}
	}
	return balancerKinds
}

func newFront(t *testing.T, kind string, agent *build) front {
	h, ip := newCluster(t, nil, agent)[0], newIP()
	f := front{&balancer{t: t, dir: tempDir(t), http: ip + ":19004", hosts: []*host{h}}, kind, ip + ":19006"}
	f.configure(ip, h.rpc())
	head, _, _ := strings.Cut(read(t, f.dir, "lbsync.hcl"), `service "store"`)
	write(t, f.dir, "lbsync.hcl", head)
	must(t, os.Mkdir(f.dir+"/conf.d", 0o755))
	f.serve()
	return f
}

// serve starts the application, and the load balancer with the present files.
func (f front) serve() {
	t := f.t
	web, err := net.Listen("tcp", f.hosts[0].ip+":19005")
	must(t, err)
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // for the mode grpc
	server := &httptest.Server{Listener: web, Config: &http.Server{Handler: http.HandlerFunc(application), Protocols: &protocols}}
	server.Start()
	t.Cleanup(server.Close)

	if f.kind == "nginx" {
		daemon(t, f.dir, "env", "nginx", "-c", f.dir+"/nginx.conf")
	} else {
		daemon(t, f.dir, "env", "haproxy", "-W", "-S", f.dir+"/master.sock", "-p", f.dir+"/pid", "-f", f.dir+"/haproxy.cfg", "-f", f.dir+"/conf.d")
		f.awaitFile("admin.sock")
	}
	f.awaitFile("pid")
}

func (f front) init(b *build, options string) result {
	f.t.Helper()
	return f.cli(b, fmt.Sprintf("init -service=web -listen=%s -pid-file=%s/pid %s %s", f.listen, f.dir, options, f.kind))
}

// send returns what the client and the application get, as in "status" and "application Host".
func (f front) send(from, method, url string, header http.Header) (surface, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	var form io.Reader
	if method == http.MethodPost {
		form = strings.NewReader("a=1")
	}
	req, err := http.NewRequestWithContext(ctx, method, url, form)
	must(f.t, err)
	req.Header = header
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	resp, err := (&http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, f.listen)
		},
	}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	s := surface{"status": fmt.Sprint(resp.StatusCode)}
	for name, values := range resp.Header {
		if name != "Date" && name != "Content-Length" {
			s["client "+name] = strings.Join(values, "\n")
		}
	}
	for _, line := range contentLines(string(body)) {
		if name, value, ok := strings.Cut(line, ": "); ok {
			s["application "+name] = strings.TrimSpace(s["application "+name] + "\n" + value)
		}
	}
	return s, err
}

// await waits for the results of a request of clientIP with the headers of a proxy. After a reload,
// an old worker may still accept a connection.
func (f front) await(want surface) {
	f.t.Helper()
	eventually(f.t, func() error {
		got, err := f.send(clientIP, http.MethodGet, "http://web.test/", forwarded)
		for name, value := range want {
			if got[name] != value {
				return cmp.Or(err, fmt.Errorf("want %q in %q", want, got))
			}
		}
		return err
	})
}
