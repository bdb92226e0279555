// Package fdstore passes sockets to the next run of a service, through the file descriptor store of
// systemd. They are stored only between two runs. So after a crash or a failed start, clients are
// refused at once. systemd empties the store if the service stays stopped.
//
// A socket unit would repeat dns_addr, and let lookups hang while the agent cannot start.
package fdstore

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

const (
	name    = "handover" // of the stored descriptors
	firstFD = 3          // the first descriptor that systemd passes
)

// Take returns what the last run has stored. Call it before any child process starts.
func Take() (files []*os.File, err error) {
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return nil, nil
	}
	for i, given := range strings.Split(os.Getenv("LISTEN_FDNAMES"), ":") {
		if given == name {
			syscall.CloseOnExec(firstFD + i)
			files = append(files, os.NewFile(uintptr(firstFD+i), name))
		}
	}
	return files, notify("FDSTOREREMOVE=1", nil)
}

// Put stores a file, and closes it.
func Put(f *os.File) error {
	defer func() { _ = f.Close() }()
	return notify("FDSTORE=1", syscall.UnixRights(int(f.Fd())))
}

// OpenNotifier returns a function that sends a state to systemd. Its socket stays open, so it also works
// while the process has no free descriptor.
func OpenNotifier() (func(state string) error, error) {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return func(state string) error {
		return syscall.Sendto(fd, []byte(state), 0, &syscall.SockaddrUnix{Name: os.Getenv("NOTIFY_SOCKET")})
	}, nil
}

func notify(state string, rights []byte) error {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	systemd := &syscall.SockaddrUnix{Name: os.Getenv("NOTIFY_SOCKET")}
	return syscall.Sendmsg(fd, []byte(state+"\nFDNAME="+name), rights, systemd, 0)
}
