package snapshot

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

const (
	// A file is compacted when it is larger than minCompactSize and than compactFactor times its
	// estimated minimum (Serf reference 2.14).
	minCompactSize  = 128 << 10 // bytes
	bytesPerNode    = 128       // estimated size of a node's lines
	compactFactor   = 2
	compactSuffix   = ".compact"
	recoverInterval = 30 * time.Second // between attempts to recover from a write error
)

// journal is the snapshot file and its state. It is pure apart from the file: time is an argument.
// Only the Writer's goroutine uses it.
type journal struct {
	path    string
	files   FS
	rejoin  bool
	log     hclog.Logger
	observe func(operation string, took time.Duration)

	state         state
	left          bool           // only user events are recorded after a leave
	savedCoverage event.Coverage // of the history that the file has

	file          File
	buf           *bufio.Writer
	size          int64     // of the file, including buffered data
	compactedSize int64     // size after the last compaction; tags can exceed bytesPerNode
	broken        bool      // a write failed; only a compaction makes the file match the state again
	warned        bool      // the failure of compactions has been logged
	retryAt       time.Time // no compaction is tried before this time
}

// record updates the snapshot with an event, or with one of the Writer's own queue items. clock is
// the present member clock. After a leave, it records only the times of user events.
func (j *journal) record(now time.Time, e event.Event, clock lamport.Time) {
	if j.left {
		if u, ok := e.(*event.User); ok {
			j.recordAfterLeave(now, u)
		}
		return
	}

	switch e := e.(type) {
	case memberTime:
		j.recordClock(now, e.time+1) // recordClock subtracts one
	case isolation:
		j.state.isolated = e.since
		j.append(now, isolationLine(e.since))
	case skipped:
		j.recordSkipped(now, e.LTime, e.history)
	case *event.Member:
		j.recordMembers(now, e)
		j.recordClock(now, clock)
	case *event.User:
		j.recordEventClock(now, e.LTime, j.addToHistory(e))
	case *event.Query:
		if e.LTime > j.state.queryClock {
			j.state.queryClock = e.LTime
			j.append(now, clockLine("query-clock", e.LTime))
		}
	}
}

// recordEventClock appends lines of the history, and then the event clock if t advances it.
func (j *journal) recordEventClock(now time.Time, t lamport.Time, lines string) {
	if t > j.state.eventClock {
		j.state.eventClock = t
		lines += clockLine("event-clock", t)
	}
	if lines != "" {
		j.append(now, lines)
	}
}

// recordSkipped records that the agent has joined, and ignores user events up to a time.
func (j *journal) recordSkipped(now time.Time, upTo lamport.Time, history event.History) {
	j.recordEventClock(now, upTo, j.mergeHistory(history))
	if !j.state.joined {
		j.state.joined = true
		j.append(now, joinedLine)
	}
}

// recordAfterLeave records a user event that arrives during the leave: its handler still runs. It
// never compacts the file, which would drop the leave.
func (j *journal) recordAfterLeave(now time.Time, e *event.User) {
	// The leave has cleared the event clock, unless rejoin is set.
	key := afterLeaveKey
	clock := &j.state.eventClockBeforeLeave
	if j.rejoin {
		key = "event-clock"
		clock = &j.state.eventClock
	}

	var lines string
	if j.rejoin {
		lines = j.addToHistory(e)
	} else if e.Stamp.IsSet() {
		lines = coverageLine(historyAfterLeave(e.Stamp).Coverage)
	}
	if e.LTime > *clock {
		*clock = e.LTime
		lines += clockLine(key, e.LTime)
	}
	if j.broken {
		return
	}
	if err := j.put(lines); err != nil {
		j.fail(now, err)
	}
}

// recordMembers applies a member event to the state, and appends the lines for each of its members.
func (j *journal) recordMembers(now time.Time, e *event.Member) {
	for _, m := range e.Members {
		if m.Name == "" || strings.ContainsRune(m.Name, '\n') {
			// Lines cannot contain such a name. The member is found again by gossip.
			continue
		}

		switch e.Kind {
		case event.TypeMemberJoin:
			addr := m.AddrPort().String()
			j.state.markAlive(m.Name, addr)
			j.append(now, aliveLine(m.Name, addr))
			j.recordTags(now, m)
		case event.TypeMemberUpdate:
			j.recordTags(now, m)
		case event.TypeMemberLeave, event.TypeMemberFailed:
			g := Gone{
				Node: Node{Name: m.Name, Addr: m.AddrPort().String()},
				Time: now.Truncate(time.Second),
				Left: e.Kind == event.TypeMemberLeave,
			}
			j.state.markGone(g)
			// Serf reads the first line. The second is a comment with details for gossip agents.
			j.append(now, notAliveLine(m.Name)+goneLine(g))
		case event.TypeMemberReap:
			// Failed members are kept, because the agent still tries to reach them. Members that
			// left are removed.
			if _, known := j.state.gone[m.Name]; known && m.Status != view.StatusFailed {
				j.state.drop(m.Name)
				j.append(now, forgetLine(m.Name))
			}
		}
	}
}

// recordClock records the largest time seen, which is the member clock minus one, if it has
// advanced.
func (j *journal) recordClock(now time.Time, clock lamport.Time) {
	if clock > 0 && clock-1 > j.state.clock && !j.left {
		j.state.clock = clock - 1
		j.append(now, clockLine("clock", j.state.clock))
	}
}

// leave records that the agent left, and syncs the file. Even after an error, only user events are
// recorded from then on.
func (j *journal) leave(now time.Time) error {
	if j.left {
		return nil
	}

	err := j.writeLeave(now)
	j.left = true
	if !j.rejoin {
		j.state.forget()
	}
	return err
}

