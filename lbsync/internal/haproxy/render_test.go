package haproxy

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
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
		text := renderBackend(config.Target{HAProxy: &config.HAProxy{}}, be, pools(serverAt("a", "10.0.0.1:80"), b).Services[be.Service], nil)
		if got := strings.Join(conf.Parse(string(text))[0].Directive("timeout"), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRender(t *testing.T) {
	t.Parallel()
	backends, pools := fleet()
	got := text(t, "/etc/haproxy/web.cfg", backends, pools)
	path := filepath.Join("testdata", "backends.cfg")
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("got\n%s\nwant (go test -update rewrites it)\n%s", got, want)
	}
}

// TestRenderedIsValid: HAProxy accepts the generated files.
func TestRenderedIsValid(t *testing.T) {
	t.Parallel()
	program := lbtest.Program(t, "haproxy")
	dir := t.TempDir()
	main := lbtest.Write(t, dir, "main.cfg", "defaults\n timeout connect 1s\n timeout client 1s\n timeout server 1s\nfrontend f\n bind 127.0.0.1:1\n")
	backends, pools := fleet()
	lbtest.Write(t, dir, "web.cfg.state", noState)
	candidate := lbtest.Write(t, dir, "candidate.cfg", string(text(t, filepath.Join(dir, "web.cfg"), backends, pools)))
	argv := DefaultCheck(main)
	argv[0], argv[len(argv)-1] = program, candidate
	out, err := command.Run(context.Background(), time.Minute, argv)
	if err != nil {
		t.Error(err)
	}
	for line := range strings.Lines(out) {
		if strings.Contains(line, "WARNING") && !strings.Contains(line, "option httpchk") && !strings.Contains(line, "redispatch") {
			t.Errorf("haproxy warns: %s", line)
		}
	}
}
