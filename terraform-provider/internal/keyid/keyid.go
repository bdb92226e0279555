// Package keyid computes fingerprints of gossip keys. State, plans and messages contain
// fingerprints instead of keys.
package keyid

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// ErrNotAKey reports an invalid key. The error text never contains the key.
var ErrNotAKey = errors.New("not a gossip key")

// Of returns the fingerprint of a key in standard base64: 32 hexadecimal digits. It is stored in
// Terraform states, so its format must never change.
func Of(key string) (string, error) {
	raw, err := base64.StdEncoding.DecodeString(key)
	if err != nil {
		return "", fmt.Errorf("%w: it is not standard base64", ErrNotAKey)
	}
	switch len(raw) {
	case 16, 24, 32:
		// These are the valid lengths.
	default:
		return "", fmt.Errorf("%w: it has %d bytes, but a key has 16, 24 or 32", ErrNotAKey, len(raw))
	}

	sum := sha256.Sum256(append([]byte("gossip-key-id\x00"), raw...))
	return hex.EncodeToString(sum[:16]), nil
}

// New returns a random key of length bytes, 16, 24 or 32, in standard base64.
func New(length int) string {
	raw := make([]byte, length)
	_, _ = rand.Read(raw) // never fails
	return base64.StdEncoding.EncodeToString(raw)
}

// Check returns an error if id does not have the format of a fingerprint.
func Check(id string) error {
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != 16 || strings.ToLower(id) != id {
		return fmt.Errorf("%q is not a fingerprint of a gossip key; a fingerprint has 32 "+
			"hexadecimal digits in lower case", id)
	}
	return nil
}
