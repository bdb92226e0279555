package compat

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	rootLocation = regexp.MustCompile(`(?m)^ *location / .*\n`)
	headerLines  = regexp.MustCompile(`(?m)^    proxy_set_header.*\n`)
	streamLines  = regexp.MustCompile(`.*(\$lbsync_stream|@events|@websocket|# Add settings).*\n`)
)

// editSites changes the text of each site of init.
func (f front) editSites(edit func(string) string) {
	sites, err := filepath.Glob(f.dir + "/conf.d/zz-*.conf")
	must(f.t, err)
	for _, path := range sites {
		write(f.t, filepath.Dir(path), filepath.Base(path), edit(read(f.t, path)))
	}
}

// awaitStreams reloads nginx, and waits until both kinds of streams from an address get a status.
func (f front) awaitStreams(from, status string) {
	f.t.Helper()
	must(f.t, exec.Command("nginx", "-c", f.dir+"/nginx.conf", "-s", "reload").Run())
	for _, header := range []http.Header{{"Accept": {"text/event-stream"}}, {"Upgrade": {"websocket"}}} {
		eventually(f.t, func() error {
			got, err := f.send(from, http.MethodGet, "http://web.test/", header)
			if got["status"] != status {
				return fmt.Errorf("%v from %s: got %q, %v; want %s", header, from, got, err, status)
			}
			return nil
		})
	}
}

// storedAccessRulesOfEarlierSite follows the steps of the manual for a site that a release has written.
func storedAccessRulesOfEarlierSite(t *testing.T, writer, reader *build) {
	const rule = "        deny " + clientIP + "; proxy_set_header X-User guest;\n"
	f := writtenFront(t, writer, "nginx", "").front
	f.editSites(strings.NewReplacer("        proxy_pass", rule+"        proxy_pass").Replace)
	changeAll(reader, f.hosts...)

	if streamLines.MatchString(f.frontends()) {
		changes := []string{"-host=shop.test"}
		// A site that passes the forwarding headers would also change if its command is repeated.
		if !strings.Contains(f.frontends(), `proxy_set_header X-Real-IP "";`) {
			changes = append(changes, "")
		}
		for _, options := range changes {
			if got := f.init(reader, options); !strings.Contains(got.stderr, "convert the site") {
				t.Errorf("init does not refuse: %+v", got)
			}
		}
		_, steps, _ := strings.Cut(read(t, tree.src, "docs/reference/lbsync/nginx.md"), "```nginx\n")
		head, _, _ := strings.Cut(steps, "```")
		f.editSites(func(site string) string {
			headers := strings.Join(headerLines.FindAllString(site, -1), "")
			site = rootLocation.ReplaceAllLiteralString(headerLines.ReplaceAllString(site, ""), head+headers)
			return streamLines.ReplaceAllString(site, "")
		})
	}
	f.awaitStreams(clientIP, "403")
	f.awaitStreams(proxyIP, "200")

	// init takes the new lines for its own.
	f.editSites(strings.NewReplacer(rule, "").Replace)
	f.init(reader, "-remove").ok(t)
	if strings.Contains(f.frontends(), "location") {
		t.Errorf("the site remains:\n%s", f.frontends())
	}
}
