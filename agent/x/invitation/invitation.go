// Package invitation reads and writes invitations: one line of text with all that a new host needs
// to join a cluster. An invitation is as secret as the gossip key that it contains.
package invitation

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/x/suggest"
)

// Invitation is the content of an invitation. Printing it shows no secret; use Encode.
type Invitation struct {
	// Cluster is the cluster name. It is empty for a cluster that has only a key.
	Cluster string
	// Key is the gossip key, of 16, 24 or 32 bytes.
	Key []byte `json:"-"`
	// Store is the ID of the store of entries.
	Store string
	// Seeds are members to contact first, in any form of the setting retry_join.
	Seeds []string
}

// Limits of an invitation.
const (
	maxCluster = 255  // bytes
	maxStore   = 128  // bytes
	maxSeed    = 1024 // bytes
	maxSeeds   = 32
)

// The text is the prefix, and then in base32: the length of the fields, the fields with their
// lengths, and a checksum. Base32 survives a change of case, and a double click selects all of it.
const (
	prefix       = "gossip1-"
	lengthSize   = 2 // bytes
	checksumSize = 4 // bytes
)

var (
	encoding      = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
	versionPrefix = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^gossip[0-9]{1,3}-`) })
	// invitationPattern tells an invitation, even a damaged one, from an address. A label of a host name has
	// at most 63 characters, and is rarely one long word.
	invitationPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^['"]?(gossip[0-9]{1,3}-[a-z0-9]{16}|[a-z0-9-]{64})[^.:/=]*$|[a-z2-7]{64}`)
	})
)

// New returns the invitation of a new cluster, with a random key.
func New(cluster string, seeds []string) (Invitation, error) {
	random := make([]byte, 32+8) // the key, and the random part of the store ID
	_, _ = rand.Read(random)
	inv := Invitation{
		Cluster: cluster,
		Key:     random[:32:32],
		Seeds:   slices.Clone(seeds),
		Store:   fmt.Sprintf("%011x-%x", max(0, time.Now().UnixMilli()), random[32:]),
	}
	return inv, inv.check()
}

// String names the cluster, and hides the key.
func (inv Invitation) String() string { return fmt.Sprintf("(invitation to %q)", inv.Cluster) }

// Format makes all verbs of package fmt print String.
func (inv Invitation) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, inv.String()) }

// printable reports whether text has only printable characters, and at most limit bytes.
func printable(text string, limit int) bool {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	return len(text) <= limit && utf8.ValidString(text) && !strings.ContainsFunc(text, unprintable)
}

// check returns an error if a field is invalid or too long.
func (inv Invitation) check() error {
	switch n := len(inv.Key); {
	case !printable(inv.Cluster, maxCluster):
		return fmt.Errorf("the cluster name must be at most %d bytes of printable text", maxCluster)
	case n != 16 && n != 24 && n != 32:
		return errors.New("the key of an invitation must have 16, 24 or 32 bytes")
	case inv.Store == "" || !printable(inv.Store, maxStore):
		return fmt.Errorf("the store ID of an invitation must be 1 to %d bytes of printable text", maxStore)
	case len(inv.Seeds) > maxSeeds:
		return fmt.Errorf("an invitation can have at most %d seeds", maxSeeds)
	}

	for i, seed := range inv.Seeds {
		if strings.TrimSpace(seed) == "" || !printable(seed, maxSeed) {
			return fmt.Errorf("seed %d must be 1 to %d bytes of printable text", i+1, maxSeed)
		}
	}
	return nil
}

// Encode returns the text of the invitation.
func (inv Invitation) Encode() (string, error) {
	if err := inv.check(); err != nil {
		return "", err
	}

	var fields []byte
	for _, field := range append([]string{inv.Cluster, string(inv.Key), inv.Store}, inv.Seeds...) {
		fields = binary.AppendUvarint(fields, uint64(len(field)))
		fields = append(fields, field...)
	}

	data := binary.BigEndian.AppendUint16(nil, uint16(len(fields))) //nolint:gosec // check limits it
	data = append(data, fields...)
	data = append(data, checksum(data)...)
	return prefix + encoding.EncodeToString(data), nil
}

func checksum(data []byte) []byte {
	sum := sha256.Sum256(data)
	return sum[:checksumSize]
}

// normalize removes what terminals, editors and mail programs add.
func normalize(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, text)
}

// Is reports whether a text is meant as an invitation, and not as an address. It may be damaged.
func Is(text string) bool { return invitationPattern().MatchString(normalize(text)) }

var copyAgainHint = "; copy it again, or print it with '" +
	suggest.Command("gossip invite") + "' on a member"

var errMistyped = errors.New("the invitation has a wrong, missing or extra character" + copyAgainHint)

// Parse reads the text of an invitation. It ignores white space and case. Errors never contain the text.
func Parse(text string) (Invitation, error) {
	text = normalize(text)
	body, ok := strings.CutPrefix(text, prefix)
	switch {
	case text == "":
		return Invitation{}, errors.New("the invitation is empty" + copyAgainHint)
	case !ok && versionPrefix().MatchString(text):
		return Invitation{}, errors.New("the invitation is from a later version of gossip; upgrade this host")
	case !ok:
		return Invitation{}, errors.New("the text is not an invitation: it does not begin with " + prefix + copyAgainHint)
	}

	data, err := decodeBody(body)
	if err != nil {
		return Invitation{}, err
	}

	// Each field follows its length. After the first three, all fields are seeds.
	var fields []string
	for len(data) > 0 {
		size, n := binary.Uvarint(data)
		if n <= 0 || size > uint64(len(data[n:])) {
			return Invitation{}, errMistyped
		}
		data = data[n:]
		fields = append(fields, string(data[:size]))
		data = data[size:]
	}
	if len(fields) < 3 {
		return Invitation{}, errMistyped
	}

	inv := Invitation{
		Cluster: fields[0],
		Key:     []byte(fields[1]),
		Store:   fields[2],
		Seeds:   append([]string(nil), fields[3:]...),
	}
	if err := inv.check(); err != nil {
		return Invitation{}, err
	}
	return inv, nil
}

// decodeBody decodes body, the text of an invitation after its prefix, and checks its length and its
// checksum. It returns the bytes of the fields.
func decodeBody(body string) ([]byte, error) {
	// Read the length first, so that the error can say how much of the text is missing.
	const quantum = 8 // characters in one block of base32, which decodes without the rest
	if len(body) < quantum {
		return nil, errors.New("the invitation is cut off" + copyAgainHint)
	}
	head, err := encoding.DecodeString(body[:quantum])
	if err != nil || len(head) < lengthSize {
		return nil, errMistyped
	}

	end := lengthSize + int(binary.BigEndian.Uint16(head)) // of the fields; the checksum follows
	if want := encoding.EncodedLen(end + checksumSize); len(body) < want {
		return nil, fmt.Errorf("the invitation is cut off or mistyped: it has %d of %d characters%s",
			len(prefix+body), len(prefix)+want, copyAgainHint)
	}

	data, err := encoding.DecodeString(body)
	if err != nil || len(data) != end+checksumSize {
		return nil, errMistyped
	}

	// The decoder ignores spare bits at the end, so the checksum alone could miss a typo there.
	canonical := encoding.EncodeToString(data) == body
	if !canonical || !bytes.Equal(data[end:], checksum(data[:end])) {
		return nil, errMistyped
	}
	return data[lengthSize:end], nil
}
