package backend

import (
	"errors"
	"strings"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// numbered returns the number for the version that a member reports. Release 0.3.0 reports its
// commit: abbreviated after make, and in a pseudo-version after go install.
func numbered(version string) string {
	const commit, shortest = "478d30e46f706796b3bb197b82e075a88c89528b", 7
	if own := strings.TrimPrefix(version, "v0.0.0-20261226134735-"); len(own) >= shortest && strings.HasPrefix(commit, own) {
		return "v0.3.0"
	}
	return version
}

// ignoresMarks reports whether a member that has answered accepts writes of protected keys.
func ignoresMarks(r peer.Reply) bool { return r.Capability == peer.Before }

func ignoredMarksWarning(members []string) string {
	return "members of an earlier release still accept writes of protected keys, and export no marks; upgrade " + phrase.Some(members)
}

// sendsPages reports whether the result of history.Fetch shows release 0.1.0.
func sendsPages(r peer.Reply, err error) bool {
	return r.Capability == peer.Before && (errors.Is(err, history.ErrFormat) || errors.As(err, new(*peer.RefusedError)))
}
