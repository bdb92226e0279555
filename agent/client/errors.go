package client

import (
	"errors"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

var (
	// ErrClosed is in all errors after the connection was closed by either side.
	ErrClosed = errors.New("connection to the agent is closed")
	// ErrAuth is in the RemoteError of an agent that requires another token than Config.AuthKey.
	ErrAuth = errors.New("the agent refused the RPC token")
	// ErrUnsupported is in the RemoteError of an agent that does not know the command: a Serf
	// agent, or a gossip agent from before that command. The agent then closes the connection.
	ErrUnsupported = errors.New("the agent does not know the command")
	// ErrSSHPortClosed is in the error of an ssh whose host refuses the connection, to the SSH server or
	// to the agent.
	ErrSSHPortClosed = errors.New("the host refuses the connection")
	// ErrSSHLogin is in the error of an ssh that has failed neither at a closed port nor at an
	// unreachable host, as after a refused login or host key.
	ErrSSHLogin = errors.New("ssh cannot log in")
)

// RemoteError is an error that the agent returned. errors.Is finds the api.ProtocolError constants
// and ErrAuth in it.
type RemoteError struct {
	Command string // one of the api.Command constants
	Message string // text of the agent
	Detail  string // see api.ResponseHeader
}

// Error returns only the agent's texts, as Serf's client does, because scripts compare them.
func (e *RemoteError) Error() string {
	if e.Detail != "" {
		return e.Message + ": " + e.Detail
	}
	return e.Message
}

// Is reports whether the agent returned the error target.
func (e *RemoteError) Is(target error) bool {
	switch target {
	case ErrAuth:
		return e.Message == string(api.ErrAuthRequired) || e.Message == string(api.ErrInvalidToken)
	case ErrUnsupported:
		return e.Message == string(api.ErrUnsupportedCommand)
	case api.ErrProtected, api.ErrUncopied:
		return strings.HasPrefix(e.Message, target.Error())
	}
	text, ok := target.(api.ProtocolError)
	return ok && e.Message == string(text)
}
