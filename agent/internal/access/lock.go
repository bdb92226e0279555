package access

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/gossip/gossip/agent/filelock"
)

const lockWait, lockPoll = 10 * time.Second, 5 * time.Millisecond

// lockFile lets one command at a time change a tokens file. Otherwise a new token could bring back one
// that was just revoked. The lock file is removed again, because the next command can be another user's.
func lockFile(path string) (unlock func(), err error) {
	name := filelock.Resolve(path) + ".lock"
	for end := time.Now().Add(lockWait); time.Now().Before(end); time.Sleep(lockPoll) {
		lock, err := filelock.Open(name)
		if errors.Is(err, filelock.ErrHeld) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot change the tokens in %s: %w", path, err)
		}
		held, _ := lock.Stat()
		if named, err := os.Stat(name); err == nil && os.SameFile(held, named) { // else the last owner has removed it
			return func() {
				_ = os.Remove(name)
				_ = lock.Release()
			}, nil
		}
		_ = lock.Release()
	}
	return nil, fmt.Errorf("another command has been changing %s for %v; try again", path, lockWait)
}
