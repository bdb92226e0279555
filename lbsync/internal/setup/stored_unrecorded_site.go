package setup

import (
	"slices"
	"strings"
)

// This file reads the sites of versions up to 0.11.0, which have no record. They are stored data, so a
// new option or line does not belong here. For a site with a record, the reader only shows which
// options were edited.

// readSite reads the options from a file of init and its server block. The comment in the first line
// shows which form the site has.
func (f facts) readSite(file change, server directive) site {
	firstLine := file.lines()[0]
	all, _ := parseNginx(string(file.old))
	s := site{file: file, certbot: f.certbotPort}
	s.legacy = !sameLine(firstLine, frontMark) && !sameLine(firstLine, passingMark)
	switch {
	case sameLine(firstLine, frontMark):
		s.passes = passNone
	case strings.Contains(string(file.old), "$lbsync_private_"): // the file may have been renamed
		s.passes = passPrivate
	default:
		s.passes = passAll
	}
	s.host = firstArgument(server.block, "server_name")
	s.cert = keyPair{
		chain: firstArgument(server.block, "ssl_certificate"),
		key:   firstArgument(server.block, "ssl_certificate_key"),
	}

	for _, d := range server.block {
		switch {
		case slices.Equal(d.words, []string{"location", "/"}):
			s.backend = hostOf(firstArgument(d.block, "proxy_pass"))
		case slices.Equal(d.words, []string{"http2", "on"}):
			s.http2 = http2Directive
		case d.words[0] == "listen":
			at := addresses(directive{block: []directive{d}})
			if slices.Contains(d.words, "ssl") {
				s.tls = append(s.tls, at...)
				if slices.Contains(d.words, "http2") {
					s.http2 = http2Option
				}
			} else {
				s.plain = append(s.plain, at...)
			}
		}
	}

	s.inherited = writtenFor(all)
	s.buffering = bufferingOf(file)
	s.layout = layoutOf(server)

	// The trusted networks are the lines "NETWORK 1;" in the geo block, outside the server block.
	for _, geo := range findAll(all, "geo") {
		for _, d := range geo.block {
			if slices.Contains(geo.words, s.trustVariable()) && slices.Equal(d.words[1:], []string{"1"}) {
				s.trusted = append(s.trusted, d.words[0])
			}
		}
	}
	return s
}

// writtenFor returns the settings for which the file of a site has lines.
func writtenFor(file []directive) inherited {
	return inherited{
		realIP:      slices.Contains(arguments(file, "geo"), peerVariable),
		underscores: slices.Contains(arguments(file, "proxy_set_header"), "X_Forwarded-For"),
	}
}

func bufferingOf(file change) buffering {
	_, events := file.find(eventsLine)
	_, earlyEvents := file.find(earlyEventsLine)
	_, largeHeaders := file.find(largeHeadersLine)
	_, pings := file.find(pingsLine)
	return buffering{events: events || earlyEvents, largeHeaders: largeHeaders, pings: pings}
}

func layoutOf(server directive) layout {
	root := rootLocation(server.block)
	switch {
	case slices.Contains(arguments(server.block, "set"), streamVariable):
		return lateJumps
	case slices.ContainsFunc(arguments(root, setHeader), isOwnVariable) && !jumpsEarly(root):
		return oneLocation
	}
	return earlyJumps
}

// unrecordedText returns the file as these versions wrote it. No line has changed since.
func (s site) unrecordedText() string {
	if s.legacy {
		return s.earlierText()
	}
	return s.text()
}
