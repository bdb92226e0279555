package main

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gossip/gossip/examples/internal/harness"
)

// setFrozen freezes or thaws a program. It may have ended.
func setFrozen(p *harness.Process, frozen bool) {
	if frozen {
		_ = p.Signal(unix.SIGSTOP)
	} else {
		_ = p.Signal(unix.SIGCONT)
	}
}

// closedByPeer reports whether an idle TCP connection has ended.
func closedByPeer(conn net.Conn) bool {
	var result error
	if raw, err := conn.(*net.TCPConn).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, _, result = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		})
	}
	return !errors.Is(result, unix.EAGAIN)
}

// setClock gives the wall clock of a child on amd64 an offset, and leaves the child frozen. No namespace
// has its own wall clock, and libfaketime does not reach Go. So, as a debugger would, it replaces
// clock_gettime in the child's private copy of the vDSO.
func setClock(p *harness.Process, offset time.Duration) error {
	setFrozen(p, true)
	if err := unix.Waitid(unix.P_PID, p.Pid(), new(unix.Siginfo), unix.WSTOPPED|unix.WNOWAIT, nil); err != nil {
		return fmt.Errorf("freeze %s: %w", p.Name, err)
	}

	// Find the addresses of the vDSO.
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.Pid()))
	if err != nil {
		return err
	}
	var start, end int64
	mapping := regexp.MustCompile(`.*\[vdso\]`).Find(maps)
	if _, err := fmt.Sscanf(string(mapping), "%x-%x", &start, &end); err != nil {
		return fmt.Errorf("find the vDSO: %w", err)
	}

	// The vDSO is an ELF image. Find the function among its symbols.
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", p.Pid()), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	image, err := elf.NewFile(io.NewSectionReader(memory, start, end-start))
	if err != nil {
		return err
	}
	symbols, err := image.DynamicSymbols()
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "__vdso_clock_gettime" })
	if i < 0 {
		return errors.Join(errors.New("the vDSO has no clock_gettime"), err)
	}

	// The machine code of the replacement.
	number := func(n int64) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(n)) }
	code := slices.Concat(
		[]byte{0xb8, 228, 0, 0, 0, 0x0f, 0x05},                    // the system call clock_gettime
		[]byte{0x85, 0xff, 0x75, 7},                               // skip the addition, except for CLOCK_REALTIME
		[]byte{0x48, 0x81, 0x06}, number(int64(offset.Seconds())), // add to the seconds
		[]byte{0xc3}, // return
	)

	// Write it into the padding at the end of the vDSO, and let the function jump there.
	entry := start + int64(symbols[i].Value)
	padding := end - int64(len(code))
	if _, err := memory.WriteAt(code, padding); err != nil {
		return err
	}
	const jumpSize = 5 // the distance counts from the end of the instruction
	jump := append([]byte{0xe9}, number(padding-entry-jumpSize)...)
	_, err = memory.WriteAt(jump, entry)
	return err
}
