// Package pipeline sends many requests over one connection without waiting for each answer. An agent
// handles them in turn, so a distant client pays one round trip for many, instead of one for each.
package pipeline

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// window is how many requests are open at once. Their time limits include the wait for the earlier ones.
const window = 256

// Map calls ask concurrently for each item, and returns the results in the order of the items. After
// a failure, it starts no further call, and returns the error of the first item that has failed.
func Map[T, R any](items []T, ask func(T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	errs := make([]error, len(items))
	var failed atomic.Bool
	var asking sync.WaitGroup
	open := make(chan struct{}, window)

	for n, item := range items {
		open <- struct{}{}
		if failed.Load() {
			break
		}
		asking.Go(func() {
			results[n], errs[n] = ask(item)
			if errs[n] != nil {
				failed.Store(true)
			}
			<-open
		})
	}
	asking.Wait()
	return results, cmp.Or(errs...)
}
