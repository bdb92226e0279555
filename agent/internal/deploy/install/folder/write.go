package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/safefile"
)

// tempName matches no pattern such as conf.d/*. It is fixed, so that the next attempt finds a leftover.
const tempName = ".gossip-new"

// write gives the folder the files that a journal entry asks for, and syncs them to the disk.
// It can be repeated after a crash at any step.
func (f Folder) write(e *entry) error {
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(f.Dir)
	if err != nil {
		return err
	}
	defer root.Close()

	// Without NewMode, the files get 644, so the folder must keep other users out.
	if f.NewMode == 0 {
		if err := os.Chmod(f.Dir, 0o700); err != nil {
			return err
		}
	}

	if err := e.removeObsolete(root); err != nil {
		return err
	}
	for _, name := range e.names() {
		if target := e.target(name); target != nil {
			if err := put(root, name, target); err != nil {
				return err
			}
		}
	}

	// When no file of a release remains, the folder gets its original mode back.
	if len(e.Wanted) == 0 && e.Mode != 0 {
		if err := os.Chmod(f.Dir, e.Mode); err != nil {
			return err
		}
	}
	return f.syncFolders(e.names())
}

// removeObsolete deletes temporary files, and the files and folders that only earlier releases
// needed. It runs before the new files are written, because a file may become a folder, and a
// folder a file.
func (e *entry) removeObsolete(root *os.Root) error {
	for _, name := range e.names() {
		_ = root.Remove(filepath.Join(filepath.Dir(name), tempName))
		if info, err := root.Lstat(name); err == nil && !info.IsDir() && e.target(name) == nil {
			if err := root.Remove(name); err != nil {
				return err
			}
		}
	}

	// Remove the folders that releases have created, unless they are still in use. In reverse order,
	// each folder comes before its parent.
	slices.SortFunc(e.Created, func(a, b string) int { return strings.Compare(b, a) })
	remaining := e.Created[:0]
	for _, dir := range e.Created {
		if e.wantsFileIn(dir) { // keep it even while it is empty, because a container may mount it
			remaining = append(remaining, dir)
			continue
		}
		if info, err := root.Lstat(dir); err != nil || !info.IsDir() {
			continue // the folder is gone
		}
		if err := root.Remove(dir); err != nil { // as when it has other files
			remaining = append(remaining, dir)
		}
	}
	e.Created = remaining
	return nil
}

// put replaces a file atomically. If the content is equal, it only corrects the owner and the mode in
// place: a container that mounts the file would stay attached to the replaced one.
func put(root *os.Root, name string, target *file) error {
	present, _ := readFile(filepath.Join(root.Name(), name))
	if sameContent(present, target) {
		anyOwner := target.UID < 0
		sameOwner := present.UID == target.UID && present.GID == target.GID
		if present.Mode == target.Mode && (anyOwner || sameOwner) {
			return nil
		}
		return fill(root, name, os.O_RDONLY, &file{Mode: target.Mode, UID: target.UID, GID: target.GID})
	}

	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	temp := filepath.Join(filepath.Dir(name), tempName)
	if err := fill(root, temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, target); err != nil {
		_ = root.Remove(temp)
		return err
	}
	removeEmpty(root, name) // an empty folder may be in the place of the file
	return root.Rename(temp, name)
}

// fill opens a file, writes the data of target if it has any, and sets the owner and the mode.
func fill(root *os.Root, name string, flags int, target *file) error {
	f, err := root.OpenFile(name, flags, 0o600)
	if err != nil {
		return err
	}
	if len(target.Data) > 0 {
		_, err = f.Write(target.Data)
	}
	return errors.Join(err, f.Chown(target.UID, target.GID), f.Chmod(target.Mode), f.Sync(), f.Close())
}

// removeEmpty removes a folder that has only folders. The rename reports one that stays.
func removeEmpty(root *os.Root, name string) {
	if info, err := root.Lstat(name); err == nil && info.IsDir() {
		entries, _ := fs.ReadDir(root.FS(), filepath.ToSlash(name))
		for _, e := range entries {
			removeEmpty(root, filepath.Join(name, e.Name()))
		}
		_ = root.Remove(name)
	}
}

// syncFolders syncs the folders of some files to the disk. It includes all parents, because an
// interrupted attempt may have created them.
func (f Folder) syncFolders(names []string) error {
	done := map[string]bool{}
	for _, name := range names {
		for path := f.path(name); !done[filepath.Dir(path)]; path = filepath.Dir(path) {
			done[filepath.Dir(path)] = true
			if err := safefile.SyncDir(path); err != nil && !missing(err) {
				return err
			}
		}
	}
	return nil
}
