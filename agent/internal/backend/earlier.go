package backend

import (
	"errors"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// ignoresMarks reports whether a member that has answered accepts writes of protected keys.
func ignoresMarks(r peer.Reply) bool { return r.Capability == peer.Before }

func ignoredMarksWarning(members []string) string {
	return "members of an earlier release still accept writes of protected keys, and export no marks; upgrade " + phrase.Some(members)
}

// sendsPages reports whether the result of history.Fetch shows release 28bc16d.
func sendsPages(r peer.Reply, err error) bool {
	return r.Capability == peer.Before && (errors.Is(err, history.ErrFormat) || errors.As(err, new(*peer.RefusedError)))
}
