package subprocess

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

func init() {
	if os.Getpid() == 1 {
		// ReapOrphans needs the main thread: see there.
		runtime.LockOSThread()
	}
}

// ReapOrphans calls main and returns its exit code. If this process is PID 1, as in a container, the
// kernel hands it all orphaned processes. ReapOrphans then reaps them when they exit.
//
// It must be called by function main. The kernel makes orphans children of the main thread, and
// programs that this process starts are children of other threads, because nothing else runs on the
// main thread. ReapOrphans therefore only collects children of its own thread, and never takes an
// exit status from os/exec.
func ReapOrphans(main func() int) int {
	if os.Getpid() != 1 {
		return main()
	}

	exited := make(chan os.Signal, 1)
	signal.Notify(exited, syscall.SIGCHLD)
	defer signal.Stop(exited)

	code := make(chan int)
	go func() { code <- main() }()
	for {
		reap()
		select {
		case <-exited:
			// A child has exited. The next round reaps it if it is an orphan.
		case c := <-code:
			return c
		}
	}
}

// reap collects the children of this thread that have exited.
func reap() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG|syscall.WNOTHREAD, nil)
		if pid <= 0 && !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}
