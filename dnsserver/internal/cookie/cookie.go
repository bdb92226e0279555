// Package cookie creates and checks DNS cookies (RFC 7873) in the interoperable format of RFC 9018.
// The server cookie is a keyed hash of the client cookie, the time and the client's address, so the
// server stores nothing per client. A valid cookie proves that the client's address is not spoofed.
//
// The package does no I/O. Times are arguments.
package cookie

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dchest/siphash"
)

// Sizes in octets, RFC 7873 section 4 and RFC 9018 section 4.
const (
	ClientSize = 8                       // client cookie
	serverSize = 16                      // server cookie in the format of RFC 9018
	Size       = ClientSize + serverSize // both
	minServer  = 8                       // limits for the cookies of other servers
	maxServer  = 32
	SecretSize = 16
)

// Maximum age of a cookie, and how far it may be in the future: RFC 9018 section 4.3. Every reply
// has a new cookie, which costs the same as checking whether one is due.
const (
	maxAge   = 3600 // seconds
	maxAhead = 300
)

// MaxAge is how long a cookie is valid. A replaced secret must be accepted for as long.
const MaxAge = maxAge * time.Second

// version of the server cookie, RFC 9018 section 4.1.
const version = 1

// Status is the result of checking a cookie.
type Status uint8

// The statuses.
const (
	Malformed  Status = iota // of an invalid length
	ClientOnly               // a client cookie without a server cookie
	Bad                      // wrong server, address or secret, or expired
	Good
)

// Secret is the key of the hash.
type Secret [SecretSize]byte

// RandomSecret returns a new secret.
func RandomSecret() (s Secret) {
	_, _ = rand.Read(s[:]) // never fails
	return s
}

// ParseSecrets reads secrets, one per line as 32 hexadecimal digits, the active one first. Empty
// lines and lines that start with # are skipped. Errors never contain a secret.
func ParseSecrets(text string) ([]Secret, error) {
	var secrets []Secret
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		raw, err := hex.DecodeString(line)
		if err != nil || len(raw) != SecretSize {
			return nil, fmt.Errorf("line %d is not a secret of %d hexadecimal digits", i+1, 2*SecretSize)
		}
		secrets = append(secrets, Secret(raw))
	}
	if len(secrets) == 0 {
		return nil, fmt.Errorf("no secret found; add one with %d hexadecimal digits", 2*SecretSize)
	}
	return secrets, nil
}

// key is a Secret as SipHash uses it.
type key struct{ k0, k1 uint64 }

// Authenticator creates and checks cookies. It is safe for concurrent use; Make and Check neither
// lock nor allocate.
type Authenticator struct {
	keys atomic.Pointer[[]key] // the first creates cookies, all are accepted
	mu   sync.Mutex            // serialises changes
}

// NewAuthenticator returns an Authenticator with these secrets, see Set.
func NewAuthenticator(secrets ...Secret) *Authenticator {
	j := new(Authenticator)
	j.Set(secrets)
	return j
}

// Set replaces the secrets. The first creates cookies; cookies of all of them are accepted. There
// must be at least one. To replace a secret on several servers, add the new one at the end
// everywhere, then move it to the front, and remove the old one after MaxAge (RFC 9018 section 5).
func (j *Authenticator) Set(secrets []Secret) {
	j.mu.Lock()
	defer j.mu.Unlock()
	keys := make([]key, len(secrets))
	for i, s := range secrets {
		keys[i] = key{binary.LittleEndian.Uint64(s[:8]), binary.LittleEndian.Uint64(s[8:])}
	}
	j.keys.Store(&keys)
}

// Rotate adds a new active secret and still accepts cookies of the previous one.
func (j *Authenticator) Rotate(s Secret) {
	j.mu.Lock()
	defer j.mu.Unlock()
	old := *j.keys.Load()
	keys := []key{{binary.LittleEndian.Uint64(s[:8]), binary.LittleEndian.Uint64(s[8:])}, old[0]}
	j.keys.Store(&keys)
}

// Make returns the client cookie with a new server cookie.
func (j *Authenticator) Make(client [ClientSize]byte, addr netip.Addr, now time.Time) (c [Size]byte) {
	copy(c[:], client[:])
	c[ClientSize] = version
	binary.BigEndian.PutUint32(c[12:], uint32(now.Unix()))
	sum := (*j.keys.Load())[0].sum(c[:16], addr)
	binary.LittleEndian.PutUint64(c[16:], sum)
	return c
}

// Check checks the content of a COOKIE option from the client at addr. A cookie of this server has
// the client cookie in octets 0 to 7, the version in 8, the time in 12 to 15, and then the hash.
func (j *Authenticator) Check(option []byte, addr netip.Addr, now time.Time) Status {
	switch size := len(option); {
	case size == ClientSize:
		return ClientOnly
	case size < ClientSize+minServer || size > ClientSize+maxServer:
		return Malformed
	case size != Size || option[ClientSize] != version:
		return Bad // valid, but not in this server's format
	}

	// Serial arithmetic (RFC 1982), as 32 bits of seconds wrap around.
	age := int32(uint32(now.Unix()) - binary.BigEndian.Uint32(option[12:]))
	if age > maxAge || age < -maxAhead {
		return Bad
	}

	sum := binary.LittleEndian.Uint64(option[16:])
	for _, k := range *j.keys.Load() {
		if k.sum(option[:16], addr) == sum {
			return Good
		}
	}
	return Bad
}

// sum hashes the first 16 octets of a cookie and the client's address.
func (k key) sum(head []byte, addr netip.Addr) uint64 {
	var buf [16 + 16]byte
	n := copy(buf[:], head)
	addr = addr.Unmap()
	if addr.Is4() {
		ip := addr.As4()
		n += copy(buf[n:], ip[:])
	} else {
		ip := addr.As16()
		n += copy(buf[n:], ip[:])
	}
	return siphash.Hash(k.k0, k.k1, buf[:n])
}
