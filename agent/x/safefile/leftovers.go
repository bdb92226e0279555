package safefile

import (
	"os"
	"path/filepath"
	"regexp"
)

func tempPattern(path string) string { return "." + filepath.Base(path) + ".*.tmp" }

// tempName matches the names of tempPattern. Its group is the name of the file.
var tempName = regexp.MustCompile(`^\.(.+)\.[0-9]+\.tmp$`)

// RemoveLeftovers removes the temporary files that killed processes have left for a file. If path is
// a folder, it does so for all files in it. A write of such a file that is in progress fails.
func RemoveLeftovers(path string) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}

	dir := filepath.Dir(path)
	name := filepath.Base(path)
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		dir = path
		name = "" // all files
	}

	files, _ := os.ReadDir(dir) // errors are ignored, because leftovers only take space
	for _, f := range files {
		match := tempName.FindStringSubmatch(f.Name())
		if match == nil || !f.Type().IsRegular() {
			continue
		}
		if name == "" || name == match[1] {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}
