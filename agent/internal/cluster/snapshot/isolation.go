package snapshot

import (
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
)

// The saved times of failures cannot tell a partition from a scale-in. So the isolation itself is
// saved: a restart must neither end one, nor begin one after a scale-in.

// isolationPrefix begins a comment with Previous.Isolated in Unix seconds, or 0.
const isolationPrefix = "# gossip:isolated "

// isolation is a queue item for the beginning or end of an isolation. The embedded pointer is nil,
// and only makes it an event.Event.
type isolation struct {
	*event.Member
	since time.Time
}

// RecordIsolation records the first failure of an isolation, or with the zero time its end.
func (w *Writer) RecordIsolation(since time.Time) {
	w.Record(isolation{since: since.Truncate(time.Second)})
}

func isolationLine(since time.Time) string {
	return isolationPrefix + strconv.FormatInt(max(0, since.Unix()), 10) + "\n"
}

// replayIsolation applies a line of isolationLine. It returns false for all other lines.
func (s *state) replayIsolation(line string) bool {
	text, ok := strings.CutPrefix(line, isolationPrefix)
	seconds, err := strconv.ParseInt(text, 10, 64)
	if !ok || err != nil {
		return false
	}
	s.isolated = time.Time{}
	if seconds > 0 {
		s.isolated = time.Unix(seconds, 0)
	}
	return true
}
