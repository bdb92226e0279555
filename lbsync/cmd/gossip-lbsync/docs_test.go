package main

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/render"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestDocumentation checks the configurations of docs/reference/lbsync and the guide with the
// real load balancers, and compares the generated files with those in the documentation.
func TestDocumentation(t *testing.T) {
	t.Parallel()
	var page string
	for _, name := range []string{"haproxy", "nginx", "templates", "settings"} {
		page += readPage(t, "reference/lbsync/"+name+".md")
	}
	blocks := func(kind string) (out []string) {
		for _, m := range regexp.MustCompile("(?ms)^```"+kind+"\n(.*?)^```").FindAllStringSubmatch(page, -1) {
			out = append(out, m[1])
		}
		return out
	}
	hcl, cfg := blocks("hcl"), blocks("haproxy")
	if len(hcl) != 4 || len(cfg) != 2 {
		t.Fatalf("the page has %d and %d blocks; the test must learn of them", len(hcl), len(cfg))
	}
	generated := cfg[0]
	recommended := cfg[1]

	t.Run("haproxy", func(t *testing.T) {
		t.Parallel()
		lbtest.Program(t, "haproxy")
		dir := t.TempDir()
		lbtest.Write(t, dir, "haproxy.cfg", strings.NewReplacer(
			"global\n", "global\n    stats socket /run/haproxy/admin.sock mode 660 level admin\n",
			"defaults\n", "defaults\n    mode http\n    timeout client 30s\n    timeout server 30s\n",
		).Replace(recommended)+"frontend www\n    bind :80\n    default_backend web\n")
		path := lbtest.Write(t, dir, "lbsync.hcl", strings.ReplaceAll(hcl[0], "/etc/haproxy/", dir+"/"))
		if r := command(context.Background(), "check", "-config", path); r.code != exitOK {
			t.Errorf("got %+v", r)
		}
		conf, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		servers := []pool.Server{
			{Name: "web-1", Addr: netip.MustParseAddr("10.0.0.11"), Port: 8080, Weight: 100},
			{Name: "web-2", Addr: netip.MustParseAddr("10.0.0.12"), Port: 8080, Weight: 100},
		}
		pool.AssignIDs(servers)
		a, err := haproxy.New(conf.Targets[0], record.Peek(t.TempDir()).Memory("docs"))
		if err != nil {
			t.Fatal(err)
		}
		got, err := a.Render(adapter.Pools{Services: adapter.Services{"web": {Name: "web", Servers: servers}}})
		if err != nil || strings.ReplaceAll(string(got.Files[0]), dir+"/", "/etc/haproxy/") != generated {
			t.Errorf("the page says\n%s\nbut what is written is\n%s (%v)", generated, got, err)
		}
	})
	t.Run("nginx", func(t *testing.T) {
		t.Parallel()
		lbtest.Program(t, "nginx")
		dir := t.TempDir()
		lbtest.Write(t, dir, "nginx.conf", "pid "+dir+"/pid;\nevents {}\nhttp {\n    include lbsync.conf;\n}\n")
		lbtest.Write(t, dir, "lbsync.conf", "")
		path := lbtest.Write(t, dir, "lbsync.hcl", strings.NewReplacer("/etc/nginx/conf.d/", dir+"/", "/etc/nginx/", dir+"/").Replace(hcl[1]))
		if r := command(context.Background(), "check", "-config", path); r.code != exitOK {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("twemproxy", func(t *testing.T) {
		t.Parallel()
		recipe := regexp.MustCompile(`(?ms)^## A cache cluster$.*?lbsync\.hcl <<'END'\n(.*?)^END$`).
			FindStringSubmatch(readPage(t, "guide/recipes.md"))
		if recipe == nil || !strings.Contains(recipe[1], `target "twemproxy"`) {
			t.Fatal("the recipe for a cache cluster has no configuration of twemproxy")
		}
		lbtest.Program(t, "nutcracker")
		path := lbtest.Write(t, t.TempDir(), "lbsync.hcl", recipe[1])
		if r := command(context.Background(), "check", "-config", path); r.code != exitOK {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("envoy", func(t *testing.T) {
		t.Parallel()
		dir, err := filepath.Abs(filepath.Join("..", "..", "samples"))
		if err != nil {
			t.Fatal(err)
		}
		path := lbtest.Write(t, t.TempDir(), "lbsync.hcl", strings.ReplaceAll(hcl[2], "/etc/gossip/", filepath.ToSlash(dir)+"/"))
		if r := command(context.Background(), "check", "-config", path); r.code != exitOK {
			t.Errorf("got %+v", r)
		}
	})
	t.Run("template", func(t *testing.T) {
		t.Parallel()
		text := regexp.MustCompile("(?ms)^```\n({{.*?)^```").FindStringSubmatch(page)
		if text == nil {
			t.Fatal("the page has no template")
		}
		tmpl, err := render.Parse("page", text[1])
		if err != nil {
			t.Fatal(err)
		}
		got, err := tmpl.Execute(render.Data{Backends: []render.Backend{{Name: "be", Service: "web"}},
			Services: samples(&config.Config{Services: []config.Service{{Name: "web"}}}).Services})
		want := "backend be\n    server sample-1 192.0.2.1:8080 check # ?\n    server sample-2 [2001:db8::2]:8080 check # ?\n"
		if err != nil || strings.TrimSpace(string(got)) != strings.TrimSpace(want) {
			t.Errorf("got %q, %v", got, err)
		}
	})
	// The page describes every key of the configuration.
	keys := 0
	for _, file := range []string{"config/config.go", "config/service.go", "config/target.go", "desired/desired.go"} {
		source, err := os.ReadFile(filepath.Join("..", "..", "internal", file))
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range regexp.MustCompile(`hcl:"([a-z_]+)"`).FindAllStringSubmatch(string(source), -1) {
			keys++
			if !strings.Contains(page, "`"+key[1]+"`") {
				t.Errorf("the page does not explain %s", key[1])
			}
		}
	}
	if keys < 60 {
		t.Errorf("found only %d keys", keys)
	}
}
