// Package bundle is the format of a release with files: one clear line, the encrypted files, and a
// signature over both. docs/internals/formats.md has the layout.
//
// The bundle is the value of the service's key, so waves, undos and backups need no rules for files.
// Each member can read and write that value, and a Compose file means root. So the files are always
// encrypted and signed, and hosts have a key that can read, but not sign.
package bundle

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// The limits of a bundle.
const (
	MaxValue    = 64 << 10
	MaxUnpacked = 1 << 20 // the sum of the contents
	MaxFiles    = 200
)

const (
	// magic has a space, so a bundle is never a valid name of a release.
	magic   = "gossip-files "
	version = "1"
	maxLine = 400

	contentIDSize = 16
	keyIDSize     = 8
)

// The errors of Open that are not about the form of a value.
var (
	ErrUnknownKey = errors.New("the release is signed with another key")
	ErrSignature  = errors.New("the signature of the release is wrong")
)

var errMalformed = errors.New("the release is damaged")

// Header is the clear line, and the identity of a release. Equal files give other bytes each time, but
// an equal Header. It proves nothing until Open has accepted the value.
type Header struct {
	Service, Tag string
	Content      string // the ID of the files
	Key          string // the ID of the key
}

// String returns the line, without its end.
func (h Header) String() string {
	return magic + strings.Join([]string{version, h.Service, h.Tag, h.Content, h.Key}, " ")
}

// Is reports whether a value claims to be a bundle, of any version.
func Is(value []byte) bool { return bytes.HasPrefix(value, []byte(magic)) }

// ParseHeader reads the header of a release with files, which is the unencrypted first line of its
// value. It also accepts the result of Header.String.
func ParseHeader(value []byte) (Header, error) {
	line, _, _ := bytes.Cut(value[:min(len(value), maxLine)], []byte("\n"))
	rest, ok := strings.CutPrefix(string(line), magic)
	if !ok {
		return Header{}, errors.New("the release has no files")
	}

	fields := strings.Split(rest, " ")
	if fields[0] != version {
		return Header{}, fmt.Errorf("the release has the format %.8q; upgrade gossip", fields[0])
	}
	if len(fields) != 5 {
		return Header{}, errMalformed
	}

	h := Header{Service: fields[1], Tag: fields[2], Content: fields[3], Key: fields[4]}
	validNames := checkService(h.Service) == nil && api.CheckRelease(h.Tag) == nil
	validIDs := isID(h.Content, contentIDSize) && isID(h.Key, keyIDSize)
	if !validNames || !validIDs {
		return Header{}, errMalformed
	}
	return h, nil
}

// isID reports whether a text is the lowercase hex form of size bytes.
func isID(text string, size int) bool {
	return len(text) == 2*size && strings.Trim(text, "0123456789abcdef") == ""
}

// Seal encrypts and signs the files of a release. It returns the value for the service's key.
func (k DeployKey) Seal(tag string, files []File) ([]byte, Header, error) {
	if err := api.CheckRelease(tag); err != nil {
		return nil, Header{}, err
	}
	files = slices.SortedFunc(slices.Values(files), func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	if err := checkFiles(files); err != nil {
		return nil, Header{}, err
	}

	value, h := k.seal(tag, pack(files))
	if len(value) > MaxValue {
		return nil, Header{}, fmt.Errorf("the files have %d KiB after compression, and the limit is %d KiB; "+
			"put large files into the image",
			(len(value)+1023)>>10, MaxValue>>10)
	}
	return value, h, nil
}

// seal returns the clear line, the compressed and encrypted archive, and a signature over both.
func (k DeployKey) seal(tag string, archive []byte) ([]byte, Header) {
	host := k.Host()

	// The ID of the content is a MAC, because a plain hash would let members guess passwords.
	mac := hmac.New(sha256.New, k.derive("content"))
	mac.Write(archive)
	contentID := hex.EncodeToString(mac.Sum(nil)[:contentIDSize])

	h := Header{Service: k.service, Tag: tag, Content: contentID, Key: host.ID()}
	line := []byte(h.String() + "\n")
	encrypted := gcm(host.files).Seal(nil, nil, deflate(archive), line)
	value := slices.Concat(line, encrypted)
	return append(value, ed25519.Sign(k.signer(), value)...), h
}

// Open returns the files of a value, sorted by name, if one of the keys has signed it for the service.
// Until it has verified the signature, it reads only the unencrypted header line.
func Open(value []byte, service string, keys ...HostKey) (Header, []File, error) {
	h, err := ParseHeader(value)
	if err != nil {
		return Header{}, nil, err
	}

	// The encrypted files are value[start:end], between the header line and the signature.
	start := len(h.String()) + 1
	end := len(value) - ed25519.SignatureSize
	at := slices.IndexFunc(keys, func(k HostKey) bool { return k.ID() == h.Key })
	switch {
	case h.Service != service:
		return Header{}, nil, fmt.Errorf("the release is one of %s, not of %s", h.Service, service)
	case at < 0:
		return Header{}, nil, fmt.Errorf("%w: %s", ErrUnknownKey, h.Key)
	case end < start || len(value) > MaxValue || !ed25519.Verify(keys[at].public[:], value[:end], value[end:]):
		return Header{}, nil, ErrSignature
	}

	compressed, err := gcm(keys[at].files).Open(nil, nil, value[start:end], value[:start])
	if err != nil {
		return Header{}, nil, errMalformed
	}
	files, err := unpack(compressed)
	if err != nil {
		return Header{}, nil, err
	}
	return h, files, nil
}
