package check

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func TestCheckStaysAtItsInstance(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(other.Close)
	balancer := strings.Replace(other.URL, "127.0.0.1", "localhost", 1)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to := map[string]string{"/public": balancer + "/in?token=secret", "/port": other.URL, "/tls": "https://" + r.Host, "/slash": "/slash/"}[r.URL.Path]
		if to != "" {
			http.Redirect(w, r, to, http.StatusFound)
		} else if r.Host != "shop" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	t.Cleanup(app.Close)
	instance := definition.Service{Port: netip.MustParseAddrPort(app.Listener.Addr().String()).Port()}
	const local = definition.RedirectsLocal
	for _, tt := range []struct {
		check   definition.Check
		want    service.Status
		output  string
		advised bool
	}{
		{definition.Check{HTTP: "/public"}, redirected, "302 Found to " + balancer + "/in", true},
		{definition.Check{HTTP: "/public", Redirects: local}, service.Critical, "302 Found to " + balancer, true},
		{definition.Check{HTTP: "/slash", DisableRedirects: true}, service.Critical, "302", true},
		{definition.Check{HTTP: app.URL + "/public"}, service.Critical, "503", false},
		{definition.Check{HTTP: app.URL + "/public", Redirects: local}, service.Critical, "302", false},
		{definition.Check{HTTP: "/port", Redirects: local}, service.Critical, "503", false},
		{definition.Check{HTTP: "/tls"}, service.Critical, "HTTPS", true},
		{definition.Check{HTTP: "/health"}, service.Critical, "400", true},
		{definition.Check{HTTP: "/slash", Redirects: local, Header: map[string][]string{"Host": {"shop"}}}, service.Passing, "200", false},
	} {
		got := probe(t, tt.check.At(instance, "127.0.0.1"))
		advised := strings.Contains(got.output, "-check https://NAME"+tt.check.HTTP)
		if got.status != tt.want || !strings.Contains(got.output, tt.output) || advised != tt.advised || strings.Contains(got.output, "secret") {
			t.Errorf("%s, %q: got %+v", tt.check.HTTP, tt.check.Redirects, got)
		}
	}
}

// forcingHTTPS starts an application that redirects each request without the headers of a load balancer to
// its public name. It returns the check of a path. The public name is that of a server which must get no request.
func forcingHTTPS(t *testing.T, page http.HandlerFunc) func(definition.Check) definition.Check {
	balancer := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the check has left its instance")
	}))
	t.Cleanup(balancer.Close)
	public := strings.Replace(balancer.Listener.Addr().String(), "127.0.0.1", "localhost", 1)

	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Host == public && r.Header.Get("X-Forwarded-Proto") == "https":
			page(w, r)
		case r.URL.Path == "/private":
			http.Redirect(w, r, "https://"+public+"/login", http.StatusFound)
		default:
			http.Redirect(w, r, "https://"+public+r.URL.Path, http.StatusMovedPermanently)
		}
	}))
	t.Cleanup(app.Close)
	instance := definition.Service{Port: netip.MustParseAddrPort(app.Listener.Addr().String()).Port()}
	return func(c definition.Check) definition.Check { return c.At(instance, "127.0.0.1") }
}

func TestCheckReachesThePageBehindForcedHTTPS(t *testing.T) {
	t.Parallel()
	at := forcingHTTPS(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/well":
		case "/forbidden":
			w.WriteHeader(http.StatusForbidden)
		case "/limited":
			w.WriteHeader(http.StatusTooManyRequests)
		case "/guarded":
			http.Redirect(w, r, "https://"+r.Host+"/login", http.StatusFound)
		case "/slash":
			http.Redirect(w, r, "/slash/", http.StatusMovedPermanently)
		case "/reset":
			panic(http.ErrAbortHandler)
		case "/token":
			if r.Header.Get("X-Token") != "secret" || r.Method != http.MethodPost {
				w.WriteHeader(http.StatusUnauthorized)
			}
		default:
			http.Error(w, "no database", http.StatusInternalServerError)
		}
	})

	type header = map[string][]string
	for _, tt := range []struct {
		check  definition.Check
		want   service.Status
		output string
	}{
		{definition.Check{HTTP: "/sick"}, service.Critical, "500 Internal Server Error for https://localhost:"},
		{definition.Check{HTTP: "/well"}, service.Passing, "200 OK"},
		{definition.Check{HTTP: "/slash"}, service.Critical, "no database"},
		{definition.Check{HTTP: "/sick", Header: header{"host": {"shop"}}}, service.Critical, "500"},
		{definition.Check{HTTP: "/token", Method: http.MethodPost, Header: header{"X-Token": {"secret"}}}, service.Passing, "200"},

		// These answers say nothing about the health of the instance.
		{definition.Check{HTTP: "/forbidden"}, redirected, "301"},
		{definition.Check{HTTP: "/limited"}, redirected, "301"},
		{definition.Check{HTTP: "/guarded"}, redirected, "301"},
		{definition.Check{HTTP: "/private"}, redirected, "302"},
		{definition.Check{HTTP: "/reset"}, redirected, "301"},

		{definition.Check{HTTP: "/well", Redirects: definition.RedirectsLocal}, service.Critical, "301"},
		{definition.Check{HTTP: "/well", DisableRedirects: true}, service.Critical, "301"},
	} {
		if got := probe(t, at(tt.check)); got.status != tt.want || !strings.Contains(got.output, tt.output) {
			t.Errorf("%+v: got %+v", tt.check, got)
		}
	}
}

// The request of a check that has passed may wait for five timeouts. The second request must not.
func TestSilentPageBehindForcedHTTPSPasses(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for a timeout")
	}
	var asked atomic.Bool
	at := forcingHTTPS(t, func(_ http.ResponseWriter, r *http.Request) {
		asked.Store(true)
		<-r.Context().Done()
	})
	c := &check{def: at(definition.Check{ID: "web", HTTP: "/health", Interval: time.Minute, Timeout: 4 * time.Second})}
	c.def.Complete()
	c.result.Passed = time.Now()

	r := New(Config{Log: hclog.NewNullLogger()})
	got := r.probePatiently(t.Context(), c, r.backlogOf(c))
	if err := r.Stop(t.Context()); err != nil || got.status != redirected || !asked.Load() {
		t.Errorf("got %+v and %v; the page was asked: %t", got, err, asked.Load())
	}
}
