package setup

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Unreadable describes the files in the directory of the package whose mode excludes the user of the
// service. A check as root would not notice them.
func Unreadable(paths []string) (warnings []string) {
	u, err := user.Lookup(account)
	if err != nil || os.Geteuid() != 0 {
		return nil
	}
	groups, _ := u.GroupIds()
	groups = append(groups, u.Gid)
	for _, path := range paths {
		path, _ = filepath.Abs(path)
		info, err := os.Stat(path)
		if err == nil && strings.HasPrefix(path, filepath.Dir(packageConfigDir)+"/") && !mayRead(info.Mode(), ownerOf(info), u.Uid, groups) {
			warnings = append(warnings, fmt.Sprintf("the user %s cannot read %s, so the service would not start; make that user its owner", account, path))
		}
	}
	return warnings
}

func mayRead(mode fs.FileMode, o owner, uid string, groups []string) bool {
	switch {
	case strconv.Itoa(o.uid) == uid:
		return mode&0o400 != 0
	case slices.Contains(groups, strconv.Itoa(o.gid)):
		return mode&0o040 != 0
	}
	return mode&0o004 != 0
}
