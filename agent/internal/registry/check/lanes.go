package check

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// How many checks of one pace run at the same time. Scripts need much more CPU time than requests.
const (
	maxRequests = 128
	maxScripts  = 16
)

const (
	slowRun = time.Second
	// A new or fast check can begin to hang. So it counts against the limit only for recentTime,
	// and afterwards against a limit that is overbooking times as high.
	recentTime  = 500 * time.Millisecond
	overbooking = 4
)

// pace is how long the last run of a check took. Each pace has its own limit, so that checks that
// hang do not delay those that work.
type pace int

const (
	paceNew pace = iota
	paceFast
	paceSlow    // longer than slowRun
	paceHanging // slow, and ended by its timeout
	paces
)

func paceOf(def definition.Check, took time.Duration) pace {
	switch {
	case took <= slowRun:
		return paceFast
	case took < def.Timeout:
		return paceSlow
	}
	return paceHanging
}

// lane limits the runs of a group of checks.
type lane struct {
	all    chan struct{} // one for each run
	recent chan struct{} // one for each run that is younger than recentTime
}

type lanes struct{ scripts, requests [paces]lane }

func newLanes() (l lanes) {
	for p := range paces {
		factor := 1
		if p == paceNew || p == paceFast {
			factor = overbooking
		}
		l.scripts[p] = lane{make(chan struct{}, factor*maxScripts), make(chan struct{}, maxScripts)}
		l.requests[p] = lane{make(chan struct{}, factor*maxRequests), make(chan struct{}, maxRequests)}
	}
	return l
}

func (l *lanes) of(def definition.Check, p pace) lane {
	if def.Type == definition.TypeScript {
		return l.scripts[p]
	}
	return l.requests[p]
}

// run waits for a place and calls f, unless ctx ends first.
func (l lane) run(ctx context.Context, f func()) {
	select {
	case l.all <- struct{}{}:
		defer func() { <-l.all }()
	case <-ctx.Done():
		return
	}
	select {
	case l.recent <- struct{}{}:
	case <-ctx.Done():
		return
	}

	// The place in recent is freed once: after recentTime, or when f returns before that.
	aged := time.AfterFunc(recentTime, func() { <-l.recent })
	f()
	if aged.Stop() {
		<-l.recent
	}
}
