package haproxy

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

func TestConnectTimeout(t *testing.T) {
	t.Parallel()
	const short = 300 * time.Millisecond
	for name, c := range map[string]struct {
		setting                   time.Duration
		options, line, site, want string
	}{
		"not set":        {site: "us"},
		"local":          {setting: short, want: "connect 300ms"},
		"other site":     {setting: short, site: "us", want: "connect 2000ms"},
		"longer":         {setting: 5 * time.Second, site: "us", want: "connect 5000ms"},
		"TLS":            {setting: short, options: "check ssl verify none", want: "connect 2000ms"},
		"TLS by default": {setting: short, line: "default-server ssl", want: "connect 2000ms"},
		"TLS turned off": {setting: short, line: "default-server ssl", options: "no-ssl", want: "connect 300ms"},
	} {
		be := config.Backend{Name: "web", Service: "web", ConnectTimeout: c.setting, Options: c.options, Lines: []string{c.line}}
		b := serverAt("b", "10.0.0.2:80")
		b.Site = c.site
		text := renderBackends(config.Target{HAProxy: &config.HAProxy{Backends: []config.Backend{be}}}, pools(serverAt("a", "10.0.0.1:80"), b), nil)
		if got := strings.Join(conf.Parse(string(text))[0].Directive("timeout"), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