// writeLeave appends and syncs the line for a leave. After a write error, it tries once more with
// a new file.
func (j *journal) writeLeave(now time.Time) error {
	var err error
	for range 2 {
		j.recoverNow(now)
		if j.broken {
			return fmt.Errorf("snapshot %s does not contain the leave of this agent, because it could not be written",
				j.path)
		}

		err = j.put(leaveLine)
		if err == nil {
			err = j.sync()
		}
		if err == nil {
			return nil
		}
		j.fail(now, err)
	}
	return err
}

// append writes lines for a change that the state already has. It compacts the file if it is too
// large.
func (j *journal) append(now time.Time, lines string) {
	if j.broken {
		j.recover(now) // this writes the whole state
		return
	}

	start := time.Now()
	if err := j.put(lines); err != nil {
		j.fail(now, err)
		return
	}
	j.observe("appendLine", time.Since(start))

	estimatedSize := int64(len(j.state.alive)+len(j.state.gone)) * bytesPerNode
	limit := max(minCompactSize, estimatedSize*compactFactor, j.compactedSize*compactFactor)
	if j.size <= limit || now.Before(j.retryAt) {
		return
	}
	if err := j.compact(); err != nil {
		j.retryAt = now.Add(recoverInterval)
		j.log.Error(fmt.Sprintf("Failed to compact snapshot, will reattempt after %v: %v", recoverInterval, err))
	}
}

func (j *journal) put(line string) error {
	n, err := j.buf.WriteString(line)
	j.size += int64(n)
	return err
}

// flush writes buffered data to the file, or tries to recover.
func (j *journal) flush(now time.Time) {
	if j.broken {
		j.recover(now)
		return
	}
	if j.buf.Buffered() == 0 {
		return
	}
	if err := j.buf.Flush(); err != nil {
		j.fail(now, err)
	}
}

func (j *journal) sync() error {
	if err := errors.Join(j.buf.Flush(), j.file.Sync()); err != nil {
		return fmt.Errorf("snapshot %s: %w", j.path, err)
	}
	return nil
}

// close flushes and closes the file.
func (j *journal) close(now time.Time) error {
	j.recoverNow(now)
	if j.broken {
		return fmt.Errorf("snapshot %s is incomplete, because it could not be written", j.path)
	}
	return errors.Join(j.sync(), j.file.Close())
}

// fail closes the file after a write error and tries to replace it.
func (j *journal) fail(now time.Time, err error) {
	j.log.Error("Failed to update snapshot: " + err.Error())
	if j.file != nil {
		_ = j.file.Close()
		j.file = nil
		j.buf = nil
	}
	j.broken = true
	j.recover(now)
}

// recoverNow tries to replace the file if it is broken, without waiting for recoverInterval.
func (j *journal) recoverNow(now time.Time) {
	if j.broken {
		j.retryAt = time.Time{}
		j.recover(now)
	}
}

// recover writes a new file, at most once in recoverInterval.
func (j *journal) recover(now time.Time) {
	if now.Before(j.retryAt) || j.left {
		return
	}
	j.retryAt = now.Add(recoverInterval)
	if err := j.compact(); err != nil {
		if !j.warned { // log it once: a disk may be full for days
			j.warned = true
			j.log.Error(fmt.Sprintf("Compaction failed, will reattempt after %v: %v", recoverInterval, err))
		}
		return
	}
	j.warned = false
	j.log.Info("Finished compaction, successfully recovered from error state")
}

// compact replaces the file by the shortest one with the same state. The old file is kept until the
// new one is synced. If an error leaves no file open, the journal is broken.
func (j *journal) compact() error {
	start := time.Now()
	temp := j.path + compactSuffix
	size, err := j.writeNew(temp)
	if err != nil {
		return fmt.Errorf("write compacted snapshot: %w", err)
	}

	if j.file != nil { // Windows cannot replace an open file
		_ = j.file.Close()
		j.file = nil
		j.buf = nil
		j.broken = true // until the new file is open
	}
	if err := j.files.Rename(temp, j.path); err != nil {
		return fmt.Errorf("replace snapshot by its compacted form: %w", err)
	}
	if err := j.open(size); err != nil {
		return err
	}

	j.broken = false
	j.compactedSize = size
	j.observe("compact", time.Since(start))
	return nil
}

// writeNew writes and syncs the state to path.
func (j *journal) writeNew(path string) (size int64, err error) {
	f, err := j.files.Create(path)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(f)
	for _, line := range j.state.previous().lines() {
		n, _ := w.WriteString(line) // Flush returns the error
		size += int64(n)
	}
	return size, errors.Join(w.Flush(), f.Sync(), f.Close())
}

// open truncates the file to size bytes and opens it for appending.
func (j *journal) open(size int64) error {
	f, err := j.files.Append(j.path, size)
	if err != nil {
		return fmt.Errorf("failed to open snapshot: %w", err)
	}
	j.file = f
	j.buf = bufio.NewWriter(f)
	j.size = size
	return nil
}

// restore sets the state from prev.
func (j *journal) restore(prev Previous) {
	j.state = *newState()
	for _, n := range prev.Alive {
		j.state.alive[n.Name] = n.Addr
	}
	for _, g := range prev.Gone {
		j.state.gone[g.Name] = g
	}
	maps.Copy(j.state.tags, prev.Tags)
	j.state.isolated = prev.Isolated
	j.state.joined = prev.Joined
	j.state.eventClockBeforeLeave = prev.EventClockBeforeLeave
	j.state.clock = prev.Clock
	j.state.eventClock = prev.EventClock
	j.state.queryClock = prev.QueryClock
	j.state.history = prev.History.Clone()
	j.savedCoverage = prev.History.Coverage
}
