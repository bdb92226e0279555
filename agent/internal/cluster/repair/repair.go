// Package repair finds the user events that an agent missed, and fetches them from another member.
// It is the anti-entropy of Demers et al., "Epidemic Algorithms for Replicated Database
// Maintenance" (1987): two members compare digests of what they have, split the parts that differ,
// and transfer only the difference.
//
// The package does no I/O. The caller sends the questions and provides the events that the agent
// remembers.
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

// Limits of the numbers in a message. A message with larger ones is damaged.
const (
	maxRangeLength = 1 << 32
	maxSkip        = 1 << 16
)

// ShortAnswer is the maximum length of an answer without events, in bytes.
const ShortAnswer = 4 + binary.MaxVarintLen64 + 2

// Range contains the Lamport times from From to To, without To.
type Range struct{ From, To lamport.Time }

// Empty reports whether the range contains no time.
func (r Range) Empty() bool { return r.To <= r.From }

// width is the number of times in each part of the range. The last part may have fewer.
func (r Range) width() lamport.Time { return max(1, (r.To-r.From+parts-1)/parts) }

// numParts returns how many parts of the range contain a time.
func (r Range) numParts() lamport.Time { return (r.To - r.From + r.width() - 1) / r.width() }

func (r Range) part(i int) Range {
	from := r.From + lamport.Time(i)*r.width()
	return Range{from, min(from+r.width(), r.To)}
}

// Log returns the events that the agent remembers of a range, in the order of their times. The
// slots are not modified.
type Log func(Range) []*wire.EventSlot

// digests returns a digest of each part that has times. It does not depend on the order of events
// that share a time. 0 means that the agent knows no event of the part.
func (log Log) digests(r Range) []uint32 {
	out := make([]uint32, r.numParts())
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

// decodeQuestion decodes three varints (the first time of the range, its length, and skip),
// followed by a digest of four bytes for each part.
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
	from := head[0]
	length := head[1]
	skip := head[2]

	q.Range = Range{lamport.Time(from), lamport.Time(from + length)}
	if q.Empty() || length > maxRangeLength || skip > maxSkip {
		return q, errDamaged
	}
	q.skip = int(skip)

	if len(b) != 4*int(q.numParts()) {
		return q, errDamaged
	}
	for ; len(b) > 0; b = b[4:] {
		q.digests = append(q.digests, binary.BigEndian.Uint32(b))
	}
	return q, nil
}

// Answer answers another member that looks for user events which it has missed. The question in body
// splits a range of Lamport times into parts, and has a digest of that member's events in each part.
//
// The answer marks the parts in which this agent has events to offer. It also has clock, the time of
// the next event as far as this agent knows. If the parts are single times, their events follow. The
// answer has at most room bytes, unless a single event needs more.
//
// The question can also show that this agent may have missed events. toFetch is their range.
func Answer(log Log, clock lamport.Time, body []byte, room int) (answer []byte, toFetch Range, err error) {
	q, err := decodeQuestion(body)
	if err != nil {
		return nil, Range{}, err
	}
	toOffer, toFetch := q.compare(log)

	answer = binary.BigEndian.AppendUint32(nil, toOffer)
	answer = binary.AppendUvarint(answer, uint64(clock))
	if q.width() > 1 {
		return answer, toFetch, nil // the other member asks again about each marked part
	}
	return appendEvents(answer, log, q, toOffer, room), toFetch, nil
}

// compare finds the parts whose digests differ between the question and this agent's log. toOffer has
// a bit for each such part in which this agent has events. toFetch spans all such parts in which the
// asking member has events.
func (q question) compare(log Log) (toOffer uint32, toFetch Range) {
	const noEvents = 0 // the digest of an empty part
	for i, local := range log.digests(q.Range) {
		remote := q.digests[i]
		if local == remote {
			continue
		}
		if local != noEvents {
			toOffer |= 1 << i
		}
		if remote != noEvents {
			if toFetch.Empty() {
				toFetch.From = q.part(i).From
			}
			toFetch.To = q.part(i).To
		}
	}
	return toOffer, toFetch
}

