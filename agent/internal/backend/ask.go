package backend

import "time"

const (
	firstPause, maxPause = 10 * time.Millisecond, 500 * time.Millisecond
	answerWait           = 500 * time.Millisecond // for one answer by UDP
)

// backOff is the peer.Survey.Again for members that are asked until they have a result.
func backOff(last, _ time.Duration) time.Duration { return min(max(2*last, firstPause), maxPause) }

func pointers[T any](list []T) []*T {
	out := make([]*T, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}
