// Package repair finds the user events that an agent missed, and fetches them from another member. It is the anti-entropy of
// Demers et al., "Epidemic Algorithms for Replicated Database Maintenance" (1987): two members compare digests of what they
// have, split the parts that differ, and transfer only the difference.
//
// The package does no I/O. The caller sends the questions and provides the events that the agent remembers.
package repair

import (
	"encoding/binary"
	"errors"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// parts is the number of parts of a range. With one digest for each, a question needs less than 256
// bytes.
const parts = 32

// ShortAnswer is the maximum length of an answer without events, in bytes.
const ShortAnswer = 4 + binary.MaxVarintLen64 + 2

// Range contains the Lamport times from From to To, without To.
type Range struct{ From, To lamport.Time }

// Empty reports whether the range contains no time.
func (r Range) Empty() bool { return r.To <= r.From }

// width is the number of times in each part of the range. The last part may have fewer.
func (r Range) width() lamport.Time { return max(1, (r.To-r.From+parts-1)/parts) }

func (r Range) part(i int) Range {
	from := r.From + lamport.Time(i)*r.width()
	return Range{from, min(from+r.width(), r.To)}
}

// Log returns the events that the agent remembers of a range, in the order of their times. The slots are not modified.
type Log func(Range) []*wire.EventSlot

// digests returns a digest of each part that has times. It does not depend on the order of events that share a time. 0 means
// that the agent knows no event of the part.
func (log Log) digests(r Range) []uint32 {
	out := make([]uint32, (r.To-r.From+r.width()-1)/r.width())
	for _, slot := range log(r) {
		out[(slot.LTime-r.From)/r.width()] += slot.Hash()
	}
	return out
}

var errDamaged = errors.New("damaged question or answer about user events")

// question asks for the differences in a range. The answer before may have contained some events of
// the first time already: skip is their number.
type question struct {
	Range
	skip    int
	digests []uint32
}

func (q question) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(q.From))
	b = binary.AppendUvarint(b, uint64(q.To-q.From))
	b = binary.AppendUvarint(b, uint64(q.skip))
	for _, d := range q.digests {
		b = binary.BigEndian.AppendUint32(b, d)
	}
	return b
}

func decodeQuestion(b []byte) (q question, err error) {
	var head [3]uint64
	for i := range head {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return q, errDamaged
		}
		head[i] = v
		b = b[n:]
	}
	q.Range = Range{lamport.Time(head[0]), lamport.Time(head[0] + head[1])}
	if q.Empty() || head[1] > 1<<32 || head[2] > 1<<16 {
		return q, errDamaged
	}
	q.skip = int(head[2])
	if len(b) != 4*int((head[1]+uint64(q.width())-1)/uint64(q.width())) {
		return q, errDamaged
	}
	for ; len(b) > 0; b = b[4:] {
		q.digests = append(q.digests, binary.BigEndian.Uint32(b))
	}
	return q, nil
}

// Answer answers another member's question in at most room bytes, unless a single event needs more. Differs is the part of the
// range in which the other member may have events that this agent lacks.
//
// The answer begins with a bit for each part that differs, and clock, the time of the next event as far as this agent knows. If the
// parts are single times, the events of these times follow.
func Answer(log Log, clock lamport.Time, body []byte, room int) (answer []byte, differs Range, err error) {
	q, err := decodeQuestion(body)
	if err != nil {
		return nil, Range{}, err
	}
	var bits uint32
	for i, d := range log.digests(q.Range) {
		if d == q.digests[i] {
			continue
		}
		if q.digests[i] != 0 {
			if differs.Empty() {
				differs.From = q.part(i).From
			}
			differs.To = q.part(i).To
		}
		if d != 0 { // else there is nothing that the other member could fetch
			bits |= 1 << i
		}
	}
	answer = binary.BigEndian.AppendUint32(nil, bits)
	answer = binary.AppendUvarint(answer, uint64(clock))
	if q.width() > 1 {
		return answer, differs, nil
	}
	return appendEvents(answer, log, q, bits, room), differs, nil
}

