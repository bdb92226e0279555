package subprocess

import (
	"os/exec"
	"syscall"
)

// keepQuotes passes a command of Shell to cmd.exe as it is written. Go would write a quote as \", which
// cmd.exe does not undo. With /S, cmd.exe removes only the outer quotes.
func keepQuotes(cmd *exec.Cmd) {
	if argv := cmd.Args; len(argv) == 3 && argv[0] == "cmd" && argv[1] == "/C" {
		cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + argv[2] + `"`}
	}
}
