package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// untidyNginx has settings for all sites. Its service reads underscores as hyphens, as CGI does.
func untidyNginx(t *testing.T, settings string) frontSite {
	t.Parallel()
	free := func() string { return lbtest.FreeAddr(t, "127.0.0.1") }
	s := frontSite{newInitSite(t), "nginx", free(), free(), free()}
	s.startNginx()
	lbtest.Write(t, s.etc, "conf.d/00-own.conf", settings)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header.Clone() {
			if strings.Contains(name, "_") {
				r.Header.Add(strings.ReplaceAll(name, "_", "-"), values[0])
			}
		}
		mirror("web")(w, r)
	}))
	t.Cleanup(server.Close)
	s.offer("web", server.Listener.Addr().String())
	return s
}

func TestInitNameKeepsAccessRules(t *testing.T) {
	s := untidyNginx(t, "")
	s.must("web")
	name := fmt.Sprintf("conf.d/zz-web-%d.conf", portOf(s.plain))
	const place = "    location / {"
	text := s.read(filepath.Join(s.etc, name))
	lbtest.Write(t, s.etc, name, strings.Replace(text, place, "    deny "+clientIP+";\n"+place, 1))
	cert, key := s.certificate("shop.test")
	s.must("web -host shop.test -cert " + lbtest.Write(t, s.run, "shop.pem", cert+key))
	s.gets("200 web", proxyIP, "https://shop.test/")
	s.gets(" 403 ", clientIP, "https://shop.test/")
}

func TestInitTrustsProxyDespiteRealIP(t *testing.T) {
	s := untidyNginx(t, "set_real_ip_from 127.0.0.0/8; real_ip_header X-Forwarded-For;")
	const url = "http://shop.test/"
	s.must("web -trusted-proxy " + proxyIP)
	s.gets("[192.0.2.1] [https]", proxyIP, url, "X-Forwarded-For", "192.0.2.1", "X-Forwarded-Proto", "https")
	s.gets("[http]", clientIP, url, "X-Forwarded-For", proxyIP, "X-Forwarded-Proto", "https")
}

func TestInitRemovesHeadersWithUnderscores(t *testing.T) {
	s := untidyNginx(t, "underscores_in_headers on;")
	const url, want = "http://shop.test/", "[127.0.0.1] [http] []"
	s.must("web")
	s.gets(want, clientIP, url, "X_Forwarded_For", "192.0.2.1", "X-Forwarded_For", "192.0.2.2")
	s.must("web -host shop.test")
	s.gets(want, clientIP, url, "X_Forwarded-For", "192.0.2.1", "X_Forwarded_Proto", "https", "X_Forwarded_Host", "claimed")
	s.must("web -remove")
	if left, _ := filepath.Glob(filepath.Join(s.etc, "conf.d/zz-*.conf")); len(left) > 0 {
		t.Errorf("-remove has left %v", left)
	}
}

func TestCacheSeparatesHostNames(t *testing.T) {
	s := untidyNginx(t, "")
	if err := os.Chmod(filepath.Dir(s.run), 0o711); err != nil { // for the cache of nginx's user
		t.Fatal(err)
	}
	cache := "proxy_cache_path " + s.path("cache") + " keys_zone=pages:1m; proxy_cache pages; proxy_cache_valid 1h;" +
		"add_header Location $upstream_cache_status;" // gets shows this header
	lbtest.Write(t, s.etc, "conf.d/00-own.conf", cache)
	s.must("web")
	s.must("web -host shop.test -host www.test")
	for _, host := range []string{"a.test", "b.test", "shop.test", "www.test"} {
		s.gets("200 HITweb ", clientIP, "http://"+host+"/page")
		resp, err := s.send(clientIP, "http://"+host+"/page")
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); !strings.HasPrefix(string(body), "web "+host) {
			t.Errorf("%s gets %q", host, body)
		}
	}

	lbtest.Write(t, s.etc, "conf.d/00-own.conf", cache+"proxy_cache_key $uri;")
	s.must("web")
	s.gets("200 HITweb ", clientIP, "http://a.test/shared")
	s.gets("200 HITweb a.test", clientIP, "http://b.test/shared")
}

// The status page answers 503, so init fails if it tests that site.
func TestInitBesideStatusPage(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	s := frontSite{newInitSite(t), "nginx", ":80", "127.0.0.1:443", "127.0.0.1:402"}
	cert, key := s.certificate("shop.test")
	pem := lbtest.Write(t, s.run, "shop.pem", cert+key)
	cert, key = s.certificate("other.test")
	other := lbtest.Write(t, s.run, "other.pem", cert+key)
	lbtest.Write(t, s.etc, "conf.d/own.conf", fmt.Sprintf(`ssl_certificate %s; ssl_certificate_key %[1]s;
		server { listen 127.0.0.1:80; listen 127.0.0.1:443 ssl; listen 127.0.0.1:81; return 503 status; }
		server { listen 80 default_server; listen 443 ssl default_server; return 404; }`, other))
	s.startNginx()

	s.unchanged(exitError, "stop nginx", func() result { return s.init("nginx", "web", ":81", "-host", "shop.test") })
	s.must("web -host shop.test -cert " + pem)
	s.must("api -host api.test")
	cfg, err := config.Load(s.config)
	if err != nil {
		t.Fatal(err)
	}
	if served, err := setup.Certified(t.Context(), cfg.Targets[0])[0].Certificate(t.Context()); err != nil || served.DNSNames[0] != "shop.test" {
		t.Errorf("status reads the certificate of another site: %v", err)
	}

	s.plain = "127.0.0.1:80"
	s.gets("503 status", clientIP, "http://api.test/")
	s.plain, s.secure = publicIP+":80", publicIP+":443"
	s.gets("200 api", publicIP, "http://api.test/")
	s.gets("200 web", publicIP, "https://shop.test/")
}

func TestInitProvesThatItsSiteAnswers(t *testing.T) {
	s := untidyNginx(t, "")
	s.plain = s.old
	rival := func(names string) {
		lbtest.Write(t, s.etc, "conf.d/00-own.conf", "server { listen "+s.plain+"; server_name "+names+"; return 200 rival; }")
	}
	rival(".shop.test")
	s.unchanged(exitError, "has the name shop.test", s.try("web -host shop.test"))

	// The other site gets the name after init has read the configuration.
	before := s.files()
	rival("other.test")
	r := setup.Request{Kind: s.kind, Service: "web", Listen: s.plain, Hosts: []string{"shop.test"},
		Config: s.config, PIDFile: s.path("pid"), Timeout: 3 * time.Second}
	host := initHost(invocation{opt: options{timeout: time.Minute}, stdout: io.Discard, stderr: io.Discard})
	preview := host.Preview
	host.Preview = func(ctx context.Context, cfg *config.Config) (reconcile.Report, error) {
		rival(".shop.test")
		return preview(ctx, cfg)
	}
	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	if err := setup.Run(t.Context(), r, host); err == nil || !strings.Contains(err.Error(), "another site") || !maps.Equal(s.files(), before) {
		t.Fatalf("got %v, and the files %q", err, s.files())
	}

	// A wildcard loses against the exact name, and the line of the probe does not stay.
	s.must("web -host www.shop.test")
	s.gets("200 web", clientIP, "http://www.shop.test/")
	s.gets("200 rival", clientIP, "http://shop.test/")
	if text := s.read(fmt.Sprintf("%s/conf.d/zz-www.shop.test-%d.conf", s.etc, portOf(s.plain))); strings.Contains(text, "probe") {
		t.Errorf("the site is:\n%s", text)
	}
}
