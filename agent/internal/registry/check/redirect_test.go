package check

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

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
