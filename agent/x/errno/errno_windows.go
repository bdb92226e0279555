package errno

import (
	"errors"
	"time"

	"golang.org/x/sys/windows"
)

// Errors of sockets.
//
//nolint:errname // the name of the package says it
const (
	AddrInUse        = windows.WSAEADDRINUSE
	AddrNotAvailable = windows.WSAEADDRNOTAVAIL
	ConnRefused      = windows.WSAECONNREFUSED
	ConnReset        = windows.WSAECONNRESET
	HostUnreachable  = windows.WSAEHOSTUNREACH
	MsgSize          = windows.WSAEMSGSIZE
	NetUnreachable   = windows.WSAENETUNREACH
)

// IsAddrTaken reports whether a bind has failed because another program has the address. If that
// program has another account, Windows can deny the access instead.
func IsAddrTaken(err error) bool {
	return errors.Is(err, AddrInUse) || errors.Is(err, windows.WSAEACCES)
}

// RefusalWait is the shortest time limit with which a connection to another host can end with
// ConnRefused. Windows repeats a refused attempt for two seconds before it reports the error.
const RefusalWait = 3 * time.Second

// Shortages are the errors of a process that lacks descriptors, processes or memory.
var Shortages = []error{
	windows.WSAEMFILE, windows.WSAENOBUFS, windows.ERROR_TOO_MANY_OPEN_FILES, windows.ERROR_NOT_ENOUGH_MEMORY,
	windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES, windows.ERROR_COMMITMENT_LIMIT,
}
