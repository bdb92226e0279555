package mlprivate

import (
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/go-multierror"

	"github.com/gossip/gossip/agent/x/errno"
)

// Cause is the reason why a join has failed.
type Cause int

// The causes that CauseOf recognises.
const (
	CauseUnknown      Cause = iota
	CauseOtherKey           // both sides encrypt, with different keys
	CausePeerNeedsKey       // only the peer encrypts
	CausePeerHasNoKey       // only this side encrypts
	CauseHungUp             // the peer has closed the connection without an answer
	CauseConnRefused        // nothing listens at the address
	CauseBadAddress         // the host is empty, or the port is invalid
	CauseTimeout            // no answer
	CauseClosedHere         // this side has closed the connection
)

// CauseOf recognises an error of memberlist's Join, which keeps only the text of its cause.
func CauseOf(err error) Cause {
	text := strings.TrimSpace(err.Error())
	switch {
	case strings.Contains(text, "o installed keys could decrypt"): // older peers write "No"
		return CauseOtherKey
	case strings.Contains(text, "encryption is not configured"):
		return CausePeerNeedsKey
	case strings.Contains(text, "encryption is configured but remote state is not encrypted"):
		return CausePeerHasNoKey
	case strings.HasSuffix(text, "EOF"), strings.Contains(text, errno.ConnReset.Error()):
		return CauseHungUp
	case strings.Contains(text, errno.ConnRefused.Error()):
		return CauseConnRefused
	case strings.Contains(text, "strconv.Parse"), strings.Contains(text, "lookup : "):
		return CauseBadAddress
	case strings.Contains(text, "i/o timeout"), strings.Contains(text, "deadline exceeded"):
		return CauseTimeout
	case strings.Contains(text, net.ErrClosed.Error()):
		return CauseClosedHere
	}
	return CauseUnknown
}

// InnermostText returns the text of the last cause in an error of Join.
func InnermostText(err error) string {
	text := strings.TrimSpace(err.Error())
	return strings.TrimSpace(text[strings.LastIndex(text, ": ")+1:])
}

// JoinFailures splits an error of Join into one error for each address.
func JoinFailures(err error) []error {
	if many, ok := errors.AsType[*multierror.Error](err); ok {
		return slices.Clone(many.Errors)
	}
	return []error{err}
}

// JoinAddr returns the address of a member in memberlist's form. Names with a slash are left out,
// because memberlist would split them in the wrong place.
func JoinAddr(name, addr string) string {
	if name == "" || strings.Contains(name, "/") {
		return addr
	}
	return name + "/" + addr
}
