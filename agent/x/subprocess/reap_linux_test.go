package subprocess_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gossip/gossip/agent/x/subprocess"
)

func TestMain(m *testing.M) {
	if os.Getpid() == 1 {
		os.Exit(subprocess.ReapOrphans(container))
	}
	os.Exit(m.Run())
}

// container runs as PID 1. Its commands leave orphans, and exit with codes that must not be lost.
func container() int {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for want := 1; want <= 100; want++ {
		all.Go(func() {
			err := exec.CommandContext(ctx, "/bin/sh", "-c", fmt.Sprintf("(exit 0) & sleep 0.0%d & exit %d", want%10, want)).Run()
			if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != want {
				fmt.Printf("got %v, want exit code %d\n", err, want)
			}
		})
	}
	all.Wait()
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		err := unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		if errors.Is(err, unix.ECHILD) {
			return 7
		}
	}
	fmt.Println("orphans were not reaped")
	return 1
}

func TestReapOrphans(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can create PID namespaces")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("this system does not allow PID namespaces")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 7 || len(out) > 0 {
		t.Errorf("%v\n%s", err, out)
	}
}
