package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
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
		dir, web := t.TempDir(), ServiceOptions{Name: "web", Port: 8080, Check: check}
		if _, err := defineIn(t, dir, web); want == "" {
			if err == nil || !strings.Contains(err.Error(), "-check takes") || strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: got %v", check, err)
			}
			continue
		}
		if changed, err := defineIn(t, dir, web); changed != 0 || err != nil {
			t.Fatalf("%q, repeated: got %d changes, %v", check, changed, err)
		}
		cfg, _, err := config.LoadOrigins(dir)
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
	dir := t.TempDir()
	text := ServiceHead + "service {\n  name = \"web\"\n  port = 8080\n  check {\n    http     = \"/health\"\n    interval = \"2s\"\n  }\n}\n"
	if err := os.WriteFile(filepath.Join(dir, "service-web.hcl"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if changed, err := defineIn(t, dir, ServiceOptions{Name: "web", Port: 8080, Check: "/health"}); changed != 0 || err != nil {
		t.Errorf("got %d changes, %v", changed, err)
	}
}
