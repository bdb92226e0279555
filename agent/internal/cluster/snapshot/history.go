package snapshot

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// This file saves an event.History. The file has none of its lines until there is a stamp; the event
// clock says all that there is to say before.

const (
	// coveragePrefix is followed by UpTo, Unlisted, and the stamp's Millis and After.
	coveragePrefix = "# gossip:events "
	// positionPrefix is followed by the hash of the name, the Lamport time, and the stamp.
	positionPrefix = "# gossip:event "
)

func coverageLine(c event.Coverage) string {
	return fmt.Sprintf("%s%d %d %d %d\n", coveragePrefix, c.UpTo, c.Unlisted, c.Stamp.Millis, c.Stamp.After)
}

func positionLine(name event.NameHash, p event.Position) string {
	return fmt.Sprintf("%s%d %d %d %d\n", positionPrefix, name, p.LTime, p.Stamp.Millis, p.Stamp.After)
}

// historyLines returns the lines of a whole history.
func historyLines(h event.History) []string {
	if !h.Stamp.IsSet() {
		return nil
	}
	lines := []string{coverageLine(h.Coverage)}
	for _, name := range slices.Sorted(maps.Keys(h.Newest)) {
		lines = append(lines, positionLine(name, h.Newest[name]))
	}
	return lines
}

// replayHistory applies a line of coverageLine or positionLine. It returns false for all other lines.
func (s *state) replayHistory(line string) bool {
	if n, ok := numbersAfter(line, coveragePrefix); ok {
		stamp := lamport.Stamp{Millis: n[2], After: lamport.Time(n[3])}
		s.history.Cover(event.Coverage{UpTo: lamport.Time(n[0]), Unlisted: lamport.Time(n[1]), Stamp: stamp})
		return true
	}
	if n, ok := numbersAfter(line, positionPrefix); ok {
		stamp := lamport.Stamp{Millis: n[2], After: lamport.Time(n[3])}
		s.history.Add(event.NameHash(n[0]), event.Position{LTime: lamport.Time(n[1]), Stamp: stamp})
		return true
	}
	return false
}

// numbersAfter parses a line that consists of a prefix and four numbers.
func numbersAfter(line, prefix string) (numbers [4]uint64, ok bool) {
	rest, ok := strings.CutPrefix(line, prefix)
	if !ok {
		return numbers, false
	}
	fields := strings.Fields(rest)
	if len(fields) != len(numbers) {
		return numbers, false
	}

	for i, field := range fields {
		n, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return numbers, false
		}
		numbers[i] = n
	}
	return numbers, true
}

// addToHistory adds a user event to the state's history, and returns the lines to append. Call it
// before the event advances the event clock.
func (j *journal) addToHistory(e *event.User) string {
	history := &j.state.history
	history.Complete(j.state.eventClock)
	if !e.Stamp.IsSet() {
		history.AddUnstamped(e.LTime)
		return j.unsavedCoverage()
	}

	// The line of the event implies what it adds to the coverage, but not what was added before.
	implied := history.Coverage == j.savedCoverage
	name := event.HashName(e.Name)
	history.Add(name, e.Position())
	if implied {
		j.savedCoverage = history.Coverage
	}
	return j.unsavedCoverage() + positionLine(name, e.Position())
}

// mergeHistory adds another history to that of the state, and returns the lines to append.
func (j *journal) mergeHistory(other event.History) string {
	history := &j.state.history
	history.Cover(other.Coverage)

	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(other.Newest)) {
		if position := other.Newest[name]; position != history.Newest[name] {
			history.Add(name, position)
			lines.WriteString(positionLine(name, position))
		}
	}
	return j.unsavedCoverage() + lines.String()
}

// unsavedCoverage returns the line for the coverage of the history if the file lacks it, or else "".
// The caller appends it.
func (j *journal) unsavedCoverage() string {
	coverage := j.state.history.Coverage
	if !coverage.Stamp.IsSet() || coverage == j.savedCoverage {
		return ""
	}
	j.savedCoverage = coverage
	return coverageLine(coverage)
}

// historyAfterLeave returns what a leave keeps of a history. The Lamport times may be reused in another
// cluster. The time of the stamps stays, so that the agent's next events are newer than all it has run.
func historyAfterLeave(stamp lamport.Stamp) event.History {
	return event.History{Coverage: event.Coverage{Stamp: lamport.Stamp{Millis: stamp.Millis}}}
}
