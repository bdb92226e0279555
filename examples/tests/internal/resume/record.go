package resume

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
)

// Record is the last pass of a part.
type Record struct {
	Facts Facts
	// A run that skips the part adds these to its own files, as if the part had run.
	Results json.RawMessage
	Notes   string
}

// Records is a folder with a file for each part.
type Records string

func (r Records) path(part string) string {
	return filepath.Join(string(r), url.QueryEscape(part)+".json")
}

// Load returns the record of a part, or false. A file that an interrupted run has damaged is no
// record.
func (r Records) Load(part string) (Record, bool) {
	var record Record
	data, err := os.ReadFile(r.path(part))
	if err != nil || json.Unmarshal(data, &record) != nil || len(record.Facts) == 0 {
		return Record{}, false
	}
	return record, true
}

// Save replaces the record of a part.
func (r Records) Save(part string, record Record) error {
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(string(r), 0o755); err != nil {
		return err
	}
	return os.WriteFile(r.path(part), data, 0o644)
}

// Forget deletes the record of a part, if it has one.
func (r Records) Forget(part string) error {
	if err := os.Remove(r.path(part)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
