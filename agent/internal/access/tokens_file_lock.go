package access

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/gossip/gossip/agent/x/filelock"
)

const (
	lockWait = 10 * time.Second
	lockPoll = 5 * time.Millisecond
)

// lockFile lets one command at a time change a tokens file. Otherwise a new token could bring back one
// that was just revoked. The lock file is removed again, because the next command can be another user's.
func lockFile(path string) (unlock func(), err error) {
	name := filelock.Resolve(path) + ".lock"
	deadline := time.Now().Add(lockWait)
	for time.Now().Before(deadline) {
		lock, err := filelock.Open(name)
		if errors.Is(err, filelock.ErrHeld) {
			time.Sleep(lockPoll)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot change the tokens in %s: %w", path, err)
		}

		// The previous owner may have removed the file after it was opened here. A lock on a
		// removed file excludes no other command, so it counts only if the path still leads to it.
		locked, _ := lock.Stat()
		if atPath, err := os.Stat(name); err == nil && os.SameFile(locked, atPath) {
			return func() {
				_ = os.Remove(name)
				_ = lock.Release()
			}, nil
		}
		_ = lock.Release()
		time.Sleep(lockPoll)
	}
	return nil, fmt.Errorf("another command has been changing %s for %v; try again", path, lockWait)
}
