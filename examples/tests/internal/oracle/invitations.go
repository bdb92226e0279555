package oracle

import "time"

// Revocation is the time until all live agents refuse a token that was revoked.
const Revocation = time.Second

// The kinds of harm in clusters with invitations and tokens.
const (
	FalseDenial  Kind = "false denial"
	RevokedToken Kind = "revoked token"
)

// Lookup is the answer of an agent about a key or service that its cluster has had since before the
// agent started. An error is neither Found nor Denied.
type Lookup struct {
	Asked         time.Time
	What          string
	Found, Denied bool
}

// Reconnected records that the network works again for a host that has never reached its cluster.
func (o *Oracle) Reconnected(id string, now time.Time) {
	defer o.lock()()
	o.host(id).reconnected = now
}

// LookedUp finds an agent that denies what exists, or still lacks it Change after Reconnected.
func (o *Oracle) LookedUp(id string, l Lookup) *Finding {
	defer o.lock()()
	since := o.host(id).reconnected
	switch {
	case l.Denied:
		return newFinding(FalseDenial, id, "denies %s, which its cluster has", l.What)
	case !l.Found && !since.IsZero() && l.Asked.Sub(since) > Change:
		return newFinding(SplitCluster, id, "still lacks %s, %v after the network works", l.What, Change)
	}
	return nil
}

// Accepted judges a request that an agent has accepted with a token. revoked is zero while that is valid.
func Accepted(id string, asked, revoked time.Time) *Finding {
	if late := asked.Sub(revoked); !revoked.IsZero() && late > Revocation {
		return newFinding(RevokedToken, id, "accepts a token %v after its revocation", late.Round(time.Millisecond))
	}
	return nil
}
