package rollout

import (
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/rollout/decide"
)

// wait is why a member or a driver cannot continue yet.
type wait struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

// The codes of waits, besides those of the packages decide and update, and of observations.
const (
	waitHandlers = "handlers"
	waitQuorum   = "quorum"
	waitEntries  = "entries"
	waitAnswer   = "no-answer"
	waitWorkers  = "workers"
)

// news has what the work of a member reports to operators before it ends. Safe for concurrent use.
type news struct {
	changed chan struct{}

	mu       sync.Mutex
	waits    wait
	warnings []string
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// wait sets what the member waits for. Empty texts end the wait.
func (n *news) wait(code, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if next := (wait{code, shorten(text)}); next != n.waits {
		n.waits = next
		signal(n.changed)
	}
}

// warn ignores empty texts.
func (n *news) warn(texts ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range texts {
		text = shorten(text)
		if text != "" && !slices.Contains(n.warnings, text) {
			n.warnings = append(n.warnings, text)
			signal(n.changed)
		}
	}
}

// withWarnings moves the warnings into a report.
func (n *news) withWarnings(r decide.Report) decide.Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range n.warnings {
		r = r.WithNotice(text)
	}
	n.warnings = nil
	return r
}

func (n *news) withWait(r decide.Report) decide.Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	r.WaitsCode = n.waits.Code
	r.Waits = n.waits.Text
	return r
}

// tell reports warnings at once, and a wait that lasts. Each report goes to all agents, and the output
// of a check may differ in each run. So the delay doubles with each wait of a phase.
func (w *member) tell() {
	now := w.cfg.Now()
	if next := w.news.withWarnings(w.report); next != w.report {
		w.report = next
		w.unsent = now
	}
	switch {
	case w.news.withWait(w.report) == w.report:
		w.untold = time.Time{}
	case w.untold.IsZero():
		w.untold = now.Add(reportDelay(w.plan) << w.told)
	case !now.Before(w.untold):
		w.unsent = now
		w.untold = time.Time{}
		w.told = w.told + 1
	}
}
