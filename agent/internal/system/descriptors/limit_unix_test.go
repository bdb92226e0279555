//go:build unix

package descriptors

import (
	"syscall"
	"testing"
)

func TestClientsLeaveAReserve(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 256, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before) }()
	sum := 0
	for _, s := range []Share{HTTP, HTTPRefused, RPC, RPCReserve, RPCRefused, DNS} {
		if sum += s.Cap(4096); s.Cap(2) != 2 {
			t.Errorf("a low setting becomes %d", s.Cap(2))
		}
	}
	if sum < 128 || sum > 192 {
		t.Errorf("clients may use %d of 256 descriptors", sum)
	}
}
