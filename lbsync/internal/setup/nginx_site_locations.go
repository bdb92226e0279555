package setup

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the locations of a site. A new site has only `location /`, so that each request
// meets all rules there. Earlier versions moved WebSockets and server-sent events to locations with
// a long timeout and without buffers. Any client can ask for such a stream, and so skip rules. Those
// sites keep their locations, because their streams may depend on these settings.
//
// With one location, streams cannot have their own timeout and buffers. The site buffers, as nginx
// does by default: without that, four slow downloads occupy all workers of a service.

// layout is how a site divides its requests among locations. The record stores its numbers.
type layout int

const (
	oneLocation layout = iota
	lateJumps          // versions 0.8.0 to 0.10.0: streams leave `location /` after its access rules
	earlyJumps         // versions 0.6.0 and 0.7.0: streams leave it before them
)

const (
	setHeader = "proxy_set_header"

	streamVariable = "$lbsync_stream" // the location of a stream; empty for other requests
	eventsLine     = `if ($http_accept ~* "text/event-stream") { set $lbsync_stream @events; }`

	earlyWebSocketLine = "if ($lbsync_upgrade) { error_page 418 = @websocket; return 418; }"
	earlyEventsLine    = `if ($http_accept ~* "text/event-stream") { error_page 418 = @events; return 418; }`
)

func jumpsEarly(root []directive) bool { return slices.Contains(arguments(root, "error_page"), "418") }

// rootLocation returns the directives in `location /` of a server block.
func rootLocation(server []directive) []directive {
	for _, d := range server {
		if slices.Equal(d.words, []string{"location", "/"}) {
			return d.block
		}
	}
	return nil
}

// writeLocations writes the locations that pass requests to the upstream, and their settings.
func (s site) writeLocations(line func(string, ...any)) {
	if s.layout == oneLocation {
		s.writeOneLocation(line)
		return
	}

	s.writeHeaders(line)
	s.writeProxy(line)
	if s.layout == earlyJumps {
		s.beginEarlyLocation(line)
	} else {
		s.beginLateLocation(line)
	}
	line("    proxy_pass http://%s;", s.backend)
	line("}")

	if s.events {
		line("location @events { proxy_pass http://%s; proxy_buffering off; }", s.backend)
	}
	line("location @websocket { proxy_pass http://%s; proxy_read_timeout 1h; }", s.backend)
}

// writeOneLocation puts the header lines into the location. In the server block, one
// proxy_set_header of the user in the location would cancel them all.
func (s site) writeOneLocation(line func(string, ...any)) {
	var headers []string
	divide := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); strings.HasPrefix(text, setHeader) {
			headers = append(headers, text)
		} else {
			line("%s", text)
		}
	}
	s.writeHeaders(divide)
	s.writeProxy(divide)

	line("location / {")
	s.writeRedirect(line)
	line("    # Add your headers here, not to the server block. Another location needs a copy of these lines.")
	for _, header := range headers {
		line("    %s", header)
	}
	line("    proxy_pass http://%s;", s.backend)
	line("}")
}

// beginLateLocation writes `location /` up to its proxy_pass. nginx runs try_files after the access
// rules.
func (s site) beginLateLocation(line func(string, ...any)) {
	line(`set $lbsync_stream "";`)
	if s.events {
		line(eventsLine)
	}
	line("if ($lbsync_upgrade) { set $lbsync_stream @websocket; }")
	line("# Add settings and headers here. Of `location /`, streams get only the access rules.")
	line(`location / { if ($lbsync_stream = "") { } # keep this first: other requests skip try_files`)
	line(`    try_files "" $lbsync_stream;`)
	s.writeRedirect(line)
}

// beginEarlyLocation writes `location /` up to its proxy_pass. nginx runs `return` before the access
// rules.
func (s site) beginEarlyLocation(line func(string, ...any)) {
	line("# Add settings and access rules here. In `location /`, they would not apply to WebSockets.")
	line("location / {")
	s.writeRedirect(line)
	line("    " + earlyWebSocketLine)
	if s.events {
		line("    " + earlyEventsLine)
	}
}

func (s site) writeRedirect(line func(string, ...any)) {
	if s.secure() && s.host != "" {
		line(`    if ($lbsync_proto !~* "^https") { return 308 https://%s$request_uri; }`, s.host)
	}
}
