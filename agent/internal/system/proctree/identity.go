package proctree

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// An identity names one process for ever, as PID:START:BOOT. The PID alone is reused, and so is the
// start time after a reboot. Only Linux supports identities.

// Errors of Identify and Open.
var (
	ErrEnded  = errors.New("the process has ended")
	ErrHidden = errors.New("the process is not visible in /proc")
)

// Identify returns the identity of a running process. An error other than ErrEnded and ErrHidden
// says nothing about the process.
func Identify(pid int) (string, error) {
	s, err := readStatus(pid)
	if err != nil {
		return "", err
	}
	if s.zombie {
		return "", ErrEnded
	}
	return fmt.Sprintf("%d:%d:%s", pid, s.Started, bootID()), nil
}

// Confirm returns nil if the process with an identity runs. A text that is no identity, such as "",
// counts as a process that has ended.
func Confirm(identity string) error {
	now, err := Identify(pidOf(identity))
	if err == nil && now != identity {
		return ErrEnded
	}
	return err
}

// pidOf returns the PID in an identity, or 0.
func pidOf(identity string) int {
	text, _, _ := strings.Cut(identity, ":")
	pid, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0
	}
	return int(pid)
}
