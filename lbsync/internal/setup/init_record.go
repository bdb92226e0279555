package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// This file stores what init has written, so that a later version can tell these lines from those of
// the user without knowing how this version renders them.
//
// The record is a file of its own. Version 0.11.0 takes each unknown line of a section for an edit,
// even a comment. After a rollback, it would refuse to remove a section with a record inside.

const (
	recordFormat = 1
	// currentForm numbers the texts of init. Raise it with each change of a text: an older version
	// then takes the new lines for edits, and keeps them.
	currentForm = 1
)

// initRecord has the texts that init has last written for one target.
type initRecord struct {
	Format int                    `json:"format"`
	Texts  map[string]writtenText `json:"texts"`

	path  string
	saved []byte // the content of the file; nil if there is none
}

// writtenText is a frontend, a site or a block, without the edits of the user.
type writtenText struct {
	Form    int          `json:"form"`
	Options optionValues `json:"options,omitempty"` // from which Text was rendered
	Text    string       `json:"text"`
}

// recordPath returns a path beside the generated file. It is hidden, because nginx may include all
// visible files there.
func recordPath(t config.Target) string {
	dir, name := filepath.Split(t.Files[0].Dest)
	return filepath.Join(dir, "."+name+".init")
}

// readRecord returns the record of a target. It is empty if the file is missing or damaged, which
// loses nothing of the user. It is also empty after an error.
func readRecord(files fs.FS, t config.Target) (initRecord, error) {
	rec := initRecord{Format: recordFormat, Texts: map[string]writtenText{}, path: recordPath(t)}
	data, err := fs.ReadFile(files, inFS(rec.path))
	if errors.Is(err, fs.ErrNotExist) {
		return rec, nil
	}
	if err != nil {
		return rec, fmt.Errorf("cannot read %s: %w", rec.path, errors.Unwrap(err))
	}
	if err := format.CheckJSON(rec.path, data, recordFormat); err != nil {
		return rec, err
	}

	rec.saved = data
	var stored initRecord
	if json.Unmarshal(data, &stored) == nil && stored.Texts != nil {
		rec.Texts = stored.Texts
	}
	return rec, nil
}

// recordOf returns the record of a target for callers that change nothing. If it cannot be read, the
// lines of the sections have to do.
func (f facts) recordOf(t config.Target) initRecord {
	rec, _ := readRecord(f.files, t)
	return rec
}

// get returns the text of a key. It ignores a text of a later version, whose lines this version must
// not take back.
func (rec initRecord) get(key string) (writtenText, bool) {
	w, ok := rec.Texts[key]
	return w, ok && w.Form <= currentForm
}

// put records a text, unless a later version has written that key.
func (rec initRecord) put(key, text string, o options) {
	if rec.Texts[key].Form <= currentForm {
		rec.Texts[key] = writtenText{Form: currentForm, Options: o.values(), Text: text}
	}
}

// putFound records the first of the texts that a file has unedited.
func (rec initRecord) putFound(key string, file change, texts ...string) {
	for _, text := range texts {
		if _, found := file.find(text); found {
			rec.put(key, text, nil)
			return
		}
	}
}

// forms returns the recorded text of a key, followed by the other texts that init may have written.
func (rec initRecord) forms(key string, others ...string) []string {
	if w, ok := rec.get(key); ok {
		return slices.Concat([]string{w.Text}, others)
	}
	return others
}

func (rec initRecord) forget(key string) { delete(rec.Texts, key) }

// Keys of the blocks in the configuration of gossip-lbsync.
func serviceKey(name string) string { return "service " + name }
func backendKey(name string) string { return "backend " + name } // also for an upstream

// content returns the file of the record, or nil if it has no text.
func (rec initRecord) content() []byte {
	if len(rec.Texts) == 0 {
		return nil
	}
	data, _ := json.MarshalIndent(rec, "", "  ") // it has only texts, numbers and valid JSON
	return append(data, '\n')
}

// save writes the record, or deletes an empty one. Call it after all other files are in place: a
// section that is newer than its record is recognised by its lines, but with an older section, the
// new lines would count as deleted by the user.
func (rec initRecord) save() error {
	data := rec.content()
	if bytes.Equal(data, rec.saved) {
		return nil
	}
	safefile.RemoveLeftovers(rec.path)
	if data == nil {
		return remove(rec.path)
	}
	return safefile.Write(rec.path, data, safefile.Options{NewMode: 0o644})
}
