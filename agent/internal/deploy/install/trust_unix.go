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

// Trust returns an error if the user with the given name could change a file, or put another in its
// place. Root runs what the file says, so the agent would otherwise be root. The file need not
// exist.
func Trust(file, name string) error {
	a := account{name: name}
	u, err := user.Lookup(name)
	switch {
	case err == nil:
		groups, _ := u.GroupIds() // the primary one is known
		a.uid = u.Uid
		a.groups = append(groups, u.Gid)
	case !errors.Is(err, user.UnknownUserError(name)): // an image may get the user later
		return err
	}

	const mayAdd = false
	return a.checkCannotChange(file, mayAdd, maxLinks)
}

type account struct {
	name, uid string
	groups    []string
}

// checkCannotChange returns an error if the user can change a path, a parent folder, or the target
// of a link among them. mayAdd allows path to be a sticky folder such as /tmp, in which the user
// can add files, but not replace those of others. links is the number of links that may still be
// followed.
func (a account) checkCannotChange(path string, mayAdd bool, links int) error {
	info, statErr := os.Lstat(path)

	parent := filepath.Dir(path)
	if parent != path {
		// A sticky parent protects path only if that exists, and belongs to another user.
		ownedByOther := statErr == nil && !a.owns(info)
		if err := a.checkCannotChange(parent, ownedByOther, links); err != nil {
			return err
		}
	}

	switch {
	case errors.Is(statErr, fs.ErrNotExist):
		return nil // the check of the parent has shown that the user cannot create it
	case statErr != nil:
		return statErr
	case info.Mode()&fs.ModeSymlink != 0 && links == 0:
		return fmt.Errorf("%s: too many links", path)
	case info.Mode()&fs.ModeSymlink != 0:
		// The mode of a link means nothing, so check its target.
		target, err := linkTarget(path)
		if err != nil {
			return err
		}
		return a.checkCannotChange(filepath.Clean(target), mayAdd, links-1)
	}

	worldWritable := info.Mode()&0o002 != 0
	groupWritable := info.Mode()&0o020 != 0 && slices.Contains(a.groups, groupOf(info))
	safelySticky := mayAdd && info.Mode()&fs.ModeSticky != 0
	canWrite := (worldWritable || groupWritable) && !safelySticky
	if a.owns(info) || canWrite {
		return fmt.Errorf("the user %s can change %s, and could so become root; "+
			"use 'chown root' and 'chmod go-w' on it, or another directory", a.name, path)
	}
	return nil
}

// linkTarget returns the path to which a link points. A relative target starts at the real folder of
// the link, which may itself be reached through links.
func linkTarget(path string) (string, error) {
	target, err := os.Readlink(path)
	if err != nil || filepath.IsAbs(target) {
		return target, err
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	return filepath.Join(parent, target), err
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
