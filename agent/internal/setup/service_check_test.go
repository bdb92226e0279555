package setup

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/deploy/install"
)

func TestCheckOfAPublicURL(t *testing.T) {
	t.Parallel()
	for check, want := range map[string]string{
		"/health":                             "/health map[] local",
		"https://shop.example.com/health?a=1": "/health?a=1 map[Host:[shop.example.com] X-Forwarded-Proto:[https]] local",
		"HTTP://shop.example.com:8080":        "/ map[Host:[shop.example.com:8080] X-Forwarded-Proto:[http]] local",
		"shop.example.com/health":             "",
		"https:///health":                     "",
		"ftp://shop.example.com/":             "",
		"https://u:secret@shop.example.com/":  "",
		"https://shop\n.example.com/":         "",
		"https://shop%22/":                    "",
		"https://${HOST}/":                    "",
	} {
		d, web := newServiceDirs(t), ServiceOptions{Name: "web", Port: 8080, Check: check}
		if _, err := d.run(web); want == "" {
			if err == nil || !strings.Contains(err.Error(), "-check takes") || strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: got %v", check, err)
			}
			continue
		}
		d.expect(web, 0, "conf/service-web.hcl")
		cfg, _, err := config.LoadOrigins(filepath.Join(d.top, "conf"))
		if err != nil {
			t.Fatal(err)
		}
		if c := cfg.Services[0].Checks[0]; fmt.Sprintf("%s %v %s", c.HTTP, c.Header, c.Redirects) != want {
			t.Errorf("%q: got %+v", check, c)
		}
	}
}

func TestCheckOfAnEarlierReleaseStays(t *testing.T) {
	t.Parallel()
	d := newServiceDirs(t)
	d.put("conf/service-web.hcl", install.Head+"service {\n  name = \"web\"\n  port = 8080\n  check {\n    http     = \"/health\"\n    interval = \"2s\"\n  }\n}\n")
	d.expect(ServiceOptions{Name: "web", Port: 8080, Check: "/health"}, 0, "conf/service-web.hcl")
}
