package setup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
)

// This file lifts the limits of nginx that ordinary applications meet. An existing site keeps its
// lines, and nginx rejects a setting that appears twice, so settings of the user come first.

const (
	largeHeadersLine = "proxy_buffer_size 16k; proxy_buffers 4 16k; # for large response headers"
	// pingsLine is little above nginx's default of 60 s, because requests to a frozen host wait as long.
	pingsLine = "proxy_read_timeout 70s; # for WebSockets with a ping each minute"
)

// buffering says which optional lines a site has. Sites of 0.6.0 have none.
type buffering struct {
	largeHeaders, pings bool
	events              bool // a location for server-sent events, as up to version 0.10.0
}

// bufferingFor returns the lines of a new site that contradict no setting that it inherits.
func bufferingFor(all []directive) buffering {
	general := slices.Clone(all) // those of included files are at the top
	for _, http := range findAll(all, "http") {
		general = append(general, http.block...)
	}
	sets := func(names ...string) bool {
		return slices.ContainsFunc(general, func(d directive) bool { return slices.Contains(names, d.words[0]) })
	}
	return buffering{
		pings:        !sets("proxy_read_timeout"),
		largeHeaders: !sets("proxy_buffer_size", "proxy_buffers", "proxy_busy_buffers_size", "proxy_temp_file_write_size"),
	}
}

// http2Form is how a site turns HTTP/2 on. The record stores its numbers.
type http2Form int

const (
	http2Off       http2Form = iota
	http2Option              // of listen; nginx warns of it from 1.25.1 on
	http2Directive           // earlier versions reject it
)

// installedHTTP2 returns the form for the installed nginx.
func installedHTTP2(ctx context.Context, limit time.Duration) http2Form {
	version, _ := command.Run(ctx, limit, []string{"nginx", "-v"}) // dumpNginx reports an error
	return http2FormOf(version)
}

// http2FormOf returns the form for the version in the output of "nginx -v".
func http2FormOf(output string) http2Form {
	if i := strings.Index(output, "nginx version"); i >= 0 {
		output = output[i:]
	}
	_, number, _ := strings.Cut(output, "/")
	v := make([]int, 3)
	if _, err := fmt.Sscanf(number, "%d.%d.%d", &v[0], &v[1], &v[2]); err == nil && slices.Compare(v, []int{1, 25, 1}) >= 0 {
		return http2Directive
	}
	return http2Option
}

// newHTTP2 returns the form for a site that gets HTTPS. The option applies to all sites of the port,
// and nginx warns if they differ in it.
func (n *sitePlanner) newHTTP2(s site) http2Form {
	switch {
	case !s.secure() || !n.noOtherSitesAt(s.tls):
		return http2Off
	case slices.ContainsFunc(n.own, func(o site) bool { return o.http2 == http2Option }):
		return http2Option
	}
	return n.http2
}

const (
	bucketSetting = "server_names_hash_bucket_size"
	longNamesText = mark + " It allows long host names.\n" + bucketSetting + " 512;\n"
)

// isLongName reports whether a name exceeds the usual bucket of 64 bytes.
func isLongName(name string) bool { return len(name) > 46 }

// allowLongNames raises nginx's limit if a host name needs that, and the user has not set it. The
// setting gets a file of its own, because it is for all sites.
func (p *plan) allowLongNames(f facts, all []directive, dir string) {
	if !slices.ContainsFunc(f.Hosts, isLongName) || len(findAll(all, bucketSetting)) > 0 || len(p.balancer) == 0 {
		return
	}
	stem := freeName(filepath.Join(dir, "lbsync-long-names"), func(stem string) bool { return f.exists(stem + ".conf") })
	p.balancer = slices.Insert(p.balancer, 0, change{path: stem + ".conf", next: []byte(longNamesText)})
}

// dropLongNames deletes the file of allowLongNames if no site keeps a long name, also no site of
// the user.
func (p *plan) dropLongNames(f facts, all []directive) {
	for _, d := range findAll(all, "server_name") {
		if !p.deletes(d.file) && slices.ContainsFunc(d.words, isLongName) {
			return
		}
	}
	for _, d := range findAll(all, bucketSetting) {
		if c, err := readForEdit(f.files, filepath.Clean(d.file)); err == nil && string(c.old) == longNamesText {
			c.next = nil
			c.hideCopy = true
			p.obsolete = append(p.obsolete, c)
		}
	}
}
