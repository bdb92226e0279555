package harness

import (
	"syscall"
	"testing"
)

// endWithTest ends the child of a test even if the test panics or times out. The children of other
// programs stay, which `make demo KEEP=1` requires.
func endWithTest(child *syscall.SysProcAttr) {
	if testing.Testing() {
		child.Pdeathsig = syscall.SIGTERM
	}
}
