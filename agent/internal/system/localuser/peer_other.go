//go:build !linux

package localuser

import (
	"errors"
	"net"
)

// Supported reports whether Identify works on this system.
const Supported = false

// Works reports whether the kernel names the users of TCP connections.
func Works() bool { return false }

func peerID(net.Conn) (int, error) { return 0, errors.ErrUnsupported }
