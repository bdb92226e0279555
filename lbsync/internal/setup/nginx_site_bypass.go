package setup

import (
	"fmt"
	"slices"
	"strings"
)

// This file finds the edits of a site that nginx accepts, but does not apply to all requests. A
// location inherits proxy_set_header only if it has none itself, and never from another location.

// bypass is a way in which a request skips rules of a site.
type bypass struct{ cause, remedy string }

const convertRemedy = "convert the site to one location, as docs/reference/lbsync/nginx.md shows"

// checkExtensible returns an error if the site has a bypass. init does not repair it, because only
// the user knows for which requests a line is meant.
func (s site) checkExtensible() error {
	if s.bypass == (bypass{}) {
		return nil
	}
	return fmt.Errorf("in %s, %s; %s, and run the command again", s.file.path, s.bypass.cause, s.bypass.remedy)
}

// findBypass returns the first bypass in the server block of the site, or the zero value.
func (s site) findBypass(server []directive) bypass {
	if s.backend == "" {
		return bypass{}
	}
	if name := s.skippedByStreams(server); name != "" {
		return bypass{fmt.Sprintf("a client that asks for a stream bypasses your %s in `location /`", name), convertRemedy}
	}
	if location := s.unprotectedLocation(server, nil); location != "" {
		return bypass{
			fmt.Sprintf("`%s` passes the forwarding headers of any client", location),
			"copy the proxy_set_header lines of init into that location",
		}
	}

	inRoot := headerNames(rootLocation(server))
	for _, name := range headerNames(server) {
		if len(inRoot) > 0 && !slices.Contains(inRoot, name) {
			return bypass{
				fmt.Sprintf("`location /` ignores the server block's proxy_set_header for %s, so a client can forge it", name),
				"move that line into `location /`",
			}
		}
	}
	return bypass{}
}

// skippedByStreams returns the name of a directive in `location /` that protects the service, but not
// from requests for streams. It returns "" if there is none.
func (s site) skippedByStreams(server []directive) string {
	root := rootLocation(server)
	var skipped func(directive) bool
	switch {
	case jumpsEarly(root):
		file, _ := parseNginx(s.text())
		written := rootLocation(servers(file)[0].block)
		skipped = func(d directive) bool { return !hasDirective(written, d) }
	case slices.Contains(arguments(root, "try_files"), streamVariable):
		skipped = func(d directive) bool { return changesExchange(d) && !streamsHave(server, d) }
	default:
		return ""
	}

	if i := slices.IndexFunc(root, skipped); i >= 0 {
		return root[i].words[0]
	}
	return ""
}

// changesExchange reports whether a directive limits what the service and the client get from each
// other. A path in proxy_pass keeps clients within that path.
func changesExchange(d directive) bool {
	switch d.words[0] {
	case setHeader, "proxy_hide_header", "proxy_pass_request_headers":
		return true
	case "proxy_pass":
		return strings.Count(d.words[len(d.words)-1], "/") > 2
	}
	return false
}

// streamsHave reports whether each location for streams has a copy of a directive.
func streamsHave(server []directive, d directive) bool {
	return !slices.ContainsFunc(server, func(l directive) bool {
		forStreams := slices.Equal(l.words, []string{"location", "@events"}) || slices.Equal(l.words, []string{"location", "@websocket"})
		return forStreams && !hasDirective(l.block, d)
	})
}

func hasDirective(list []directive, d directive) bool {
	return slices.ContainsFunc(list, func(o directive) bool { return slices.Equal(o.words, d.words) })
}

// unprotectedLocation returns the first location in a block that passes requests to the upstream, but
// sets no X-Forwarded-For. inherited has the headers that the enclosing blocks set.
func (s site) unprotectedLocation(block []directive, inherited []string) string {
	if own := headerNames(block); len(own) > 0 {
		inherited = own
	}
	for _, d := range block {
		if d.words[0] != "location" {
			continue
		}
		if inner := s.unprotectedLocation(d.block, inherited); inner != "" {
			return inner
		}

		headers := headerNames(d.block)
		if len(headers) == 0 {
			headers = inherited
		}
		outer := slices.DeleteFunc(slices.Clone(d.block), func(o directive) bool { return o.words[0] == "location" })
		internal := hasDirective(outer, directive{words: []string{"internal"}}) // such as that of auth_request
		if proxiesTo(outer, s.backend) && !internal && !slices.Contains(headers, "x-forwarded-for") {
			return strings.Join(d.words, " ")
		}
	}
	return ""
}

// headerNames returns the headers that a block itself sets, in lower case.
func headerNames(block []directive) (names []string) {
	for _, d := range block {
		if d.words[0] == setHeader && len(d.words) > 1 {
			names = append(names, strings.ToLower(d.words[1]))
		}
	}
	return names
}
