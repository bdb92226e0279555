package consulapi

import (
	"crypto/rand"
	"fmt"
	"net/http"

	"github.com/gossip/gossip/agent/api"
)

var eventEndpoints = map[string]endpoint{
	"PUT event/fire/":      (*Server).fire,
	"GET coordinate/nodes": (*Server).coordinates,
}

// maxPayload is above every limit for user events, whose error is better.
const maxPayload = 64 << 10

// fire sends a user event to all members. Filters cannot be kept, because Serf's events have none.
func (s *Server) fire(q *query) (answer, error) {
	for _, name := range []string{"node", "service", "tag"} {
		if q.values.Get(name) != "" {
			return answer{}, badRequest("?" + name + " is not supported: events reach all members, and handlers select by their tags")
		}
	}
	payload, err := readBody(q, maxPayload)
	if err != nil {
		return answer{}, err
	}
	if err := q.backend.UserEvent(q.arg, payload, false); err != nil {
		return answer{}, rejected(err)
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	return answer{body: struct {
		ID, Name                             string
		Payload                              []byte
		NodeFilter, ServiceFilter, TagFilter string
		Version                              int
		LTime                                uint64
	}{ID: fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), Name: q.arg, Payload: payload, Version: 1}}, nil
}

func (s *Server) coordinates(q *query) (answer, error) {
	type node struct {
		Node, Segment string
		Coord         api.Coordinate
	}
	list := []node{}
	for _, m := range q.view.Load().Members {
		known, err := q.backend.Coordinate(m.Name)
		if err != nil {
			return answer{}, err
		}
		if coord := known.Coord; known.Ok {
			coord.Vec = notNil(coord.Vec)
			list = append(list, node{Node: m.Name, Coord: coord})
		}
	}
	return answer{body: list, code: http.StatusOK}, nil
}
