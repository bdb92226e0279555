package folder

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
)

const (
	journalFormat = 1
	modeBits      = fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky
)

// journal is the content of Folder.Journal. It has an entry for each folder, so that a service that
// gets another folder loses no original.
type journal struct {
	Format  int              `json:"format"`
	Folders map[string]entry `json:"folders"`
}

// entry has all that is needed to restore one folder, or to finish an interrupted change of it.
type entry struct {
	// Originals has each path that releases own; nil if the host had no such file.
	Originals map[string]*file `json:"originals"`
	Created   []string         `json:"created,omitempty"` // the folders that releases have created
	Mode      fs.FileMode      `json:"mode,omitempty"`    // of the folder before it got 700
	// Open means that the folder may not yet have the files of Wanted, and the other originals.
	Open   bool             `json:"open,omitempty"`
	Wanted map[string]*file `json:"wanted,omitempty"`
}

type file struct {
	Data []byte      `json:"data"`
	Mode fs.FileMode `json:"mode"`
	UID  int         `json:"uid"` // -1 is that of a new file
	GID  int         `json:"gid"`
}

func (e entry) names() []string { return slices.Sorted(maps.Keys(e.Originals)) }

// target returns what a path should have: the file of the release, the original, or nil for no
// file.
func (e entry) target(name string) *file { return cmp.Or(e.Wanted[name], e.Originals[name]) }

// read returns the journal, which is empty if its file does not exist.
func (f Folder) read() (j journal, err error) {
	data, err := os.ReadFile(f.Journal)
	if missing(err) {
		return journal{journalFormat, map[string]entry{}}, nil
	}
	if err != nil {
		return j, err
	}
	if err := format.CheckJSON(f.Journal, data, journalFormat); err != nil {
		return j, err
	}

	if err := json.Unmarshal(data, &j); err != nil || j.Folders == nil {
		return j, fmt.Errorf("%s is damaged; if you remove it, the present files count as those of the host", f.Journal)
	}
	return j, nil
}

func (f Folder) save(e entry) error {
	j, err := f.read()
	if err != nil {
		return err
	}
	j.Folders[f.Dir] = e
	if len(e.Originals) == 0 {
		delete(j.Folders, f.Dir)
	}

	data, err := json.Marshal(j)
	if err != nil {
		return err
	}
	safefile.RemoveLeftovers(f.Journal)
	return safefile.Write(f.Journal, data, safefile.Options{Mode: 0o600})
}

// Owned reports whether the folder may have files of a release.
func (f Folder) Owned() bool {
	j, err := f.read()
	return err != nil || len(j.Folders[f.Dir].Originals) > 0
}

// Apply carries out the Change. It replaces one that is not finished.
func (c *Change) Apply() error {
	if err := c.folder.save(c.next); err != nil {
		return err
	}
	return c.folder.Finish()
}

// Finish completes a Change that was interrupted, if there is one.
func (f Folder) Finish() error {
	j, err := f.read()
	e := j.Folders[f.Dir]
	if err != nil || !e.Open {
		return err
	}
	if err := f.write(&e); err != nil {
		return err
	}

	// The paths that the release lacks belong to the host again.
	maps.DeleteFunc(e.Originals, func(name string, _ *file) bool { return e.Wanted[name] == nil })
	e.Open = false
	e.Wanted = nil
	return f.save(e)
}
