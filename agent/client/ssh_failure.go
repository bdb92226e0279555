package client

import (
	"slices"
	"strings"
)

// This file turns the messages of a failed ssh into errors that callers can test. ssh exits with 255
// after each kind of failure, so only its messages tell them apart. It does not translate them.

var (
	// sshClosedPort is what ssh prints if a port refuses the connection: directly, and as the client of
	// a control master.
	sshClosedPort = []string{"Connection refused", "Session open refused by peer"}
	// sshNoHost is what ssh, or a jump host, prints if the host does not answer or has no address.
	sshNoHost = []string{
		"timed out", "No route to host", "Network is unreachable", "Host is unreachable", "Host is down",
		"Could not resolve hostname", "Name or service not known", "Temporary failure in name resolution",
	}
)

// sshError reports that ssh has ended with a failure.
type sshError struct {
	messages string
	kind     error // ErrSSHPortClosed, ErrSSHLogin, or nil if the host does not answer
}

// newSSHError takes an unknown message for a failed login. A caller may go on without a host that does
// not answer, and must not do so by mistake.
func newSSHError(messages string) error {
	printed := func(text string) bool { return strings.Contains(messages, text) }
	switch {
	case slices.ContainsFunc(sshClosedPort, printed):
		return &sshError{messages, ErrSSHPortClosed}
	case slices.ContainsFunc(sshNoHost, printed):
		return &sshError{messages, nil}
	}
	return &sshError{messages, ErrSSHLogin}
}

func (e *sshError) Error() string { return "ssh failed: " + e.messages }
func (e *sshError) Unwrap() error { return e.kind }
