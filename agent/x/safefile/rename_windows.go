package safefile

import (
	"errors"
	"os"
	"syscall"
	"time"
)

const (
	readerWait = time.Second
	readerPoll = 5 * time.Millisecond

	errSharingViolation = syscall.Errno(32)
)

// rename waits for readers. Windows neither moves nor replaces a file while a program has it open,
// such as the agent that reads its tokens, or a virus scanner.
func rename(from, to string) error {
	deadline := time.Now().Add(readerWait)
	for {
		err := os.Rename(from, to)
		mayBeOpen := errors.Is(err, syscall.ERROR_ACCESS_DENIED) || errors.Is(err, errSharingViolation)
		if !mayBeOpen || time.Now().After(deadline) {
			return err
		}
		time.Sleep(readerPoll)
	}
}
