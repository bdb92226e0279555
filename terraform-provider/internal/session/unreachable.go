package session

import (
	"context"
	"errors"
	"io/fs"
	"os/exec"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/errno"
)

// This file decides why no agent could be reached. With several addresses, the cause that says most
// counts: a denied access, then a stopped agent, then a host that does not answer.

// unreachableError marks an error that occurred because no address could be reached.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// Unreachable reports whether a request has failed because no agent answers at any address.
func Unreachable(err error) bool {
	var mark unreachableError
	return errors.As(err, &mark) && !errors.Is(err, context.Canceled)
}

// AgentStopped reports whether the agent is unreachable because its host refuses the connection.
func AgentStopped(err error) bool { return Unreachable(err) && portClosed(err) && !accessDenied(err) }

// HostSilent reports whether the agent is unreachable, and its host may be gone.
func HostSilent(err error) bool { return Unreachable(err) && !portClosed(err) && !accessDenied(err) }

func portClosed(err error) bool {
	noUnixSocket := errors.Is(err, fs.ErrNotExist)
	return errors.Is(err, errno.ConnRefused) || errors.Is(err, client.ErrSSHPortClosed) || noUnixSocket
}

// accessDenied reports a failure that neither a new host nor a restart of the agent would repair.
func accessDenied(err error) bool {
	noSSH := errors.Is(err, exec.ErrNotFound)
	return errors.Is(err, client.ErrSSHLogin) || errors.Is(err, fs.ErrPermission) || noSSH
}
