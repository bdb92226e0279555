package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/safefile"
)

// tempName matches no pattern such as conf.d/*. It is fixed, so that the next attempt finds a leftover.
const tempName = ".gossip-new"

// write can be repeated after a crash at any step.
func (f Folder) write(e *entry) error {
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(f.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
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
	if len(e.Wanted) == 0 && e.Mode != 0 {
		if err := os.Chmod(f.Dir, e.Mode); err != nil {
			return err
		}
	}
	return f.syncFolders(e.names())
}

// removeObsolete comes first, because a file may become a folder, and a folder a file.
func (e *entry) removeObsolete(root *os.Root) error {
	for _, name := range e.names() {
		_ = root.Remove(filepath.Join(filepath.Dir(name), tempName))
		if info, err := root.Lstat(name); err == nil && !info.IsDir() && e.target(name) == nil {
			if err := root.Remove(name); err != nil {
				return err
			}
		}
	}
	slices.SortFunc(e.Created, func(a, b string) int { return strings.Compare(b, a) })
	e.Created = slices.DeleteFunc(e.Created, func(dir string) bool {
		for name := range e.Wanted { // a container may mount the folder
			if strings.HasPrefix(name, dir+string(filepath.Separator)) {
				return false
			}
		}
		info, err := root.Lstat(dir)
		return err != nil || !info.IsDir() || root.Remove(dir) == nil
	})
	return nil
}

// put does not replace an equal file, because a container that mounts it would keep the old one.
func put(root *os.Root, name string, target *file) error {
	if now, _ := readFile(filepath.Join(root.Name(), name)); sameContent(now, target) {
		if now.Mode == target.Mode && (target.UID < 0 || now.UID == target.UID && now.GID == target.GID) {
			return nil
		}
		return fill(root, name, os.O_RDONLY, &file{nil, target.Mode, target.UID, target.GID})
	}
	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	temp := filepath.Join(filepath.Dir(name), tempName)
	if err := fill(root, temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, target); err != nil {
		_ = root.Remove(temp)
		return err
	}
	removeEmpty(root, name)
	return root.Rename(temp, name)
}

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

// syncFolders includes all parents, because an interrupted attempt may have created them.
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
