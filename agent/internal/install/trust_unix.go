//go:build unix

package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxLinks ends a loop of symbolic links.
const maxLinks = 40

// Trust returns an error if a user could change a file, or put another in its place. Root runs what
// the file says, so the agent would otherwise be root. The file need not exist.
func Trust(file, name string) error {
	a := account{name: name}
	switch u, err := user.Lookup(name); {
	case err == nil:
		groups, _ := u.GroupIds() // the primary one is known
		a.uid = u.Uid
		a.groups = append(groups, u.Gid)
	case !errors.Is(err, user.UnknownUserError(name)): // an image may get the user later
		return err
	}
	return a.cannotChange(file, false, maxLinks)
}

type account struct {
	name, uid string
	groups    []string
}

// cannotChange checks a path, its parent folders, and the targets of their links. mayAdd allows a
// folder such as /tmp, in which the user can add files, but not replace those of others.
func (a account) cannotChange(path string, mayAdd bool, links int) error {
	info, err := os.Lstat(path)
	parent := filepath.Dir(path)
	if parent != path {
		if err := a.cannotChange(parent, err == nil && !a.owns(info), links); err != nil {
			return err
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0 && links == 0:
		return fmt.Errorf("%s: too many links", path)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		if err == nil && !filepath.IsAbs(target) {
			parent, err = filepath.EvalSymlinks(parent)
			target = filepath.Join(parent, target)
		}
		if err != nil {
			return err
		}
		return a.cannotChange(filepath.Clean(target), mayAdd, links-1)
	}
	writes := info.Mode()&0o002 != 0 || info.Mode()&0o020 != 0 && slices.Contains(a.groups, groupOf(info))
	if a.owns(info) || writes && (!mayAdd || info.Mode()&fs.ModeSticky == 0) {
		return fmt.Errorf("the user %s can change %s, and could so become root; use 'chown root' and 'chmod go-w' on it, or another folder", a.name, path)
	}
	return nil
}

func (a account) owns(info fs.FileInfo) bool {
	return fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid) == a.uid
}

func groupOf(info fs.FileInfo) string { return fmt.Sprint(info.Sys().(*syscall.Stat_t).Gid) }

// changeTime returns when a file or its link was last changed. Unlike the time of modification, rsync
// and tar cannot set it.
func changeTime(path string) (time.Time, error) {
	var file, link unix.Stat_t
	err := errors.Join(unix.Stat(path, &file), unix.Lstat(path, &link))
	return time.Unix(0, max(file.Ctim.Nano(), link.Ctim.Nano())), err
}
