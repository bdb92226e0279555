// Package load sends steady requests and counts their results, for the examples, tests and
// benchmarks. It imports only the standard library.
package load

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Load is a set of clients. Its methods may be called concurrently.
type Load struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	summary Summary
}

// Summary has the results that a Load has recorded.
type Summary struct {
	Requests  int
	Failures  []error
	Answers   map[string]int  // successful responses, by body
	Durations []time.Duration // of all requests
}

// Err describes the failed requests, or returns nil.
func (s Summary) Err() error {
	if len(s.Failures) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d requests failed, first: %w", len(s.Failures), s.Requests, s.Failures[0])
}

// New returns a load without clients. Its clients run until Stop, or until ctx ends.
func New(ctx context.Context) *Load {
	ctx, cancel := context.WithCancel(ctx)
	return &Load{ctx: ctx, cancel: cancel, summary: Summary{Answers: map[string]int{}}}
}

// Every adds a client that calls send after a delay, and then in each interval. It waits for each
// call, and skips the intervals that it has missed. Without a delay, it calls send at least once.
func (l *Load) Every(delay, interval time.Duration, send func()) {
	l.running.Go(func() {
		if delay > 0 && !l.wait(time.After(delay)) {
			return
		}
		tick := time.Tick(interval)
		send()
		for l.wait(tick) {
			send()
		}
	})
}

// AtRate adds a client that calls send perSecond times a second, with the number of the call. Up to
// maxOpen calls run at a time. If the client falls behind, it catches up.
func (l *Load) AtRate(perSecond, maxOpen int, send func(n int)) {
	l.running.Go(func() {
		open := make(chan struct{}, maxOpen)
		start := time.Now()
		for n := 0; l.ctx.Err() == nil; n++ {
			due := start.Add(time.Duration(n) * time.Second / time.Duration(perSecond))
			time.Sleep(time.Until(due))
			open <- struct{}{}
			l.running.Go(func() {
				defer func() { <-open }()
				send(n)
			})
		}
	})
}

// wait reports false if the load stops before the timer fires.
func (l *Load) wait(timer <-chan time.Time) bool {
	select {
	case <-l.ctx.Done():
		return false
	case <-timer:
		return true
	}
}

// Record counts the result of a request. name begins the text of its error.
func (l *Load) Record(name string, r Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.summary
	s.Requests++
	s.Durations = append(s.Durations, r.End.Sub(r.Start))
	if r.Err != nil {
		s.Failures = append(s.Failures, fmt.Errorf("%s at %s: %w", name, r.End.Format("15:04:05.000"), r.Err))
	} else {
		s.Answers[r.Body]++
	}
}

// Total returns the number of requests so far, including failed ones.
func (l *Load) Total() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.summary.Requests
}

// Answers returns the number of responses for each body, and resets these numbers.
func (l *Load) Answers() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	answers := l.summary.Answers
	l.summary.Answers = map[string]int{}
	return answers
}

// Stop stops the clients, and waits for their calls. It may be called several times.
func (l *Load) Stop() Summary {
	l.cancel()
	l.running.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.summary
}
