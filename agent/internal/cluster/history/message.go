package history

import (
	"encoding/json"
	"errors"
	"time"
)

// ErrFormat means that the answer of another agent is not in the expected format.
var ErrFormat = errors.New("the member's answer has an unknown format")

// Answer returns the answer to the request of another agent, which is the name of a member. room
// limits only the pages that agents of version 0.1.0 request.
func (h *History) Answer(now time.Time, request []byte, room int) ([]byte, error) {
	r := h.Of(now, string(request))

	// A request that looks like one for a page is still a plain name if such a member is known.
	if name, first, ok := parsePageRequest(request); ok && len(r.Entries) == 0 {
		return encodePage(h.Of(now, name), first, room)
	}
	return json.Marshal(r)
}

// Fetch requests the record of a member from another agent. After ErrFormat, try FetchPages.
func Fetch(name string, ask func(request []byte) ([]byte, error)) (Record, error) {
	b, err := ask([]byte(name))
	if err != nil {
		return Record{}, err
	}
	var r Record
	if err := json.Unmarshal(b, &r); err != nil || r.Now.IsZero() {
		return Record{}, ErrFormat
	}
	return r, nil
}
