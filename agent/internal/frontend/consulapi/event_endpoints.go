package consulapi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
)

var eventEndpoints = map[string]endpoint{
	"PUT event/fire/":      (*Server).fire,
	"GET event/list":       (*Server).events,
	"GET coordinate/nodes": (*Server).coordinates,
	"GET coordinate/node/": (*Server).coordinates,
}

// maxPayload is above every limit for user events, so that clients get the clearer error of that limit.
const maxPayload = 64 << 10

type eventShape struct {
	ID, Name                             string
	Payload                              []byte
	NodeFilter, ServiceFilter, TagFilter string
	Version                              int
	LTime                                uint64
}

// eventID returns 16 bytes that are the same on all agents.
func eventID(e *event.User) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q %q", e.LTime, e.Name, e.Payload, e.Audience))
	return sum[:16]
}

func newEvent(e *event.User) eventShape {
	id := eventID(e)
	shape := eventShape{
		ID:            fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]),
		Name:          e.Name,
		NodeFilter:    e.Audience.Node,
		ServiceFilter: e.Audience.Service,
		TagFilter:     e.Audience.Tag,
		Version:       1,
		LTime:         uint64(e.LTime),
	}
	if len(e.Payload) > 0 {
		shape.Payload = e.Payload
	}
	return shape
}

// fire sends a user event.
func (s *Server) fire(q *query) (answer, error) {
	if q.arg == "" {
		return answer{}, badRequest("Missing name")
	}
	payload, err := readBody(q, maxPayload)
	if err != nil {
		return answer{}, err
	}

	audience := event.Audience{Node: q.values.Get("node"), Service: q.values.Get("service"), Tag: q.values.Get("tag")}
	sent, err := q.backend.FireEvent(q.Context(), q.arg, payload, audience)
	if err != nil {
		return answer{}, rejected(err)
	}
	shape := newEvent(sent)
	shape.LTime = 0 // as in Consul
	return answer{body: shape}, nil
}

// events lists the latest user events, or those with the name in ?name. Clients expect an index that
// is made from the ID of the last event. Such indexes have no order, so a query blocks only while
// the client's index equals the current one.
func (s *Server) events(q *query) (answer, error) {
	cursor, err := q.backend.Subscribe()
	if err != nil {
		return answer{}, err
	}
	ctx, cancel := context.WithTimeout(q.Context(), q.wait)
	defer cancel()

	name := q.values.Get("name")
	for {
		all, err := q.backend.UserEvents()
		if err != nil {
			return answer{}, err
		}
		list := []eventShape{}
		index := uint64(1) // of an empty list
		for _, e := range all {
			if name == "" || e.Name == name {
				id := eventID(e)
				list = append(list, newEvent(e))
				index = binary.BigEndian.Uint64(id) ^ binary.BigEndian.Uint64(id[8:])
			}
		}
		if index != q.index || ctx.Err() != nil {
			return answer{body: list, index: index}, nil
		}

		// If only the wait time is over, the next round sends the unchanged list.
		err = awaitUser(ctx, cursor, name)
		if errors.Is(err, event.ErrLogClosed) || q.Context().Err() != nil {
			return answer{}, errGone
		}
	}
}

// awaitUser waits for a user event of a name; "" is any.
func awaitUser(ctx context.Context, events *event.Cursor, name string) error {
	for {
		e, err := events.Next(ctx)
		if err != nil {
			return err
		}
		if u, ok := e.(*event.User); ok && (name == "" || u.Name == name) {
			return nil
		}
	}
}

// coordinatePeriod is how often the index of coordinates rises. They change with every probe.
const coordinatePeriod = 5 * time.Second

// changingCoordinates is the subject of queries for coordinates.
var changingCoordinates = subject{
	index: func() uint64 {
		return uint64(max(1, time.Now().Truncate(coordinatePeriod).UnixMicro()/indexUnit)) //nolint:gosec // above zero
	},
	watch: func() func(context.Context) {
		next := time.Now().Truncate(coordinatePeriod).Add(coordinatePeriod)
		return func(ctx context.Context) {
			select {
			case <-time.After(time.Until(next)):
			case <-ctx.Done():
			}
		}
	},
}

// coordinates lists the coordinates of all members, or of the one in the path.
func (s *Server) coordinates(q *query) (answer, error) {
	index, err := q.block(changingCoordinates)
	if err != nil {
		return answer{}, err
	}

	type node struct {
		Node, Segment string
		Coord         api.Coordinate
	}
	list := []node{}
	for _, m := range q.view.Load().Members {
		if q.arg != "" && !strings.EqualFold(q.arg, m.Name) {
			continue
		}
		known, err := q.backend.Coordinate(m.Name)
		if err != nil {
			return answer{}, err
		}
		if known.Ok {
			coord := known.Coord
			coord.Vec = notNil(coord.Vec)
			list = append(list, node{Node: m.Name, Coord: coord})
		}
	}

	if q.arg != "" && len(list) == 0 {
		return answer{index: index}, &statusError{http.StatusNotFound, ""}
	}
	return answer{body: list, index: index}, nil
}
