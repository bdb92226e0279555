package backend

import (
	"errors"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
)

// MaxValue is the size of the largest value of an entry, in bytes.
const MaxValue = kv.MaxValue

// Errors that protocols report in a form of their own.
var (
	ErrKey    = kv.ErrKey
	ErrNotTTL = check.ErrNotTTL
)

// Unknown reports whether err means that no service or check has an ID.
func Unknown(err error) bool {
	return errors.Is(err, registry.ErrUnknown) || errors.Is(err, check.ErrUnknown)
}

// OtherVersion reports whether err means that a key does not have the version that a write requires.
func OtherVersion(err error) bool { return errors.As(err, new(*kv.VersionError)) }

// TooLarge reports whether err means that an entry does not fit.
func TooLarge(err error) bool {
	return errors.Is(err, kv.ErrValueSize) || errors.As(err, new(*kv.FullError))
}
