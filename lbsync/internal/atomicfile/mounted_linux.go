package atomicfile

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Mounted returns a *MountedError if another process has mounted the file itself. It can only
// inspect processes with the permissions of this one, and in the same container.
func Mounted(path string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil {
		return nil //nolint:nilerr // a file that does not exist is not mounted
	}

	// A mount names its source by the device and the path within that file system.
	own := mountsOf("self")
	device, inside := locate(own, resolved)
	entries, err := os.ReadDir("/proc")
	if device == "" || err != nil {
		return nil //nolint:nilerr // without /proc, mounts are unknown
	}

	// Inspect one process of each mount namespace.
	seen := map[string]bool{}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue // not a process
		}
		namespace, err := os.Readlink("/proc/" + e.Name() + "/ns/mnt")
		if err != nil || seen[namespace] {
			continue
		}
		seen[namespace] = true

		for _, m := range mountsOf(e.Name()) {
			// The kernel adds this suffix if the mounted file has been replaced or removed.
			root, stale := strings.CutSuffix(m.root, "//deleted")
			sameFile := m.device == device && root == inside
			ownPath := m.point == resolved // mounted at the path that this process writes
			if !sameFile || ownPath {
				continue
			}
			comm, _ := os.ReadFile("/proc/" + e.Name() + "/comm") // empty if the process has ended
			return &MountedError{Path: path, PID: pid, Program: string(bytes.TrimSpace(comm)), Stale: stale}
		}
	}
	return nil
}

// mount is a line of /proc/PID/mountinfo; see proc(5).
type mount struct{ device, root, point string }

func mountsOf(pid string) (all []mount) {
	text, _ := os.ReadFile("/proc/" + pid + "/mountinfo") // empty if the process has ended
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 4 {
			all = append(all, mount{f[2], unescape.Replace(f[3]), unescape.Replace(f[4])})
		}
	}
	return all
}

// locate returns the device of a path, and the path within its file system. It uses the mount with
// the longest mount point above the path.
func locate(mounts []mount, path string) (device, inside string) {
	longest := -1
	for _, m := range mounts {
		rel, err := filepath.Rel(m.point, path)
		if err != nil || strings.HasPrefix(rel, "..") || len(m.point) < longest {
			continue
		}
		longest = len(m.point)
		device = m.device
		inside = filepath.Join(m.root, rel)
	}
	return device, inside
}
