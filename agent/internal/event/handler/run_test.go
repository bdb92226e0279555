package handler

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestEventsWaitUntilScriptsCanStart(t *testing.T) {
	t.Parallel()
	spec, err := Parse("user=./apply")
	if err != nil {
		t.Fatal(err)
	}
	for _, lack := range errno.Shortages {
		synctest.Test(t, func(t *testing.T) {
			events, start, ran := event.NewLog(0), time.Now(), ""
			shell := func(_ string, _ []string, input []byte) error {
				if time.Since(start) < time.Minute {
					return fmt.Errorf("fork/exec: %w", lack)
				}
				ran += string(input)
				return nil
			}
			r := Start(Config{Events: events, Self: func() Self { return Self{} }, Shell: shell}, []Spec{spec})
			events.Append(&event.User{Name: "deploy", Payload: []byte("1")})
			events.Append(&event.User{Name: "deploy", Payload: []byte("2")})
			if err := r.Stop(t.Context()); err != nil || ran != "1\n2\n" || r.Stats() != (Stats{Run: 2}) {
				t.Errorf("%v: ran %q, with %+v, %v", lack, ran, r.Stats(), err)
			}
		})
	}
}
