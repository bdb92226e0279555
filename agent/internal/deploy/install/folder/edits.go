package folder

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Checksums identify the content of files by their names.
type Checksums map[string]string

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// Edits finds the files of a release that were changed or deleted on the host.
type Edits struct {
	Dir  string
	Want Checksums
	seen map[string]verdict
}

// verdict is the result of the last comparison of a file with its checksum.
type verdict struct {
	info   fs.FileInfo
	edited bool
}

// Find returns the sorted names of the changed or deleted files. It reads a file again only if its
// inode, size or time has changed.
func (e *Edits) Find() (names []string) {
	if e.seen == nil {
		e.seen = map[string]verdict{}
	}

	for name, want := range e.Want {
		path := filepath.Join(e.Dir, name)
		last := e.seen[name]
		info, err := os.Lstat(path)
		untouched := err == nil &&
			os.SameFile(info, last.info) &&
			info.Size() == last.info.Size() &&
			info.ModTime().Equal(last.info.ModTime())
		if !untouched {
			now, _ := readFile(path) // a folder or a link has no content
			e.seen[name] = verdict{info: info, edited: now == nil || checksum(now.Data) != want}
		}
		if e.seen[name].edited {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}
