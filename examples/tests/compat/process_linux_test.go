package compat

import "syscall"

// Programs must end even if the tests panic or time out.
func init() { childAttributes.Pdeathsig = syscall.SIGTERM }
