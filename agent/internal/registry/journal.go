package registry

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
)

// journal has the changes since the last save, one JSON object a line. So a registration, a result or
// a report costs one short write, however many services there are.
//
// Each line has the ID that the files of that save have. The next save chooses another one, which
// makes the lines obsolete in the same step.
type journal struct {
	path    string
	log     hclog.Logger
	id      string
	size    int  // bytes that may have been written with id
	open    bool // the last save has succeeded, and the journal ends with a whole line
	damaged bool // the file has a line that no crash explains
}

// Above maxJournal bytes, and journalPerService more for each service, the next change saves both files
// instead. A save costs more with more services, and is then as much rarer.
const (
	maxJournal        = 1 << 20
	journalPerService = 4 << 10
)

// journalLine has either Changes, or the report of a ttl check.
type journalLine struct {
	Journal string   `json:"journal"`
	Changes *changes `json:"changes,omitempty"`
	Check   string   `json:"check,omitempty"`
	savedResult
}

func journalPath(path string) string { return filepath.Join(filepath.Dir(path), "checks.log") }

// read returns the valid lines. A crash can leave one that is incomplete or has zero bytes. Such a line
// was never synced, so it has no confirmed change.
func (j *journal) read() (lines []journalLine) {
	data, _ := os.ReadFile(j.path) // CheckFile reports an error
	j.size = len(data)
	for text := range bytes.Lines(data) {
		var line journalLine
		err := json.Unmarshal(text, &line)
		torn := !bytes.HasSuffix(text, []byte("\n")) || bytes.IndexByte(text, 0) >= 0
		switch {
		case err == nil && line.Journal == j.id && j.id != "":
			lines = append(lines, line)
		case err != nil && !torn:
			j.damaged = true
		}
	}
	return lines
}

// add appends a line, and reports whether it is saved. With durable, the line survives a power failure.
// After an error, the journal stays closed until the next save.
func (j *journal) add(line journalLine, durable bool) bool {
	if !j.open {
		return false
	}
	line.Journal = j.id
	text, err := json.Marshal(line)
	if err == nil {
		err = atomicfile.Append(j.path, append(text, '\n'), 0o600, durable)
	}
	j.open = err == nil
	j.size += len(text) + 1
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
	if j.damaged { // only now, because the valid lines were needed until the save
		file := atomicfile.Keeper{Path: j.path, Log: j.log}
		file.SetAside(errors.New("a line is not valid"), "repeat the last registrations and deregistrations")
		j.damaged = false
	}
	if j.size > 0 {
		if err := os.Remove(j.path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return
		}
	}
	j.size = 0
	j.open = j.id != ""
}
