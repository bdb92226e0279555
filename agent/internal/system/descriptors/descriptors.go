// Package descriptors divides the process's limit of open files among the listeners for clients. More
// than a quarter remains for health checks, handlers, files and other agents.
package descriptors

// Share is a part of the limit, as its divisor.
type Share uint64

// The shares of connections. Refused ones stay open until they have their error.
const (
	HTTP        Share = 2
	HTTPRefused Share = 32
	RPC         Share = 8
	RPCReserve  Share = 128
	RPCRefused  Share = 64
	DNS         Share = 16
)

// Cap returns the wanted number of connections, or the share if that is less.
func (s Share) Cap(wanted int) int {
	return min(wanted, int(min(max(limit()/uint64(s), 1), 1<<30))) //nolint:gosec // it fits
}
