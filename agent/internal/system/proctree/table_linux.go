package proctree

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"sync"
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
	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	afterName := line[bytes.LastIndexByte(line, ')')+1:]
	fields := strings.Fields(string(afterName))
	if err != nil || len(fields) <= fieldStarted || !ownTable() {
		return s, false
	}

	s.PID = pid
	s.zombie = fields[fieldState] == "Z" && fields[fieldThreads] == "1"
	s.parent, _ = strconv.Atoi(fields[fieldParent])
	s.group, _ = strconv.Atoi(fields[fieldGroup])
	s.Started, _ = strconv.ParseUint(fields[fieldStarted], 10, 64)
	return s, true
}
