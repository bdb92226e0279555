package tsig

import (
	"time"
)

// Seal is the earlier name of Sign.
//
// Deprecated: Use Sign.
func (x *Exchange) Seal(msg []byte, now time.Time) []byte { return x.Sign(msg, now) }

// Open is the earlier name of VerifyRequest.
//
// Deprecated: Use VerifyRequest.
func (r *Keyring) Open(packet []byte, now time.Time) ([]byte, *Exchange, error) {
	return r.VerifyRequest(packet, now)
}

// Refusal is the earlier name of SignError.
//
// Deprecated: Use SignError.
func (r *Keyring) Refusal(msg, request []byte, err *Error, now time.Time) []byte {
	return r.SignError(msg, request, err, now)
}
