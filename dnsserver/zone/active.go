package zone

import (
	"bytes"
	"slices"
)

// activeKey is the first label of _active._SERVICE._tcp.service, whose SRV records leave out unused
// backups. It is for clients that ignore priorities, as HAProxy does. The name is not stored.
var activeKey = []byte(key("_active"))

// cutActive returns the parent of a key whose first label is _active.
func cutActive(rel []byte) (parent []byte, ok bool) {
	parent, ok = bytes.CutSuffix(rel, activeKey)
	return parent, ok && bytes.HasSuffix(parent, []byte{0}) // another label may end with _active
}

// lookupActive answers for such a name. ok is false if rel is none.
func (z *Zone) lookupActive(in *Zone, rel []byte, t Type) (r Result, ok bool) {
	parent, ok := cutActive(rel)
	if !ok {
		return r, false
	}
	n, stored := in.names.get(parent)
	if !stored {
		c, _ := in.findTyped(parent)
		n = c.name
	}
	n = z.preferNear(n, t)
	g, isGroup := n.source.(*group)
	if !isGroup || n.shape != shapeRFC2782 {
		return r, false
	}

	r = z.resultAt(in, n, t)
	if all := r.Answer; all != nil {
		r.Answer = g.activeSRV.get(func() *RRset { return bestPriority(all) })
	}
	return r, true
}

// bestPriority returns the SRV records with the best priority. all must not be empty.
func bestPriority(all *RRset) *RRset {
	end := slices.IndexFunc(all.SRV, func(rr SRV) bool { return rr.Priority != all.SRV[0].Priority })
	if end < 0 {
		return all
	}
	return &RRset{Type: TypeSRV, TTL: all.TTL, Stale: all.Stale, Order: all.Order, Answers: all.Answers, SRV: all.SRV[:end:end]}
}
