package plan

import (
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// Manual is the deprecated setting keep_manual, with the changes that gossip-lbsync made itself.
// With the zero value, all manual changes are reverted.
type Manual struct {
	KeepWeight, KeepState bool

	Weights map[cli.Ref]int  // as last set; without an entry, the initial weight
	Parked  map[cli.Ref]bool // put into maintenance
}

// KeepsWeight reports whether a manual weight stays. It does until the wanted weight changes.
func (b Backend) KeepsWeight(want conf.Server, got Server) bool {
	last, ok := b.Manual.Weights[cli.Ref{Backend: b.Name, Server: want.Name}]
	if !ok {
		last = got.Initial
	}
	return b.Manual.KeepWeight && last == want.Weight
}

// KeepsState reports whether a manual state stays. A slot in maintenance counts as unused instead.
func (b Backend) KeepsState(want conf.Server) bool {
	return b.Manual.KeepState && !b.Fixed && !b.Manual.Parked[cli.Ref{Backend: b.Name, Server: want.Name}]
}
