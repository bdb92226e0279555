// Package eventsize lets a client predict whether an agent accepts the size of a user event. The
// agent compares user_event_size_limit with the encoded message, not with the name and the payload.
// A test of package wire compares this prediction with the real message.
package eventsize

// fixed is the size of the message's type, the names of its fields, the flag for coalescing, and the
// Lamport time. That time takes one byte in a new cluster, and five after 65,536 events. The largest
// size counts, so that an event does not begin to fail as its cluster ages.
const fixed = 25 + 5

// Encoded returns the size of the message with a name and a payload of these lengths, in bytes.
func Encoded(name, payload int) int { return fixed + withLength(name) + withLength(payload) }

// withLength returns the size of a text together with the header that has its length.
func withLength(n int) int {
	if n < 32 {
		return 1 + n
	}
	return 3 + n
}
