package proctree

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

var bootID = sync.OnceValue(func() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
})

// ownTable reports whether /proc is that of this program's namespace of process IDs.
var ownTable = sync.OnceValue(func() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
})

// table returns the processes that this user may see.
func table() (all []status) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if s, ok := inspect(pid); ok {
				all = append(all, s)
			}
		}
	}
	return all
}

// Positions of fields after the name of the program; see proc_pid_stat(5).
const (
	fieldState   = 0
	fieldParent  = 1
	fieldGroup   = 2
	fieldThreads = 17
	fieldStarted = 19
)

func inspect(pid int) (s status, ok bool) {
	s, err := readStatus(pid)
	return s, err == nil
}

// readStatus returns ErrEnded or ErrHidden for a process that is not in the table.
func readStatus(pid int) (s status, err error) {
	if pid <= 0 {
		return s, ErrEnded
	}
	if !ownTable() {
		return s, ErrHidden
	}

	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ESRCH) {
		// The signal 0 only tests whether the process exists. With hidepid, /proc lacks those of other users.
		if errors.Is(syscall.Kill(pid, 0), syscall.EPERM) {
			return s, ErrHidden
		}
		return s, ErrEnded
	}
	if err != nil {
		return s, err
	}

	afterName := line[bytes.LastIndexByte(line, ')')+1:]
	fields := strings.Fields(string(afterName))
	if len(fields) <= fieldStarted {
		return s, ErrEnded
	}

	s.PID = pid
	s.zombie = fields[fieldState] == "Z" && fields[fieldThreads] == "1"
	s.parent, _ = strconv.Atoi(fields[fieldParent])
	s.group, _ = strconv.Atoi(fields[fieldGroup])
	s.Started, _ = strconv.ParseUint(fields[fieldStarted], 10, 64)
	return s, nil
}
