//go:build !linux

package localuser

import (
	"errors"
	"net"
)

// Supported reports whether Identify works on this system.
const Supported = false

func peerID(net.Conn) (int, error) { return 0, errors.ErrUnsupported }
