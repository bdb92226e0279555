package selfcheck

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/gossip/gossip/agent/x/safefile"
)

// Files in the folder of an agent.
const (
	StacksFile = "stacks.txt" // of the last hang or crash
	CrashFile  = "crash.txt"  // empty, except between a crash and the next start
)

const maxStacks = 16 << 20

// SaveStacks saves the stacks of all goroutines in the folder of an agent.
func SaveStacks(dir string, hang error) error {
	stacks := make([]byte, maxStacks)
	text := fmt.Appendf(nil, "%v\n\n%s", hang, stacks[:runtime.Stack(stacks, true)])
	return safefile.Write(filepath.Join(dir, StacksFile), text, safefile.Options{NoSync: true})
}

// RecordCrashes keeps the stacks of the last run if it has crashed. Until stop, Go writes those of a
// crash of this process into the folder. That includes the SIGABRT of systemd's watchdog.
func RecordCrashes(dir string) (stop func() error, err error) {
	path := filepath.Join(dir, CrashFile)
	if info, err := os.Stat(path); err == nil && info.Size() > 0 {
		if err := safefile.Rename(path, filepath.Join(dir, StacksFile)); err != nil {
			return nil, err
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	stop = func() error { return debug.SetCrashOutput(nil, debug.CrashOptions{}) }
	return stop, debug.SetCrashOutput(file, debug.CrashOptions{})
}

// Recent returns when the agent of a folder has hung or crashed within the last day, or zero.
func Recent(dir string) time.Time {
	info, err := os.Stat(filepath.Join(dir, StacksFile))
	if dir == "" || err != nil || time.Since(info.ModTime()).Abs() > 24*time.Hour {
		return time.Time{}
	}
	return info.ModTime()
}
