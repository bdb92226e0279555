package bundle

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

const (
	keySize      = 32
	checksumSize = 4
	maxKeyFile   = 4 << 10

	kindDeploy = "deploy"
	kindHost   = "host"
)

var (
	serviceName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\w.-]{1,63}$`) })
	keyText     = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`gossip-(deploy|host)-key-(\d+):([\w.-]+):([\w-]{48,})`)
	})
	encoding = base64.RawURLEncoding
)

func checkService(name string) error {
	if !serviceName().MatchString(name) {
		return fmt.Errorf("invalid name of a service %.70q", name)
	}
	return nil
}

// DeployKey signs the releases of one service.
type DeployKey struct {
	service string
	seed    [keySize]byte
}

// HostKey verifies and decrypts the releases of one service. It cannot sign them.
type HostKey struct {
	service               string
	public, files, output [keySize]byte
}

// NewKey returns a random key.
func NewKey(service string) (DeployKey, error) {
	k := DeployKey{service: service}
	_, _ = rand.Read(k.seed[:]) // never fails
	return k, checkService(service)
}

// derive returns the subkey for one use, such as "signature" or "files".
func (k DeployKey) derive(use string) []byte {
	key, _ := hkdf.Key(sha256.New, k.seed[:], nil, magic+version+" "+use, keySize) // the length is valid
	return key
}

func (k DeployKey) signer() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(k.derive("signature")) }

// Host returns the key for the hosts.
func (k DeployKey) Host() HostKey {
	public := k.signer()[ed25519.SeedSize:]
	return hostKey(k.service, slices.Concat(public, k.derive("files"), k.derive("output")))
}

func hostKey(service string, data []byte) HostKey {
	return HostKey{
		service: service,
		public:  [keySize]byte(data),
		files:   [keySize]byte(data[keySize:]),
		output:  [keySize]byte(data[2*keySize:]),
	}
}

// ID returns the fingerprint of the key, which is no secret.
func (k HostKey) ID() string {
	sum := sha256.Sum256(k.public[:])
	return hex.EncodeToString(sum[:keyIDSize])
}

// Text returns the content of the key's file.
func (k DeployKey) Text() string { return formatKey(kindDeploy, k.service, k.seed[:]) }

// Text returns the content of the key's file.
func (k HostKey) Text() string {
	return formatKey(kindHost, k.service, slices.Concat(k.public[:], k.files[:], k.output[:]))
}

// String keeps the key out of logs.
func (k DeployKey) String() string { return "deploy key " + k.Host().ID() }

// String keeps the key out of logs.
func (k HostKey) String() string { return "host key " + k.ID() }

func formatKey(kind, service string, data []byte) string {
	head := "gossip-" + kind + "-key-" + version + ":" + service + ":"
	sum := sha256.Sum256(slices.Concat([]byte(head), data))
	return head + encoding.EncodeToString(slices.Concat(data, sum[:checksumSize])) + "\n"
}

// ReadDeployKey reads the file of a service's deploy key.
func ReadDeployKey(r io.Reader, service string) (DeployKey, error) {
	data, err := readKey(r, kindDeploy, service, keySize)
	if err != nil {
		return DeployKey{}, err
	}
	return DeployKey{service, [keySize]byte(data)}, nil
}

// ReadHostKey reads the file of a service's host key.
func ReadHostKey(r io.Reader, service string) (HostKey, error) {
	data, err := readKey(r, kindHost, service, 3*keySize)
	if err != nil {
		return HostKey{}, err
	}
	return hostKey(service, data), nil
}

// readKey parses a key file of the given kind and service, and returns the size bytes of the key.
// It ignores white space. Its errors never quote the file, which may have any secret.
func readKey(r io.Reader, kind, service string, size int) ([]byte, error) {
	content, err := textfile.Read(r, maxKeyFile)
	if err != nil {
		return nil, err
	}

	text := strings.Join(strings.Fields(string(content)), "")
	m := keyText().FindStringSubmatch(text)
	if text == "" {
		return nil, errors.New("the key is empty")
	}
	if m == nil {
		return nil, fmt.Errorf("this is no %s key; '%s' writes one",
			kind, suggest.Command("gossip service keygen"))
	}

	foundKind := m[1]
	foundVersion := m[2]
	foundService := m[3]
	switch {
	case foundKind != kind:
		return nil, fmt.Errorf("this is a %s key; use the file %s.%s-key", foundKind, service, kind)
	case foundVersion != version:
		return nil, fmt.Errorf("the key has the format %.8s; upgrade gossip", foundVersion)
	case foundService != service:
		return nil, fmt.Errorf("this is a key of %.63s, not of %s", foundService, service)
	}

	// Formatting the key again verifies its checksum, and that the file has nothing else.
	data, err := encoding.DecodeString(m[4])
	if err != nil || len(data) < size || formatKey(kind, service, data[:size]) != text+"\n" {
		return nil, errors.New("the key is damaged, or the file has other text; copy it again")
	}
	return data[:size], nil
}

// hasKey reports whether a file has a deploy key or a host key, also in UTF-16.
func hasKey(content []byte) bool { return keyText().Match(bytes.ReplaceAll(content, []byte{0}, nil)) }

// gcm returns an AES-GCM cipher that puts a random nonce before each ciphertext.
func gcm(key [keySize]byte) cipher.AEAD {
	block, _ := aes.NewCipher(key[:])              // the length is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // the block is one of AES
	return aead
}

// SealOutput encrypts what a release has printed, which may include its secrets. The result is one word.
func (k HostKey) SealOutput(text string) string {
	return encoding.EncodeToString(gcm(k.output).Seal(nil, nil, []byte(text), nil))
}

// OpenOutput reverses SealOutput.
func (k HostKey) OpenOutput(sealed string) (string, error) {
	data, err := encoding.DecodeString(sealed)
	if err == nil {
		data, err = gcm(k.output).Open(nil, nil, data, nil)
	}
	if err != nil {
		return "", errors.New("the output is encrypted with another key, or is damaged")
	}
	return string(data), nil
}
