package life

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, order, finished := New(t.Context()), "", false
		g.OnStop("a", func(context.Context) error { order += "a"; return nil })
		g.OnStop("b", func(context.Context) error { order += "b"; return io.EOF })
		g.Go(func() {
			<-g.Done()
			time.Sleep(time.Second)
			finished = true
		})
		if err := g.Stop(t.Context()); !errors.Is(err, io.EOF) || order != "ba" || !finished {
			t.Errorf("error %v, order %q, goroutine finished: %t", err, order, finished)
		}
		if g.Go(func() {}) || g.Stop(t.Context()) != nil {
			t.Error("a stopped group runs a function")
		}
	})
}
