//go:build unix

package subprocess

import (
	"os"
	"os/exec"
	"syscall"
)

// abandon lets the command outlive this program. It hands the pipe with the command's output to the
// program cat, so that the command gets no SIGPIPE. cat discards the output, and ends when the last
// writer closes the pipe. Errors are ignored, because this program is about to exit.
func (p *Process) abandon() {
	// Duplicate the read end, and close the original, which ends the reader in this process.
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
