// Package life ties goroutines and resources to the part of the agent that owns them.
package life

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Group has the goroutines and resources of one part of the agent, so that Stop can end them all.
// As a context, it ends when Stop begins or when its parent ends. Safe for concurrent use.
type Group struct {
	context.Context
	end     context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	stops []stop
}

type stop struct {
	name string
	f    func(context.Context) error
}

// New returns a group. Stop must be called even if parent has ended.
func New(parent context.Context) *Group {
	ctx, end := context.WithCancel(parent)
	return &Group{Context: ctx, end: end}
}

// Go runs f in a goroutine that Stop waits for. f must return when the group ends. Go returns false
// if the group has ended already.
func (g *Group) Go(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Err() != nil {
		return false
	}
	g.running.Go(f)
	return true
}

// Every calls f at each interval until the group ends.
func (g *Group) Every(interval time.Duration, f func(now time.Time)) {
	g.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case now := <-tick.C:
				f(now)
			case <-g.Done():
				return
			}
		}
	})
}

// OnStop registers a function that undoes a step of the start.
func (g *Group) OnStop(name string, f func(context.Context) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stops = append(g.stops, stop{name, f})
}

// Stop ends the group, calls the functions of OnStop in reverse order, and waits for the goroutines.
func (g *Group) Stop(ctx context.Context) error {
	g.mu.Lock()
	g.end()
	stops := g.stops
	g.stops = nil
	g.mu.Unlock()

	var errs []error
	for _, s := range slices.Backward(stops) {
		if err := s.f(ctx); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", s.name, err))
		}
	}
	g.running.Wait()
	return errors.Join(errs...)
}

// Sleep waits for d. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