// appendEvents completes the answer to a question whose parts are single times. bits marks the
// times whose events are to be sent. It appends the position where the next question must continue,
// and then as many events as fit into room bytes, but at least one.
func appendEvents(answer []byte, log Log, q question, bits uint32, room int) []byte {
	// The position is an offset into the range, and the number of events to skip at that time. If
	// all events fit, it is the end of the range.
	const positionSize = 2 * binary.MaxVarintLen32
	nextOffset := uint64(q.To - q.From)
	nextSkip := 0

	var events []byte
collect:
	for _, slot := range log(q.Range) {
		offset := slot.LTime - q.From
		if bits&(1<<offset) == 0 {
			continue
		}
		for i, e := range slot.Events {
			if offset == 0 && i < q.skip {
				continue // the previous answer had this event
			}
			raw := wire.Encode(e.Event(slot.LTime))

			sizeWithEvent := len(answer) + positionSize + len(events) + binary.MaxVarintLen32 + len(raw)
			if len(events) > 0 && sizeWithEvent > room {
				nextOffset = uint64(offset)
				nextSkip = i
				break collect
			}
			events = binary.AppendUvarint(events, uint64(len(raw)))
			events = append(events, raw...)
		}
	}

	answer = binary.AppendUvarint(answer, nextOffset)
	answer = binary.AppendUvarint(answer, uint64(nextSkip))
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
	f := fetcher{log: log, ask: ask, take: take, questionsLeft: maxQuestions}
	err = f.fetch(r)
	return f.clock, err
}

// fetcher is the state of one call of Fetch.
type fetcher struct {
	log           Log
	ask           Ask
	take          func(raw [][]byte)
	questionsLeft int
	clock         lamport.Time // the highest that the other member has reported
}

// fetch gets the events of a range that this agent may lack. For a wide range, the answer only marks
// the parts that differ, and each of them is fetched in turn. For a narrow range, whose parts are
// single times, the answer has events, and fetch asks until it has all of them.
func (f *fetcher) fetch(r Range) error {
	skip := 0 // how many events of the time r.From the earlier answers had
	for !r.Empty() {
		marked, events, err := f.askAbout(r, skip)
		if err != nil {
			return err
		}
		if r.width() > 1 {
			return f.fetchParts(r, marked)
		}

		// Take the events, and continue where the answer has stopped.
		next, nextSkip, raw, err := decodeEvents(events, r)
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

// fetchParts fetches each part of r whose bit is set in marked.
func (f *fetcher) fetchParts(r Range, marked uint32) error {
	for i := range parts {
		if marked&(1<<i) == 0 {
			continue
		}
		if err := f.fetch(r.part(i)); err != nil {
			return err
		}
	}
	return nil
}

// askAbout sends one question about r, and notes the member's clock. marked has a bit for each part
// in which the member offers events. events is the end of the answer, for decodeEvents.
func (f *fetcher) askAbout(r Range, skip int) (marked uint32, events []byte, err error) {
	f.questionsLeft--
	if f.questionsLeft < 0 {
		return 0, nil, errors.New("too many user events differ for one comparison")
	}
	q := question{Range: r, skip: skip, digests: f.log.digests(r)}
	answer, err := f.ask(q.encode())
	if err != nil {
		return 0, nil, err
	}

	// Each answer begins with 32 bits that mark parts, and the member's clock.
	if len(answer) < 4 {
		return 0, nil, errDamaged
	}
	clock, n := binary.Uvarint(answer[4:])
	if n <= 0 {
		return 0, nil, errDamaged
	}
	f.clock = max(f.clock, lamport.Time(clock))
	return binary.BigEndian.Uint32(answer), answer[4+n:], nil
}

// decodeEvents decodes what appendEvents has added to the answer about r. The next question must
// begin at the time next, and skip that many of its events. raw has the encoded events.
func decodeEvents(b []byte, r Range) (next lamport.Time, skip int, raw [][]byte, err error) {
	var position [2]uint64
	for i := range position {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return 0, 0, nil, errDamaged
		}
		position[i] = v
		b = b[n:]
	}
	offset := position[0]
	toSkip := position[1]
	if offset > uint64(r.To-r.From) || toSkip > maxSkip {
		return 0, 0, nil, errDamaged
	}

	// Each event is preceded by its length.
	for len(b) > 0 {
		size, n := binary.Uvarint(b)
		if n <= 0 || size == 0 || size > uint64(len(b)-n) {
			return 0, 0, nil, errDamaged
		}
		raw = append(raw, b[n:n+int(size)])
		b = b[n+int(size):]
	}
	return r.From + lamport.Time(offset), int(toSkip), raw, nil
}
