package atomicfile

import "fmt"

// MountedError means that another process has mounted the file itself, not its directory, as with
// "docker run -v FILE:FILE". Such a process never sees a new file at this path.
type MountedError struct {
	Path    string
	PID     int
	Program string
	Stale   bool // the file was replaced before, so that the process has an old version
}

func (e *MountedError) Error() string {
	process := fmt.Sprintf("process %d (%s)", e.PID, e.Program)
	if e.Stale {
		return fmt.Sprintf("%s still has an old version of %s, because the file itself is mounted "+
			"into its container; mount the directory instead, and restart the container", process, e.Path)
	}
	return fmt.Sprintf("%s would never see a new %s, because the file itself is mounted "+
		"into its container; mount the directory instead, or set allow_inplace = true", process, e.Path)
}
