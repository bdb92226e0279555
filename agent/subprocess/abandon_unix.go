//go:build unix

package subprocess

import (
	"os"
	"os/exec"
	"syscall"
)

// abandon passes the output of the command to a cat that discards it, and ends with the last writer.
func (p *Process) abandon() {
	raw, err := p.out.SyscallConn()
	if err != nil {
		return
	}
	var out *os.File
	_ = raw.Control(func(fd uintptr) {
		if copied, err := syscall.Dup(int(fd)); err == nil {
			syscall.CloseOnExec(copied)
			out = os.NewFile(uintptr(copied), "output")
		}
	})
	if out == nil {
		return
	}
	defer func() { _ = out.Close() }()
	_ = p.out.Close()
	_ = syscall.SetNonblock(int(out.Fd()), false) // cat fails if a read would block
	cat := exec.Command("cat")
	cat.Stdin = out
	cat.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	_ = cat.Start()
}
