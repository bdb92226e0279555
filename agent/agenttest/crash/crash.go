// Package crash tests what a kill or a power failure leaves on the disk, at each step of a program.
//
// The work runs in a traced process, which stops before each system call that changes a file. The
// folder then has exactly what a kill would leave. A power failure leaves only what was synced.
package crash

import "testing"

// An Image is a copy of the folder after a crash.
type Image struct {
	Dir string
	// Confirmed is the number of calls of confirm before the crash.
	Confirmed int
	// PowerFailure means that file content which was not synced is lost. Directory entries that
	// were not synced may be lost, too.
	PowerFailure bool
}

// Test calls work with an empty folder, and then check with each different image. work calls confirm
// whenever the program has reported a change as saved. It runs in a process that repeats the test up
// to this call, and must not start programs. Test skips if the system cannot trace a process.
func Test(t *testing.T, work func(dir string, confirm func()), check func(*testing.T, Image)) {
	t.Helper()
	test(t, work, check)
}