// appendEvents adds the position where the next question must continue, as an offset to the range
// and a number of events to skip, and as many events as fit.
func appendEvents(answer []byte, log Log, q question, bits uint32, room int) []byte {
	const placeSize = 2 * binary.MaxVarintLen32
	var events []byte
	offset := uint64(q.To - q.From)
	skip := 0
collect:
	for _, slot := range log(q.Range) {
		at := slot.LTime - q.From
		if bits&(1<<at) == 0 {
			continue
		}
		for i, e := range slot.Events {
			if at == 0 && i < q.skip {
				continue
			}
			raw := wire.Encode(&wire.UserEvent{
				LTime:    slot.LTime,
				Name:     e.Name,
				Payload:  e.Payload,
				Coalesce: e.Coalesce,
				Sent:     e.Sent,
			})
			if len(events) > 0 && len(answer)+placeSize+len(events)+binary.MaxVarintLen32+len(raw) > room {
				offset = uint64(at)
				skip = i
				break collect
			}
			events = binary.AppendUvarint(events, uint64(len(raw)))
			events = append(events, raw...)
		}
	}
	answer = binary.AppendUvarint(answer, offset)
	answer = binary.AppendUvarint(answer, uint64(skip))
	return append(answer, events...)
}

// Ask sends a question to a member and returns its answer.
type Ask func(question []byte) (answer []byte, err error)

// maxQuestions is the maximum number of questions in one call of Fetch.
const maxQuestions = 256

// Fetch compares a range with another member and calls take with the events that differ, as encoded
// user events. Some of them may be known already. Log must return the events that take received.
// Fetch returns the clock of the other member. After an error the comparison is not complete.
func Fetch(log Log, r Range, ask Ask, take func(raw [][]byte)) (clock lamport.Time, err error) {
	f := fetcher{log: log, ask: ask, take: take, left: maxQuestions}
	err = f.fetch(r)
	return f.clock, err
}

type fetcher struct {
	log   Log
	ask   Ask
	take  func(raw [][]byte)
	left  int // questions
	clock lamport.Time
}

func (f *fetcher) fetch(r Range) error {
	for skip := 0; !r.Empty(); {
		f.left--
		if f.left < 0 {
			return errors.New("too many user events differ for one comparison")
		}
		answer, err := f.ask(question{r, skip, f.log.digests(r)}.encode())
		if err != nil {
			return err
		}
		if len(answer) < 4 {
			return errDamaged
		}
		clock, n := binary.Uvarint(answer[4:])
		if n <= 0 {
			return errDamaged
		}
		f.clock = max(f.clock, lamport.Time(clock))
		bits := binary.BigEndian.Uint32(answer)
		rest := answer[4+n:]
		if r.width() > 1 {
			for i := range parts {
				if bits&(1<<i) == 0 {
					continue
				}
				if err := f.fetch(r.part(i)); err != nil {
					return err
				}
			}
			return nil
		}
		next, nextSkip, raw, err := decodeEvents(rest, r)
		if err != nil {
			return err
		}
		if len(raw) > 0 {
			f.take(raw)
		}
		r.From = next
		skip = nextSkip
	}
	return nil
}

func decodeEvents(b []byte, r Range) (next lamport.Time, skip int, raw [][]byte, err error) {
	var place [2]uint64
	for i := range place {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return 0, 0, nil, errDamaged
		}
		place[i] = v
		b = b[n:]
	}
	if place[0] > uint64(r.To-r.From) || place[1] > 1<<16 {
		return 0, 0, nil, errDamaged
	}
	for len(b) > 0 {
		size, n := binary.Uvarint(b)
		if n <= 0 || size == 0 || size > uint64(len(b)-n) {
			return 0, 0, nil, errDamaged
		}
		raw = append(raw, b[n:n+int(size)])
		b = b[n+int(size):]
	}
	return r.From + lamport.Time(place[0]), int(place[1]), raw, nil
}
