package handler

import "context"

// slots limits the scripts that run at a time, for the deprecated setting handler_concurrency. nil
// means no limit.
type slots chan struct{}

// acquire waits for a slot, or until ctx ends. The caller calls release in both cases.
func (s slots) acquire(ctx context.Context) (release func()) {
	if s != nil {
		select {
		case s <- struct{}{}:
			return func() { <-s }
		case <-ctx.Done():
		}
	}
	return func() {}
}
