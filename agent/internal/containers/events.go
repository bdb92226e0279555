package containers

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// eventFilter leaves out the three events of each run of a HEALTHCHECK. "died" and "remove" are Podman's.
const eventFilter = `{"type":["container","network"],"event":["create","start","kill","die","died","stop",` +
	`"pause","unpause","rename","destroy","remove","health_status","connect","disconnect"]}`

// eventOverlap is how far two requests overlap, because an event gets its time before Docker lists it.
const eventOverlap = 250 * time.Millisecond

// event is an event of Docker. The zero value means that Docker has answered a request for events.
type event struct {
	Type, Action string
	TimeNano     int64
	Actor        struct {
		ID         string
		Attributes map[string]string // the labels of a container, its name, and details
	}
}

func (e event) same(other event) bool {
	return e.TimeNano == other.TimeNano && e.Action == other.Action && e.Actor.ID == other.Actor.ID
}

// readEvents passes on the events of a period as they arrive, and returns at its end.
func readEvents(ctx context.Context, c *docker.Client, since, until time.Time, use func(event)) error {
	path := fmt.Sprintf("/events?since=%d.%09d&until=%d.%09d&filters=%s",
		since.Unix(), since.Nanosecond(), until.Unix(), until.Nanosecond(), url.QueryEscape(eventFilter))
	return docker.Each(ctx, c, path, use)
}

// streamEvents sends the events from a time on, until Docker fails or ctx ends. Each request lasts one
// period, and is followed by the zero event. Unlike an endless request, that notices a daemon that hangs.
func streamEvents(ctx context.Context, c *docker.Client, since time.Time, period time.Duration, to chan<- event) error {
	send := func(e event) {
		select {
		case to <- e:
		case <-ctx.Done():
		}
	}

	var previous []event
	for {
		now := time.Now()
		if since.Round(0).After(now) { // the clock was set back
			since = now
		}
		until := now.Add(period)

		var seen []event
		err := readEvents(ctx, c, since.Add(-eventOverlap), until, func(e event) {
			seen = append(seen, e)
			if !slices.ContainsFunc(previous, e.same) {
				send(e)
			}
		})
		if err != nil {
			return err
		}

		// A daemon that stops answers early, and must not be asked in a tight loop.
		since = time.Now()
		if since.After(until) {
			since = until
		} else if err := life.Sleep(ctx, time.Until(until)); err != nil {
			return err
		}
		previous = seen
		send(event{})
	}
}
