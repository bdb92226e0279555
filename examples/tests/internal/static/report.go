package static

import (
	"fmt"
	"strings"
	"time"
)

// String returns a cell of the table of results: failed requests, lost writes and seconds of waiting,
// each as gossip:twin. It is bold if gossip is worse, also by an exception.
func (r Result) String() string {
	gossip := r.Totals[Gossip]
	twin := r.Totals[Twin]
	cell := fmt.Sprintf("%d:%d", gossip.Failed, twin.Failed)
	if gossip.Lost+twin.Lost > 0 {
		cell += fmt.Sprintf(", lost %d:%d", gossip.Lost, twin.Lost)
	}
	if r.Worse != "" || len(r.Exceptions) > 0 {
		cell = "**" + cell + "**"
	}
	if max(gossip.Waited, twin.Waited) >= 10*time.Second {
		cell += fmt.Sprintf(" (%.0f:%.0f s)", gossip.Waited.Seconds(), twin.Waited.Seconds())
	}
	return cell
}

// Timeline returns a line for each series of failed requests or lost writes, with its last error.
func Timeline(row Row, pairs []Pair) string {
	var text strings.Builder
	for _, side := range Sides {
		for _, s := range failureSeries(pairs, side) {
			end := s[len(s)-1]
			what := "lost"
			if end.Err != nil {
				what = "failed: " + end.Err.Error()
			}
			fmt.Fprintf(&text, "%s, %s, %.1f to %.1f s: %d %s\n",
				row, side, s[0].Start.Seconds(), end.Start.Seconds(), len(s), what)
		}
	}
	return text.String()
}

// failureSeries groups the failed requests and lost writes of one side. A new series begins after a
// gap of over 3 s, and between a failure and a lost write.
func failureSeries(pairs []Pair, side Side) [][]Request {
	var series [][]Request
	var previous Request // the last request that was added to a series
	for _, p := range pairs {
		q := p[side]
		if q.Err == nil && !q.Lost {
			continue
		}
		if series == nil || q.Lost != previous.Lost || q.Start-previous.Start > 3*time.Second {
			series = append(series, nil)
		}
		series[len(series)-1] = append(series[len(series)-1], q)
		previous = q
	}
	return series
}
