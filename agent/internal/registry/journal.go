package registry

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
)

// journal has the reports of ttl checks since the last save, one JSON object a line. So a report
// costs one short write, however many services there are.
//
// Each line has the ID that the files of that save have. The next save chooses another one, which
// makes the lines obsolete in the same step.
type journal struct {
	path string
	id   string
	size int  // bytes that may have been written with id
	open bool // the last save has succeeded, and the journal ends with a whole line
}

// maxJournal is the size in bytes above which the next report saves both files instead.
const maxJournal = 1 << 20

type journalLine struct {
	Journal string `json:"journal"`
	Check   string `json:"check"`
	savedResult
}

func journalPath(path string) string { return filepath.Join(filepath.Dir(path), "checks.log") }

// read returns the valid lines. A crash can leave an incomplete one, which was never confirmed.
func (j *journal) read() (lines []journalLine) {
	data, _ := os.ReadFile(j.path) // without it, the checks expire
	j.size = len(data)
	for text := range bytes.Lines(data) {
		var line journalLine
		if json.Unmarshal(text, &line) == nil && line.Journal == j.id {
			lines = append(lines, line)
		}
	}
	return lines
}

// add appends the result of a check, and reports whether it is saved. With durable, the line survives
// a power failure. After an error, the journal stays closed until the next save.
func (j *journal) add(c Check, durable bool) bool {
	if !j.open || j.size > maxJournal {
		return false
	}
	line, err := json.Marshal(journalLine{j.id, c.ID, resultOf(c)})
	if err == nil {
		err = atomicfile.Append(j.path, append(line, '\n'), 0o600, durable)
	}
	j.open = err == nil
	j.size += len(line) + 1
	return j.open
}

// next closes the journal, and returns the ID for a save, or "" if no journal is needed. An ID
// without lines is used again.
func (j *journal) next(needed bool) string {
	j.open = false
	if !needed {
		j.id = ""
	} else if j.size > 0 || j.id == "" {
		j.id = rand.Text()[:12]
	}
	return j.id
}

// restart begins an empty journal after a save.
func (j *journal) restart() {
	if j.size > 0 {
		if err := os.Remove(j.path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return
		}
	}
	j.size = 0
	j.open = j.id != ""
}
