package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestReloadTriesTemplates(t *testing.T) {
	dir := t.TempDir()
	cluster := startSerf(t, "lb", "a role=web port=80")
	lbtest.Write(t, dir, "t", "{{range ready .Services.web}}{{.Name}}{{end}}")
	path := lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "100ms"
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["web"]
  file {
    template = "t"
    dest     = "list"
    check    = ["sh", "-c", "! grep refused $0", "{candidate}"]
  }
}
`, cluster.rpc))
	ctx, stop := context.WithCancel(context.Background())
	var log output
	done := make(chan int)
	go func() { done <- execute(ctx, []string{"run", "-config", path}, &log, &log) }()
	t.Cleanup(func() {
		stop()
		<-done
	})
	content := func(want string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			if data, _ := os.ReadFile(filepath.Join(dir, "list")); string(data) != want {
				return fmt.Errorf("the file holds %q, want %q; log:\n%s", data, want, log.String())
			}
			return nil
		})
	}
	content("a\n")
	for template, want := range map[string]string{
		`{{.Nope}}`: "Nope",
		`{{range ready .Services.web}}{{if .Tags}}{{.Nope}}{{end}}{{end}}`: "Nope",
		`{{entryOr "a" "b"}}{{.Vars.nope}}`:                                "nope",
		`{{fail "always"}}`:                                                "always",
	} {
		lbtest.Write(t, dir, "t", template)
		if r := command(ctx, "reload", "-config", path); r.code != exitError || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: got %+v", template, r)
		}
	}
	content("a\n")

	// These fail only with the real input, or in the check of the result.
	for template, want := range map[string]string{
		`{{range ready .Services.web}}{{if .Tags}}{{div 1 0}}{{end}}{{end}}`:    "by zero",
		`{{range ready .Services.web}}{{if .Tags}}{{.Tags.nope}}{{end}}{{end}}`: "nope",
		`refused`: "check",
	} {
		lbtest.Write(t, dir, "t", template)
		if r := command(ctx, "reload", "-config", path); r.code != exitError || !strings.Contains(r.stderr, want) || !strings.Contains(r.stderr, "is in use") {
			t.Errorf("%s: got %+v", template, r)
		}
	}
	content("a\n")

	lbtest.Write(t, dir, "t", "{{range ready .Services.web}}{{.Tags.role}}{{end}}") // the samples have no tags
	if r := command(ctx, "reload", "-config", path); r.code != exitOK {
		t.Errorf("got %+v", r)
	}
	content("web\n")
}
