package oracle

// Overload is a host that gets more than twice its share of the requests.
const Overload Kind = "overload"

// share is the number of requests for each host in the window that is judged.
const share = 10

// shares has the hosts that served the last requests.
type shares struct {
	enabled bool
	last    []string
}

// Shares records that all instances have the same weight, and that their services work from now on.
func (o *Oracle) Shares() {
	defer o.lock()()
	o.shares.enabled = true
}

// judgeShare counts a request that a host has served. The window is a number of requests, not a time,
// so a machine that stalls does not change the result.
func (o *Oracle) judgeShare(id string) *Finding {
	if !o.shares.enabled {
		return nil
	}
	window := share * len(o.working(o.localCluster))
	last := append(o.shares.last, id)
	o.shares.last = last[max(0, len(last)-window):]
	if served := len(o.shares.last) - len(without(o.shares.last, id)); served > 2*share {
		return newFinding(Overload, id, "has served %d of the last %d requests, more than twice its share of %d",
			served, window, share)
	}
	return nil
}
