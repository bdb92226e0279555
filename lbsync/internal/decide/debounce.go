package decide

import (
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// changeKind is a kind of change. Each kind has its own waiting time.
type changeKind int

const (
	changeAdd   changeKind = iota // a server was added or changed
	changeLeave                   // a server left, drains, or withdrew beside a wanted one
	changeFail                    // a server failed, or the last ones withdrew
	changeUnfit                   // a server is critical or in maintenance; this does not wait
	changeKinds
)

// debounce collects the changes of one service, so that changes at about the same time are applied
// together. It follows consul-template's quiescence timer, with a waiting time for each kind: each
// further change of a kind restarts the wait of that kind. The shortest wait applies the changes.
// No change waits longer than the maximum. The zero value is ready to use.
type debounce struct {
	first   time.Time              // of the pending changes; zero if there are none
	last    [changeKinds]time.Time // when each kind last had a further change
	pending [changeKinds]string    // the argument of the last call of due
}

// due returns when to apply the pending changes, and false if there are none. pending describes the
// changes of each kind: a different text means a further change. Call reset after applying them.
//
// Each kind of change has its own waiting time, which begins again with each further change of that
// kind. All changes are due when the first of these times ends, and at the latest wait.Max after the
// first change.
func (d *debounce) due(now time.Time, wait config.Wait, pending [changeKinds]string) (time.Time, bool) {
	waits := [changeKinds]time.Duration{changeAdd: wait.Add, changeLeave: wait.Leave, changeFail: wait.Fail}
	var due time.Time
	for k, text := range pending {
		if text == "" {
			d.pending[k] = ""
			continue
		}
		if d.first.IsZero() {
			d.first = now
		}
		if text != d.pending[k] {
			d.pending[k] = text
			d.last[k] = now
		}
		due = Earlier(due, d.last[k].Add(waits[k]))
	}

	if due.IsZero() {
		d.reset()
		return time.Time{}, false
	}
	return Earlier(due, d.first.Add(wait.Max)), true
}

func (d *debounce) reset() { *d = debounce{} }

// urgentWait collects the changes of updates that one event has started.
const urgentWait = 20 * time.Millisecond

// shorten limits the waits for additions and drains to urgentWait if urgent is set, which means
// that an update of a server waits for the load balancers.
func shorten(wait config.Wait, urgent bool) config.Wait {
	if urgent {
		wait.Add = min(wait.Add, urgentWait)
		wait.Leave = min(wait.Leave, urgentWait)
	}
	return wait
}
