// Package folder writes the files of releases into a folder that also has files of the host.
//
// A folder for each release would be simpler, but Compose and programs such as nginx know one path.
// So a journal has the original of each path that a release owns. It reaches the disk before the first
// change, together with the new contents, so that the change can be finished after a power failure.
//
// The caller orders all calls for one journal. Errors have paths, but no content.
package folder

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
)

// maxOriginals limits the sum of the host's files in a journal.
const maxOriginals = 16 << 20

// Folder is the place of the files of one service.
type Folder struct {
	Dir, Journal string
	// NewMode is the mode of new files; others keep their owner and mode. With 0, the folder gets 700
	// and the files 644, so that containers without root can read those that they mount.
	NewMode fs.FileMode
}

// Change is the way from the present files to those of a release.
type Change struct {
	folder Folder
	next   entry
	// Differing has the names whose content is added, changed or removed.
	Differing []string
	// Restored has those of them that get their original back.
	Restored []string
	// Checksums has the files of the release.
	Checksums Checksums
}

// Plan returns the Change that gives the folder the files of a release, but writes nothing. A file
// that only earlier releases had gets its original back, or is deleted if the host had none.
// So without files, the Change restores all originals.
func (f Folder) Plan(files []bundle.File) (*Change, error) {
	j, err := f.read()
	if err != nil {
		return nil, err
	}

	c := &Change{folder: f, next: j.Folders[f.Dir], Checksums: Checksums{}}
	e := &c.next
	if e.Originals == nil {
		e.Originals = map[string]*file{}
	}

	// Without NewMode, the first release sets the folder to 700. Save the present mode, to restore it
	// together with the originals.
	closesFolder := len(e.Originals) == 0 && f.NewMode == 0
	if info, err := os.Stat(f.Dir); err == nil && closesFolder {
		e.Mode = info.Mode() & modeBits
	}

	e.Open = true // marks the change as unfinished in the journal
	e.Wanted = map[string]*file{}
	for _, wanted := range files {
		if err := c.add(wanted); err != nil {
			return nil, err
		}
	}

	// List the files whose content will change. Restored has those that the release lacks, and that
	// get the host's original back.
	for _, name := range c.Names() {
		present, _ := readFile(f.path(name)) // a folder or a link has no content
		if !sameContent(present, e.target(name)) {
			c.Differing = append(c.Differing, name)
			if e.Wanted[name] == nil && e.Originals[name] != nil {
				c.Restored = append(c.Restored, name)
			}
		}
	}
	return c, nil
}

// Names returns the files that the Change owns or restores, sorted.
func (c *Change) Names() []string { return c.next.names() }

func (f Folder) path(name string) string { return filepath.Join(f.Dir, name) }

// add plans one file of a release: it saves the original, and chooses the mode and the owner.
func (c *Change) add(wanted bundle.File) error {
	e := &c.next
	name := filepath.FromSlash(wanted.Name)
	if err := c.addFolders(name); err != nil {
		return err
	}

	// When a release first uses a path, save the host's file there as the original; nil means that the
	// host has none. Reading fails for a folder, which may be replaced if it has no file of the host.
	present, err := readFile(c.folder.path(name))
	if err != nil && !c.hasNoHostFile(name) {
		return err
	}
	if _, owned := e.Originals[name]; !owned {
		e.Originals[name] = present
	}

	// The journal holds all originals, so their total size is limited.
	size := 0
	for original := range maps.Values(e.Originals) {
		if original != nil {
			size += len(original.Data)
		}
	}
	if size > maxOriginals {
		return fmt.Errorf("the release would replace more than %d MiB of files in %s; move them away", maxOriginals>>20, c.folder.Dir)
	}

	e.Wanted[name] = c.folder.withPermissions(wanted, present, e.Originals[name])
	c.Checksums[name] = checksum(wanted.Data)
	return nil
}

// withPermissions returns a file of a release with the mode and the owner that it gets on the host.
// present is the file that it replaces, and original is the host's own file. Each may be nil.
func (f Folder) withPermissions(wanted bundle.File, present, original *file) *file {
	next := &file{Data: wanted.Data, Mode: f.NewMode, UID: -1, GID: -1} // -1 sets no owner
	switch {
	case f.NewMode == 0:
		// This is for Compose. With 644, a container without root can read a file that it mounts.
		// Other users of the host cannot, because the folder gets 700.
		next.Mode = 0o644
	case present != nil:
		// A file that is replaced keeps its owner and mode.
		next.Mode = present.Mode
		next.UID = present.UID
		next.GID = present.GID
		if original != nil {
			return next // a file that the host had before also keeps its executable bits
		}
	}

	// An executable file gets the bit x wherever it has the bit r.
	next.Mode &^= 0o111
	if wanted.Executable {
		next.Mode |= (next.Mode & 0o444) >> 2
	}
	return next
}

// addFolders notes the parent folders of a file that must be created. It refuses a parent that is a
// file of the host, or a link: through a link, one file could have two originals.
func (c *Change) addFolders(name string) error {
	if filepath.Base(name) == tempName {
		return fmt.Errorf("the name %s is reserved; rename it", tempName)
	}
	dir := filepath.Dir(name)
	if dir == "." {
		return nil
	}

	info, err := os.Lstat(c.folder.path(dir))
	if err != nil && !missing(err) {
		return err
	}
	exists := err == nil
	isFolder := exists && info.IsDir()

	if exists && !isFolder {
		fileOfEarlierRelease := info.Mode().IsRegular() && c.hasNoHostFile(dir)
		if !fileOfEarlierRelease {
			return fmt.Errorf("%s is a directory in the release, but a file or link on the host; move it away", c.folder.path(dir))
		}
	}
	if !isFolder && !slices.Contains(c.next.Created, dir) {
		c.next.Created = append(c.next.Created, dir)
	}
	return c.addFolders(dir)
}

// hasNoHostFile reports whether a path has no file of the host. Docker creates an empty folder in
// the place of a mounted file that a release has forgotten.
func (c *Change) hasNoHostFile(name string) bool {
	err := filepath.WalkDir(c.folder.path(name), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}

		name, _ := filepath.Rel(c.folder.Dir, path) // path is below Dir
		original, owned := c.next.Originals[name]
		addedByRelease := owned && original == nil
		if !addedByRelease {
			return fs.ErrExist
		}
		return nil
	})
	return err == nil
}

func missing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func sameContent(a, b *file) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.Data, b.Data)
}

// readFile returns a regular file with its mode and owner, or nil if the path does not exist.
// A folder, a link, and a file that is too large for the journal are errors.
func readFile(path string) (*file, error) {
	info, err := os.Lstat(path)
	switch {
	case missing(err):
		return nil, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is a file in the release, but a directory or link on the host; move it away", path)
	case info.Size() > maxOriginals:
		return nil, fmt.Errorf("the release would replace %s, which has more than %d MiB; move it away", path, maxOriginals>>20)
	}

	f := &file{Mode: info.Mode() & modeBits}
	f.UID, f.GID = ownerOf(info)
	if f.Data, err = os.ReadFile(path); err != nil {
		return nil, err
	}
	return f, nil
}
