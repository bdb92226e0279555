// Package snapshot reads and writes Serf's snapshot file (Serf reference 2.14). After a restart, an
// agent finds its cluster again with it, and does not handle old events again. The files are
// compatible with Serf in both directions.
//
// Reading is a pure function. A Writer has one goroutine for the file. The agent passes it the
// events (package event) before they are coalesced.
package snapshot

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Node is a member that was alive at the last write.
type Node struct {
	Name string
	Addr string // "ip:port"; an IPv6 address is in brackets
}

// Gone is a member that had failed or left at the last write.
type Gone struct {
	Node
	Time time.Time // when it failed or left, in whole seconds
	Left bool      // true if it left, or was removed by force-leave
}

// Previous is the state at the last write.
type Previous struct {
	Alive []Node // sorted by name; may include the agent itself
	Gone  []Gone // sorted by name
	// Tags has the last tags of these members by name, as JSON. See TagsOf.
	Tags map[string]string
	// Isolated is the first failure of an isolation that had not ended, in whole seconds; zero without one.
	Isolated time.Time
	// The largest times seen, or 0. Clocks must start above them: events and queries up to
	// EventClock and QueryClock are old.
	Clock, EventClock, QueryClock lamport.Time
	// History describes the user events up to EventClock. It is empty if none had a stamp.
	History event.History
	// Joined means that EventClock includes the events from before the join, even if it is 0.
	Joined bool
	// EventClockBeforeLeave is the EventClock that the last leave has cleared.
	EventClockBeforeLeave lamport.Time
	Left                  bool // the agent left the cluster and has not rejoined
	Unrecognized          int  // number of unrecognized lines
	IgnoredLeave          bool // there was a leave, but rejoin was set
}

// maxLine is the maximum length of a line. Names are usually at most 128 bytes long, and always fit
// a packet.
const maxLine = 64 << 10

// Read reads a snapshot. A leave discards everything before it, unless rejoin is set. Unrecognized
// lines, and lines of more than 64 KiB, are counted and passed to unrecognized, if it is not nil.
// An unfinished last line is ignored. complete is the length of all finished lines in bytes.
//
// After a power failure, a file may contain zero bytes where data was not yet on the disk. They are
// reported like an unrecognized line, and the rest is read.
func Read(r io.Reader, rejoin bool, unrecognized func(line string)) (prev Previous, complete int64, err error) {
	st, complete, err := read(r, rejoin, unrecognized)
	return st.previous(), complete, err
}

// read implements Read: it applies each line to a new state. With an error, that state is empty.
func read(r io.Reader, rejoin bool, unrecognized func(line string)) (st *state, complete int64, err error) {
	st = newState()
	report := func(text string) {
		st.unrecognized++
		if unrecognized != nil {
			unrecognized(text)
		}
	}

	lines := lineReader{r: bufio.NewReader(r)}
	for {
		l, err := lines.next()
		switch {
		case errors.Is(err, io.EOF):
			return st, complete, nil
		case err != nil:
			return newState(), 0, fmt.Errorf("read snapshot: %w", err)
		}
		complete += l.size

		if l.damaged > 0 {
			report(fmt.Sprintf("%d damaged bytes before %.200q", l.damaged, l.text))
		}
		if l.tooLong {
			report("line of more than 64 KiB")
			continue
		}
		if recognized := st.replay(l.text, rejoin); !recognized {
			report(printable(l.text))
		}
	}
}

// printable returns a line for the log: unchanged, or shortened and in quotes if it is damaged.
func printable(line string) string {
	if !utf8.ValidString(line) || strings.ContainsFunc(line, unicode.IsControl) {
		return fmt.Sprintf("%.200q", line)
	}
	return line
}

// lineReader splits a snapshot into lines.
type lineReader struct {
	r   *bufio.Reader
	buf []byte
}

type line struct {
	text    string // text after the last zero byte, without the newline
	tooLong bool   // text is empty, because the line is longer than maxLine
	damaged int64  // number of bytes up to the last zero byte
	size    int64  // number of bytes in the file
}

// next returns the next line that ends with a newline, or io.EOF if there is none. It reads a long
// line in parts, and keeps at most maxLine bytes in memory.
func (lr *lineReader) next() (line, error) {
	var l line
	lr.buf = lr.buf[:0]
	for {
		part, err := lr.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return line{}, err
		}
		endOfLine := err == nil

		// A power failure can leave zero bytes. The line starts anew after the last of them.
		if lastZero := bytes.LastIndexByte(part, 0); lastZero >= 0 {
			l.size += int64(lastZero + 1)
			l.damaged = l.size
			l.tooLong = false
			lr.buf = lr.buf[:0]
			part = part[lastZero+1:]
		}

		l.size += int64(len(part))
		l.tooLong = l.tooLong || len(lr.buf)+len(part) > maxLine
		if l.tooLong {
			lr.buf = lr.buf[:0]
		} else {
			lr.buf = append(lr.buf, part...)
		}

		if endOfLine {
			l.text = string(bytes.TrimSuffix(lr.buf, []byte{'\n'}))
			return l, nil
		}
	}
}

