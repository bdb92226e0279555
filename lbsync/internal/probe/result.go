package probe

import (
	"errors"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
)

// Result sums up the attempts to connect to an address. The zero value means that none has ended.
type Result struct {
	Began, Ended time.Time // the last attempt
	Err          error     // of that attempt; nil if the connection was accepted

	// Failures counts the attempts that have reached no host, since the last answer. A refusal is an
	// answer. An error of this host, such as a lack of descriptors, is neither.
	Failures int
	// Since is the end of the first of these failures. Without any, it is that of the first answer
	// after the last failure.
	Since time.Time
}

// Known reports whether an attempt has ended.
func (r Result) Known() bool { return !r.Ended.IsZero() }

// Accepted reports whether the last attempt got a connection.
func (r Result) Accepted() bool { return r.Known() && r.Err == nil }

// Silent reports whether the last attempt has reached no host.
func (r Result) Silent() bool { return unanswered(r.Err) }

// After returns the result after one more attempt.
func (r Result) After(began, ended time.Time, err error) Result {
	r.Began = began
	r.Ended = ended
	r.Err = err

	switch {
	case r.Silent():
		if r.Failures == 0 {
			r.Since = ended
		}
		r.Failures++
	case err == nil, errors.Is(err, errno.ConnRefused):
		if r.Failures > 0 || r.Since.IsZero() {
			r.Since = ended
		}
		r.Failures = 0
	}
	return r
}
