package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file keeps the streams of gRPC from blocking other calls. With HAProxy's defaults, a call
// hangs in two cases:
//
//   - Its client has 100 open streams. A client opens no second connection, so the limit is raised.
//   - It shares a connection to a server with a stream that the client does not read. So each call
//     gets its own connection to the server.

const (
	limitsMark = mark + " With these limits, open streams of gRPC do not block other calls."

	clientStreams = "tune.h2.fe.max-concurrent-streams"
	serverStreams = "tune.h2.be.max-concurrent-streams"
	// allStreams is the default of both. HAProxy before 2.8 has only this one.
	allStreams = "tune.h2.max-concurrent-streams"

	oneServerStream = serverStreams + " 1"
)

// streamLimits are all lines that init may write into its global section.
var streamLimits = []string{clientStreams + " 1000", oneServerStream, allStreams + " 1000"}

func limitsText(lines []string) string {
	return limitsMark + "\nglobal\n    " + strings.Join(lines, "\n    ") + "\n"
}

// globalValue returns the value of a setting in the global sections, or "".
func globalValue(sections []conf.Section, name string) (value string) {
	for _, s := range sections {
		if words := s.Directive(name); s.Kind == "global" && len(words) > 0 {
			value = words[0]
		}
	}
	return value
}

// missingLimits returns the limits that the installed HAProxy knows, and the user has not set.
func (h *haproxyPlanner) missingLimits(sections []conf.Section) []string {
	if globalValue(sections, allStreams) != "" {
		return nil
	}
	if !h.knowsLine("global\n" + oneServerStream) {
		return []string{allStreams + " 1000"}
	}
	return slices.DeleteFunc(slices.Clone(streamLimits), func(line string) bool {
		name, _, _ := strings.Cut(line, " ")
		return name == allStreams || globalValue(sections, name) != ""
	})
}

// addStreamLimits adds the global limits for a backend for gRPC. If they do not separate the calls to
// a server, it changes the backend, unless the user has edited that.
func (h *haproxyPlanner) addStreamLimits() error {
	if h.backendMode != modeGRPC {
		return nil
	}
	sections, err := h.sections(h.generated.path)
	if err != nil {
		return err
	}
	missing := h.missingLimits(sections)
	if len(missing) > 0 {
		h.main.add(limitsText(missing))
	}
	if globalValue(sections, serverStreams) == "1" || slices.Contains(missing, oneServerStream) {
		return nil
	}

	r := h.Request
	r.Mode = modeGRPC
	for _, keepalive := range keepalivesOf(modeGRPC) {
		block, _ := backendBlock(r, h.inheritedDefaults(h.generated.path), keepalive) // empty after an error
		if at, unedited := h.daemonConfig.find(block); unedited {
			h.daemonConfig.replace(at, linesOf(h.withoutReuse(block)))
			h.renewsBackend = true
			return h.parse(h.facts, h.target.Name)
		}
	}
	return nil
}

// withoutReuse changes the block of a backend for gRPC, so that a connection serves only one call. A
// server that is added at run time cannot have max-reuse, and a reload cuts streams. So the backend
// gets slots, which need the Runtime API.
func (h *haproxyPlanner) withoutReuse(block string) string {
	options := " proto h2 max-reuse 0\"\n"
	if h.target.HAProxy.Runtime.Socket != "" {
		options += fmt.Sprintf("    servers = %q\n", config.ServersSlots)
	}
	return strings.Replace(block, " proto h2\"\n", options, 1)
}

// removeStreamLimits removes the section of addStreamLimits with the last backend for gRPC, unless it
// was edited.
func (h *haproxyPlanner) removeStreamLimits() {
	otherGRPC := func(b config.Backend) bool { return b.Mode == modeGRPC && b.Name != h.Name }
	if slices.ContainsFunc(h.target.HAProxy.Backends, otherGRPC) {
		return
	}
	for _, s := range conf.Parse(string(h.main.next)) {
		var lines []string
		for _, l := range s.Lines {
			lines = append(lines, strings.Join(l.Words, " "))
		}
		edited := slices.ContainsFunc(lines, func(line string) bool { return !slices.Contains(streamLimits, line) })
		if s.Kind == "global" && !edited {
			h.main.cutText(limitsText(lines))
		}
	}
}