// Replay reads the snapshot at path. A missing file is an empty snapshot.
func Replay(path string, rejoin bool, unrecognized func(line string)) (Previous, error) {
	st, _, err := replayFile(osFS{}, path, rejoin, unrecognized)
	return st.previous(), err
}

func replayFile(files FS, path string, rejoin bool, unrecognized func(line string)) (*state, int64, error) {
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return newState(), 0, nil
	}
	if err != nil {
		return newState(), 0, fmt.Errorf("failed to open snapshot: %w", err)
	}
	defer func() { _ = f.Close() }()
	st, complete, err := read(f, rejoin, unrecognized)
	if err != nil {
		return newState(), 0, fmt.Errorf("%s: %w", path, err)
	}
	return st, complete, nil
}

// state is the content of a snapshot.
type state struct {
	alive                         map[string]string // name to address
	gone                          map[string]Gone
	tags                          map[string]string // see Previous.Tags
	clock, eventClock, queryClock lamport.Time
	eventClockBeforeLeave         lamport.Time
	history                       event.History
	joined, left, ignoredLeave    bool
	unrecognized                  int
	isolated                      time.Time
	beforeLeave                   *state // the members that the last leave has cleared
}

func newState() *state {
	return &state{alive: make(map[string]string), gone: make(map[string]Gone), tags: make(map[string]string)}
}

// maxGone is the maximum number of failed and left members in a snapshot.
const maxGone = 1024

// markGone records that a member failed or left. If there are too many, the oldest is dropped.
func (s *state) markGone(g Gone) {
	delete(s.alive, g.Name)
	s.gone[g.Name] = g
	if len(s.gone) <= maxGone {
		return
	}

	oldest := g
	for _, other := range s.gone {
		if cmp.Or(other.Time.Compare(oldest.Time), cmp.Compare(other.Name, oldest.Name)) < 0 {
			oldest = other
		}
	}
	s.drop(oldest.Name)
}

// drop forgets a member that failed or left.
func (s *state) drop(name string) {
	delete(s.gone, name)
	delete(s.tags, name)
}

func (s *state) markAlive(name, addr string) {
	s.alive[name] = addr
	delete(s.gone, name)
}

// replay applies one line. It returns false if the line is not recognized. With rejoin, a leave
// does not clear the state.
func (s *state) replay(line string, rejoin bool) bool {
	// Gossip agents save their additions as comments, which Serf ignores. Each of these methods
	// applies the line only if it is of its kind.
	if s.replayGone(line) || s.replayTags(line) || s.replayIsolation(line) || s.replayHistory(line) {
		return true
	}
	if line+"\n" == joinedLine {
		s.joined = true
		return true
	}
	if key, value, _ := strings.Cut(line, ": "); key == afterLeaveKey {
		return replayClock(&s.eventClockBeforeLeave, value)
	}
	return s.replaySerf(line, rejoin)
}

// replaySerf applies a line in Serf's format, and returns false if it does not recognize the line.
// With rejoin, a leave does not clear the state.
func (s *state) replaySerf(line string, rejoin bool) bool {
	switch {
	case line == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "coordinate:"):
		return true // valid, but not used
	case line == "leave":
		if rejoin {
			s.ignoredLeave = true
			return true
		}
		s.forget()
		s.left = true
		return true
	}

	key, value, found := strings.Cut(line, ": ")
	if !found {
		return false
	}
	switch key {
	case "alive":
		// The value is "NAME ADDRESS", and the name may contain spaces.
		i := strings.LastIndexByte(value, ' ')
		if i < 1 || i == len(value)-1 {
			return false
		}
		s.markAlive(value[:i], value[i+1:])
		s.left = false
		return true
	case "not-alive":
		delete(s.alive, value)
		return true
	case "clock":
		return replayClock(&s.clock, value)
	case "event-clock":
		return replayClock(&s.eventClock, value)
	case "query-clock":
		return replayClock(&s.queryClock, value)
	default:
		return false
	}
}

const (
	seenPrefix   = "# gossip:seen "
	forgetPrefix = "# gossip:forget "
)

