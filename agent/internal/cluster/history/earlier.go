package history

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// page is a part of a Record, as agents of version 0.1.0 send it. Times are Unix nanoseconds.
// The request is a cursor as a varint, followed by the name of the member.
type page struct {
	Now     int64       `json:"t"`
	Began   int64       `json:"b"`
	Flaps   int         `json:"f,omitempty"`
	Entries []pageEntry `json:"e,omitempty"`
	Next    uint64      `json:"n,omitempty"` // cursor of the next page; 0 after the last
}

type pageEntry struct {
	Time  int64  `json:"t"`
	Kind  string `json:"k"`
	Text  string `json:"x,omitempty"`
	LTime uint64 `json:"l,omitempty"`
	Count int    `json:"c,omitempty"` // 0 means once
	Last  int64  `json:"u,omitempty"` // 0 means Time
}

// firstCursor requests the first page. The answering agent chooses the other cursors.
const firstCursor = 1

// cursorAt returns the cursor of an entry after the first. Its varint is 0xff and the index, so
// the request cannot be mistaken for a name in UTF-8.
func cursorAt(index int) uint64 { return uint64(index)<<7 | 0x7f }

// parsePageRequest returns the member and the index of the first entry that a request of version
// 0.1.0 asks for. ok is false if the request does not begin with a cursor.
func parsePageRequest(b []byte) (name string, first int, ok bool) {
	switch {
	case len(b) >= 1 && b[0] == firstCursor:
		return string(b[1:]), 0, true
	case len(b) >= 2 && b[0] == 0xff:
		return string(b[2:]), int(b[1]), true
	}
	return "", 0, false
}

// encodePage returns the entries from index first on that fit into room bytes.
func encodePage(r Record, first, room int) ([]byte, error) {
	p := page{Now: r.Now.UnixNano(), Began: r.Began.UnixNano(), Flaps: r.Flaps}
	for _, e := range r.Entries[min(first, len(r.Entries)):] {
		p.Entries = append(p.Entries, pageEntry{e.Time.UnixNano(), e.Kind, e.Text, e.LTime, e.Count, e.Last.UnixNano()})
	}

	// Halve the page until it fits.
	for {
		b, err := json.Marshal(p)
		if err != nil || len(b) <= room {
			return b, err
		}
		if len(p.Entries) <= 1 {
			return nil, fmt.Errorf("an entry of the history needs more than %d bytes", room)
		}
		p.Entries = p.Entries[:len(p.Entries)/2]
		p.Next = cursorAt(first + len(p.Entries))
	}
}

// FetchPages reads the history of the named member from an agent of version 0.1.0, which sends it
// in pages. ask sends one request, and returns the answer. Record.Now is from the last answer.
func FetchPages(name string, ask func(request []byte) ([]byte, error)) (Record, error) {
	var r Record
	cursor := uint64(firstCursor)

	// A history has at most PerMember entries, so it cannot have more pages.
	for range PerMember {
		request := append(binary.AppendUvarint(nil, cursor), name...)
		b, err := ask(request)
		if err != nil {
			return Record{}, err
		}
		var p page
		if err := json.Unmarshal(b, &p); err != nil || p.Now == 0 {
			return Record{}, ErrFormat
		}

		r.Now = time.Unix(0, p.Now).UTC()
		r.Began = time.Unix(0, p.Began).UTC()
		r.Flaps = p.Flaps
		for _, e := range p.Entries {
			r.Entries = append(r.Entries, api.WhyEntry{
				Time:  time.Unix(0, e.Time).UTC(),
				Kind:  e.Kind,
				Text:  e.Text,
				LTime: e.LTime,
				Count: max(e.Count, 1),
				Last:  time.Unix(0, cmp.Or(e.Last, e.Time)).UTC(),
			})
		}

		if p.Next <= cursor {
			break // the last page, or a cursor that does not advance
		}
		cursor = p.Next
	}
	return r, nil
}
