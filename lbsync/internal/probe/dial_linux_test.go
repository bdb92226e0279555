package probe

import (
	"net"
	"os"
	"syscall"
	"testing"
)

func TestWhichErrorsMeanSilence(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]bool{
		os.ErrDeadlineExceeded: true,
		syscall.EHOSTUNREACH:   true,
		syscall.ENETUNREACH:    true,
		syscall.ECONNREFUSED:   false,
		syscall.EMFILE:         false,
		syscall.EPERM:          false,
	} {
		if got := unanswered(&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", cause)}); got != want {
			t.Errorf("%v: got %t", cause, got)
		}
	}
	if unanswered(nil) {
		t.Error("a connection counts as silence")
	}
}

// A stalled machine can send the delayed packet, so only most probes must be invisible.
func TestServerDoesNotSeeProbes(t *testing.T) {
	t.Parallel()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	const probes = 20
	for range probes {
		if err := Dial(t.Context(), listener.Addr().(*net.TCPAddr).AddrPort()); err != nil {
			t.Fatal(err)
		}
	}
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	for seen := 0; seen < probes/2; seen++ {
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if conn.RemoteAddr().String() == client.LocalAddr().String() {
			return
		}
	}
	t.Error("the server has accepted the probes")
}
