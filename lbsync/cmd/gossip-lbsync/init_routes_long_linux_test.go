//go:build long

package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestInitNames(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		claims := []string{"X-Forwarded-For", "192.0.2.1", "X-Forwarded-Proto", "https", "X-Forwarded-Host", "claimed"}
		before := s.files()
		s.must("web -host Shop.test -host www.test")
		s.must("api -host api.test")
		s.gets("200 web SHOP.test.:81 [127.0.0.1] [http] []", clientIP, "http://SHOP.test.:81/", claims...)
		s.gets("200 api", clientIP, "http://api.test/")
		s.gets(" 404 ", clientIP, "http://other.test/")
		s.unchanged(exitError, "web gets the requests for www.test", s.try("api -host www.test"))

		cert, key := s.certificate("shop.test")
		s.must("web -host shop.test -cert " + lbtest.Write(s.T, s.run, "shop.pem", cert+key))
		s.unchanged(exitOK, "serves web at https://shop.test:", s.try("web -host shop.test -host www.test"))
		s.gets("HTTP/2.0 200 web shop.test:444 [127.0.0.1] [https] []", clientIP, "https://shop.test:444/", "X-Forwarded-Proto", "http")
		s.gets("308 https://shop.test/a%20b?c=d", proxyIP, "http://shop.test:80/a%20b?c=d", claims...)
		s.gets("200 web", clientIP, "http://www.test/")
		s.gets(" 404 ", clientIP, "https://other.test/")
		for _, host := range []string{"shop.test", "other.test"} {
			s.gets("200 certbot", clientIP, "http://"+host+"/.well-known/acme-challenge/x")
		}
		for _, url := range []string{"https://shop.test/", "http://api.test/"} {
			resp, err := s.send(clientIP, url, "Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Key", "MDEyMzQ1Njc4OWFiY2RlZg==")
			if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
				s.Fatalf("%s: %v, %v", url, resp, err)
			}
			s.exchange(resp.Body.(io.ReadWriteCloser), "hello\n", "hello\n")
		}

		s.must("api -host api.test -trusted-proxy 127.0.0.9/30 -trusted-proxy ::1")
		s.unchanged(exitOK, "Nothing to change", s.try("api -host api.test"))
		s.gets("200 web shop.test [192.0.2.1] [https] [claimed]", proxyIP, "http://shop.test/", claims...)
		s.gets("200 api api.test [127.0.0.9] [http] []", proxyIP, "http://api.test/")
		s.gets("200 api api.test [127.0.0.1] [http] []", clientIP, "http://api.test/", claims...)
		s.gets(" 308 ", proxyIP, "https://shop.test/", "X-Forwarded-Proto", "http")
		s.gets(" 308 ", clientIP, "http://shop.test/", claims...)
		for _, host := range []string{"shop.test", "other.test"} {
			s.gets(" 200 ", proxyIP, "http://"+host+"/lbsync-health")
		}

		s.must("api")
		s.gets("200 api", clientIP, "https://other.test/")
		s.must("web -host www.test -remove")
		s.gets("200 api", clientIP, "http://www.test/")
		s.must("api -remove")
		s.gets(" 404 ", clientIP, "http://api.test/")
		s.gets("200 web", clientIP, "https://shop.test/")
		s.must("web -remove")
		for path, text := range s.files() {
			if text != before[path] && !strings.HasSuffix(path, ".bak") && !strings.Contains(path, "conf.d/lbsync.") {
				s.Errorf("%s remains as:\n%s", path, text)
			}
		}
		s.must("api -host shop.test")
	})
}
