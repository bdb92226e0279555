package adapters_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapters"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/record"
)

func TestCanBypass(t *testing.T) {
	t.Parallel()
	template := lbtest.Write(t, t.TempDir(), "template", "")
	haproxy := func(change func(*config.Target, *config.Backend)) config.Target {
		backends := []config.Backend{{Name: "web", Service: "web", Balance: "roundrobin"}, {Name: "other", Service: "other", Balance: "source"}}
		target := config.Target{HAProxy: &config.HAProxy{Runtime: config.Runtime{Socket: "admin"}, Backends: backends}}
		target.Kind = config.KindHAProxy
		target.Files = []config.File{{}}
		change(&target, &backends[0])
		return target
	}
	nginx := func(change func(*config.Target, *config.Upstream)) config.Target {
		upstreams := []config.Upstream{{Service: "web"}, {Service: "other", Method: "ip_hash"}}
		target := config.Target{Nginx: &config.Nginx{Section: config.SectionHTTP, Upstreams: upstreams}}
		target.Reload.MinInterval = time.Second
		target.Kind = config.KindNginx
		target.Files = []config.File{{}}
		change(&target, &upstreams[0])
		return target
	}

	for name, tt := range map[string]struct {
		target config.Target
		want   bool
	}{
		"HAProxy":             {haproxy(func(*config.Target, *config.Backend) {}), true},
		"random(2)":           {haproxy(func(_ *config.Target, b *config.Backend) { b.Balance = "random(2)" }), true},
		"a cookie":            {haproxy(func(_ *config.Target, b *config.Backend) { b.Lines = []string{"cookie S insert"} }), true},
		"a hash":              {haproxy(func(_ *config.Target, b *config.Backend) { b.Balance = "hdr(host)" }), false},
		"a hash in the lines": {haproxy(func(_ *config.Target, b *config.Backend) { b.Lines = []string{" balance\turi"} }), false},
		"agent-check":         {haproxy(func(_ *config.Target, b *config.Backend) { b.Options = "check agent-check" }), false},
		"a second backend":    {haproxy(func(t *config.Target, _ *config.Backend) { t.HAProxy.Backends[1].Service = "web" }), false},
		"file_only":           {haproxy(func(_ *config.Target, b *config.Backend) { b.Servers = config.ServersFileOnly }), false},
		"no Runtime API":      {haproxy(func(t *config.Target, _ *config.Backend) { t.HAProxy.Runtime.Socket = "" }), false},
		"a template":          {haproxy(func(t *config.Target, _ *config.Backend) { t.Files = []config.File{{Template: template}} }), false},
		"nginx":               {nginx(func(*config.Target, *config.Upstream) {}), true},
		"least_conn":          {nginx(func(_ *config.Target, u *config.Upstream) { u.Method = "least_conn" }), true},
		"ip_hash":             {nginx(func(_ *config.Target, u *config.Upstream) { u.Method = "ip_hash" }), false},
		"hash":                {nginx(func(_ *config.Target, u *config.Upstream) { u.Method = "hash $uri consistent" }), false},
		"sticky":              {nginx(func(_ *config.Target, u *config.Upstream) { u.Lines = []string{"sticky cookie s;"} }), false},
		"stream":              {nginx(func(t *config.Target, _ *config.Upstream) { t.Nginx.Section = config.SectionStream }), false},
		"rare reloads":        {nginx(func(t *config.Target, _ *config.Upstream) { t.Reload.MinInterval = time.Minute }), false},
		"reloads in turn":     {nginx(func(t *config.Target, _ *config.Upstream) { t.Reload.Group.Name = "edges" }), false},
		"twemproxy":           {config.Target{Kind: config.KindTwemproxy, Files: []config.File{{}}, Twemproxy: &config.Twemproxy{}}, false},
	} {
		tt.target.Services = []string{"other", "web"}
		a, err := adapters.New(tt.target, record.Peek(t.TempDir()).Memory("memory"))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		services := apply.New(tt.target, a, nil).Bypassable()
		if got := services["web"]; got != tt.want || services["unused"] {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
