package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// isolated returns the attributes of a process with its own network, mounts and process IDs. It can
// reach nothing outside, and all its descendants end with it.
func isolated() (*syscall.SysProcAttr, error) {
	return &syscall.SysProcAttr{
		Cloneflags:   unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWPID,
		Unshareflags: unix.CLONE_NEWNS, // also makes all mounts private
		Setsid:       true,             // Linux shares processors by session, so a busy drill does not starve the others
		Pdeathsig:    unix.SIGKILL,
	}, nil
}

// requireIsolation fails unless this process is the first child of the init process of a new namespace.
func requireIsolation() error {
	if os.Getpid() != 2 || os.Getppid() != 1 {
		return errors.New("the process has no namespaces of its own")
	}
	return nil
}

// mountSystem gives an isolated process its own /proc and /etc/resolv.conf.
func mountSystem(resolvConf string) error {
	if err := requireIsolation(); err != nil {
		return err
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	return replaceFile("/etc/resolv.conf", resolvConf)
}

// replaceFile lets an isolated process and its descendants see another file at a path.
func replaceFile(path, other string) error {
	if err := requireIsolation(); err != nil {
		return err
	}
	if err := unix.Mount(other, path, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s: %w", path, err)
	}
	return nil
}

// namespace is the network and the host name of one host. It lasts as long as the drill.
type namespace struct{ net, uts *os.File }

func currentNamespace() (*namespace, error) {
	network, err1 := os.Open("/proc/thread-self/ns/net")
	uts, err2 := os.Open("/proc/thread-self/ns/uts")
	return &namespace{network, uts}, errors.Join(err1, err2)
}

// drillNamespace is the namespace of the drill itself.
var drillNamespace = sync.OnceValues(currentNamespace)

func newNamespace() (n *namespace, err error) {
	err = onLockedThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWUTS); err != nil {
			return fmt.Errorf("create a namespace: %w", err)
		}
		n, err = currentNamespace()
		return err
	})
	return n, err
}

// path returns the name of the network namespace for the command ip.
func (n *namespace) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.net.Fd()) }

// do calls f in the namespace. Sockets and processes that f itself creates stay there.
func (n *namespace) do(f func() error) error {
	return onLockedThread(func() error {
		if err := n.enter(); err != nil {
			return err
		}
		return f()
	})
}

func (n *namespace) setHostname(name string) error {
	return n.do(func() error { return unix.Sethostname([]byte(name)) })
}

func (n *namespace) enter() error {
	for _, file := range []*os.File{n.net, n.uts} {
		// The call never blocks. A raw one keeps the runtime from handing the processor to another thread.
		if _, _, errno := unix.RawSyscall(unix.SYS_SETNS, file.Fd(), 0, 0); errno != 0 {
			return fmt.Errorf("enter a namespace: %w", errno)
		}
	}
	return nil
}

// dialing lets one dial at a time lock a thread. Otherwise a backlog of requests gets a thread for each.
var dialing sync.Mutex

// dial connects from the namespace to an IP address. It releases its thread as soon as the socket
// exists: each wait of a locked thread needs other threads to wake up, which takes seconds in sum on a
// busy machine.
func (n *namespace) dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	dialing.Lock()
	unlock := sync.OnceFunc(dialing.Unlock)
	defer unlock()

	restore, err := lockThread()
	if err != nil {
		return nil, err
	}

	if err := n.enter(); err != nil {
		return nil, cmp.Or(restore(), err)
	}

	// Control runs when the socket exists, before it connects.
	dialer := net.Dialer{Control: func(string, string, syscall.RawConn) error {
		defer unlock()
		return restore()
	}}
	conn, err = dialer.DialContext(ctx, network, addr)
	restoreErr := restore() // in case Control has not run
	return conn, cmp.Or(restoreErr, err)
}

// onLockedThread calls f, which may change the namespaces of its thread, and then restores those of
// the drill.
func onLockedThread(f func() error) error {
	restore, err := lockThread()
	if err != nil {
		return err
	}
	err = f()
	return cmp.Or(restore(), err)
}

// lockThread locks the goroutine to its thread. The first call of restore returns the thread to the
// namespaces of the drill, and unlocks it. Later calls only repeat the result.
func lockThread() (restore func() error, err error) {
	origin, err := drillNamespace()
	if err != nil {
		return nil, err
	}
	runtime.LockOSThread()
	return sync.OnceValue(func() error {
		if err := origin.enter(); err != nil {
			return err // the thread stays locked, so that no other goroutine gets it
		}
		runtime.UnlockOSThread()
		return nil
	}), nil
}
