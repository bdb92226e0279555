package backend

import "time"

const (
	firstPause = 10 * time.Millisecond
	maxPause   = 500 * time.Millisecond
	answerWait = 500 * time.Millisecond // for one answer by UDP
)

// backOff doubles the pause between two requests to a member that has no result yet. It is used as
// peer.Survey.Again.
func backOff(last, _ time.Duration) time.Duration { return min(max(2*last, firstPause), maxPause) }

func pointers[T any](list []T) []*T {
	out := make([]*T, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}
