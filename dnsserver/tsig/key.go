package tsig

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Key is a named TSIG secret. Printing it shows only the name and the algorithm.
type Key struct {
	Name string // with the last dot, in lower case

	wire      []byte
	algorithm *algorithm
	secret    []byte
}

type algorithm struct {
	name string
	wire []byte
	make func() hash.Hash
	size int // octets of a signature
}

// algorithms are the recommended ones of RFC 8945 section 6, without MD5 and SHA-1.
var algorithms = []*algorithm{
	{"hmac-sha256", []byte("\x0bhmac-sha256\x00"), sha256.New, sha256.Size},
	{"hmac-sha384", []byte("\x0bhmac-sha384\x00"), sha512.New384, sha512.Size384},
	{"hmac-sha512", []byte("\x0bhmac-sha512\x00"), sha512.New, sha512.Size},
}

// minSecret is the minimum length of a secret in octets.
const minSecret = 16

// NewKey returns a key with a secret in base64. The algorithm is hmac-sha256, hmac-sha384 or
// hmac-sha512. Errors do not contain the secret.
func NewKey(name, algorithmName, secret string) (*Key, error) {
	if _, ok := dns.IsDomainName(name); !ok || strings.Trim(name, ".") == "" {
		return nil, fmt.Errorf("tsig key %q: the name is not a domain name", name)
	}
	k := &Key{Name: strings.ToLower(dns.Fqdn(name))}
	var err error
	if k.wire, err = wireName(k.Name); err != nil {
		return nil, fmt.Errorf("tsig key %q: the name is not a domain name", name)
	}

	want := strings.ToLower(strings.TrimSuffix(algorithmName, "."))
	i := slices.IndexFunc(algorithms, func(a *algorithm) bool { return a.name == want })
	if i < 0 {
		return nil, fmt.Errorf("tsig key %q: the algorithm %q is not hmac-sha256, hmac-sha384 or hmac-sha512",
			name, algorithmName)
	}
	k.algorithm = algorithms[i]

	if k.secret, err = base64.StdEncoding.DecodeString(secret); err != nil {
		return nil, fmt.Errorf("tsig key %q: the secret is not base64", name)
	}
	if len(k.secret) < minSecret {
		return nil, fmt.Errorf(
			"tsig key %q: the secret has %d octets but needs at least %d; create one with 'tsig-keygen %s'",
			name, len(k.secret), minSecret, strings.TrimSuffix(k.Name, "."))
	}
	return k, nil
}

// Equal reports whether two keys have the same name, algorithm and secret; nil equals only nil.
func (k *Key) Equal(other *Key) bool {
	if k == nil || other == nil {
		return k == other
	}
	return k.Name == other.Name && k.algorithm == other.algorithm && hmac.Equal(k.secret, other.secret)
}

func (k *Key) String() string { return k.Name + " (" + k.algorithm.name + ")" }

// Format prevents all printing verbs from showing the secret.
func (k *Key) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(k.String())) }

func (k *Key) mac() hash.Hash { return hmac.New(k.algorithm.make, k.secret) }

// overhead returns the size of a TSIG record with this key and without other data.
func (k *Key) overhead() int {
	return len(k.wire) + rrFixed + len(k.algorithm.wire) + dataFixed + k.algorithm.size
}

// Keyring is an immutable set of keys. A nil Keyring is empty.
type Keyring struct{ keys map[string]*Key }

// NewKeyring returns a set of keys with different names.
func NewKeyring(keys ...*Key) (*Keyring, error) {
	r := &Keyring{keys: make(map[string]*Key, len(keys))}
	for _, k := range keys {
		if r.keys[k.Name] != nil {
			return nil, fmt.Errorf("tsig key %q is given twice", k.Name)
		}
		r.keys[k.Name] = k
	}
	return r, nil
}

// Load reads a key file with read; see Parse. Errors name the file and never contain a secret.
func Load(read func(path string) ([]byte, error), file string) (*Keyring, error) {
	text, err := read(file)
	if err != nil {
		return nil, fmt.Errorf("tsig keys: %w", err)
	}
	keys, err := Parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("tsig keys in %s: %w", file, err)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("tsig keys in %s: no key found; create one with 'tsig-keygen NAME > %s'", file, file)
	}
	r, err := NewKeyring(keys...)
	if err != nil {
		return nil, fmt.Errorf("tsig keys in %s: %w", file, err)
	}
	return r, nil
}

// Key returns the key with this name, in any case and with or without the last dot.
func (r *Keyring) Key(name string) (*Key, bool) {
	if r == nil {
		return nil, false
	}
	k, ok := r.keys[strings.ToLower(dns.Fqdn(name))]
	return k, ok
}

// Equal reports whether both sets have equal keys. Nil equals an empty set.
func (r *Keyring) Equal(other *Keyring) bool {
	if r == nil || other == nil {
		return len(r.Names()) == len(other.Names())
	}
	return maps.EqualFunc(r.keys, other.keys, (*Key).Equal)
}

// Names returns the names in order.
func (r *Keyring) Names() []string {
	if r == nil {
		return nil
	}
	var names []string
	for name := range r.keys {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// find returns the key of a message.
func (r *Keyring) find(rec *record) (*Key, bool) {
	k, ok := r.Key(rec.keyName())
	if !ok || string(k.algorithm.wire) != string(rec.algorithm) {
		return nil, false
	}
	return k, true
}
