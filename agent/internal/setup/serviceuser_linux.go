package setup

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// BecomeServiceUser permanently gives this process the user and the groups of gossip.service. A
// check of the settings needs that, because root can read what the service cannot. It acts only if
// the process runs as root, and all files are below /etc/gossip. It returns the name of the user,
// or "" if nothing has changed.
func BecomeServiceUser(ctx context.Context, files []string) (string, error) {
	foreign := func(path string) bool {
		path, _ = filepath.Abs(path)
		return !strings.HasPrefix(path, filepath.Dir(packageConfigDir)+"/")
	}
	if os.Geteuid() != 0 || len(files) == 0 || slices.ContainsFunc(files, foreign) {
		return "", nil
	}

	// Take the user of the unit, which is a name or a number, or else that of the package.
	unit := properties{"User": account}
	if hasSystemd() {
		if props, err := showUnit(ctx, agentUnit); err == nil && props["LoadState"] == "loaded" {
			unit = props
		}
	}
	u, err := user.Lookup(unit["User"])
	if err != nil {
		u, err = user.LookupId(unit["User"])
	}
	if err != nil || u.Uid == "0" {
		return "", nil //nolint:nilerr // the service runs as root, or the package is not installed
	}

	uid, _ := strconv.Atoi(u.Uid)
	memberships, _ := u.GroupIds()
	namesOrIDs := slices.Concat(
		strings.Fields(unit["Group"]),
		[]string{u.Gid},
		memberships,
		strings.Fields(unit["SupplementaryGroups"]),
	)
	var groups []int // the primary one first
	for _, name := range namesOrIDs {
		if g, err := user.LookupGroup(name); err == nil {
			name = g.Gid
		}
		if id, err := strconv.Atoi(name); err == nil {
			groups = append(groups, id)
		}
	}

	// The user comes last, because only root can change the groups.
	err = syscall.Setgroups(groups)
	if err == nil {
		err = syscall.Setgid(groups[0])
	}
	if err == nil {
		err = syscall.Setuid(uid)
	}
	if err != nil {
		return "", fmt.Errorf("cannot check as the user %s: %w", u.Username, err)
	}
	return u.Username, nil
}