// replayGone applies a line of goneLine or forgetLine, which are about members that failed or left.
// It returns false for all other lines.
func (s *state) replayGone(line string) bool {
	if name, ok := strings.CutPrefix(line, forgetPrefix); ok {
		s.drop(name)
		return true
	}
	rest, ok := strings.CutPrefix(line, seenPrefix)
	if !ok {
		return false
	}

	// The rest is "STATUS TIME ADDRESS NAME".
	status, rest, _ := strings.Cut(rest, " ")
	when, rest, _ := strings.Cut(rest, " ")
	addr, name, _ := strings.Cut(rest, " ")
	seconds, err := strconv.ParseInt(when, 10, 64)
	validStatus := status == "failed" || status == "left"
	if err != nil || !validStatus || addr == "" || name == "" {
		return false
	}
	s.markGone(Gone{Node: Node{Name: name, Addr: addr}, Time: time.Unix(seconds, 0), Left: status == "left"})
	return true
}

func replayClock(clock *lamport.Time, value string) bool {
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return false
	}
	*clock = lamport.Time(n)
	return true
}

// forget clears the state, as a leave does. It sets the members and the event clock aside in
// beforeLeave and eventClockBeforeLeave.
func (s *state) forget() {
	s.beforeLeave = newState()
	s.swapMembers(s.beforeLeave)
	if s.eventClock > 0 {
		s.eventClockBeforeLeave = s.eventClock
	}
	s.clock = 0
	s.eventClock = 0
	s.queryClock = 0
	s.history = historyAfterLeave(s.history.Stamp)
	s.joined = false
}

func (s *state) swapMembers(o *state) {
	s.alive, o.alive = o.alive, s.alive
	s.gone, o.gone = o.gone, s.gone
	s.tags, o.tags = o.tags, s.tags
	s.isolated, o.isolated = o.isolated, s.isolated
}

// previous returns a copy of the state in its exported form, with the members sorted by name.
func (s *state) previous() Previous {
	p := Previous{
		Clock:                 s.clock,
		EventClock:            s.eventClock,
		QueryClock:            s.queryClock,
		Joined:                s.joined,
		EventClockBeforeLeave: s.eventClockBeforeLeave,
		Isolated:              s.isolated,
		Left:                  s.left,
		Unrecognized:          s.unrecognized,
		IgnoredLeave:          s.ignoredLeave,
	}

	for _, name := range slices.Sorted(maps.Keys(s.alive)) {
		p.Alive = append(p.Alive, Node{Name: name, Addr: s.alive[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(s.gone)) {
		p.Gone = append(p.Gone, s.gone[name])
	}
	if len(s.tags) > 0 {
		p.Tags = maps.Clone(s.tags)
	}
	if s.history.Stamp.IsSet() {
		p.History = s.history.Clone()
	}
	return p
}

// lines returns the shortest snapshot with this state.
func (p Previous) lines() []string {
	lines := make([]string, 0, len(p.Alive)+len(p.Gone)+3)
	for _, n := range p.Alive {
		lines = append(lines, aliveLine(n.Name, n.Addr))
	}
	for _, g := range p.Gone {
		lines = append(lines, goneLine(g))
	}
	for _, name := range slices.Sorted(maps.Keys(p.Tags)) {
		lines = append(lines, tagsLine(name, p.Tags[name]))
	}

	lines = append(lines, historyLines(p.History)...)
	lines = append(lines,
		clockLine("clock", p.Clock),
		clockLine("event-clock", p.EventClock),
		clockLine("query-clock", p.QueryClock),
	)
	if p.EventClockBeforeLeave > 0 {
		lines = append(lines, clockLine(afterLeaveKey, p.EventClockBeforeLeave))
	}
	if !p.Isolated.IsZero() {
		lines = append(lines, isolationLine(p.Isolated))
	}
	if p.Joined {
		lines = append(lines, joinedLine)
	}
	return lines
}

func aliveLine(name, addr string) string { return "alive: " + name + " " + addr + "\n" }

func notAliveLine(name string) string { return "not-alive: " + name + "\n" }

func goneLine(g Gone) string {
	status := "failed"
	if g.Left {
		status = "left"
	}
	return fmt.Sprintf("%s%s %d %s %s\n", seenPrefix, status, g.Time.Unix(), g.Addr, g.Name)
}

func forgetLine(name string) string { return forgetPrefix + name + "\n" }

func clockLine(which string, t lamport.Time) string {
	return which + ": " + strconv.FormatUint(uint64(t), 10) + "\n"
}

const (
	leaveLine  = "leave\n"
	joinedLine = "# gossip:joined\n"
	// afterLeaveKey is for the user events that arrive while the agent leaves.
	afterLeaveKey = "# gossip:event-clock-after-leave"
)
