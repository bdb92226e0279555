package access

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

// Token is a line of the tokens file: its name, its level, and the hash of its secret. A token has
// 130 random bits, so a plain hash is enough.
type Token struct {
	Name    string
	Level   Level
	Scope   *Scope    // nil: all names
	Expires time.Time // zero: never
	Created time.Time // zero if unknown; the file has it only for a token that expires
	hash    digest
	// label and stored are the first two fields of the line; see encode.
	label  string
	stored Level
}

// errFormat does not show the line, which may contain a token that was pasted into the file.
var errFormat = errors.New("expected NAME LEVEL HASH; create tokens with '" +
	suggest.Command("gossip token new") + "'")

// The version of the file is in a comment.
const (
	formatVersion = 1
	formatPrefix  = "# gossip tokens, format "
)

// createdPrefix begins the comment with Token.Created of the next line.
const createdPrefix = "# created "

// version returns the version of a tokens file, or 0 if it has none.
func version(data []byte) int {
	_, rest, _ := strings.Cut(string(data), formatPrefix)
	line, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.Atoi(strings.TrimSpace(line))
	return n
}

// parse reads a tokens file.
func parse(data []byte) ([]Token, error) {
	var tokens []Token
	n := 0
	previous := ""
	for line := range strings.Lines(string(data)) {
		n++
		// The time at which a token was created is in a comment on the line before it.
		created, dated := strings.CutPrefix(previous, createdPrefix)
		line = strings.TrimSpace(line)
		previous = line
		if line == "" || line[0] == '#' {
			continue
		}

		t, err := parseLine(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if dated {
			t.Created, _ = time.Parse(time.RFC3339, created)
		}

		// The label is the first field of the line: "ci", or "ci?level=..." for a token with a scope
		// or an expiry. A file that a version without limits has changed can have both, so only
		// equal labels count as duplicates.
		if slices.ContainsFunc(tokens, func(o Token) bool { return o.label == t.label }) {
			return nil, fmt.Errorf("line %d: two tokens have the name %q", n, t.Name)
		}
		tokens = append(tokens, t)
	}
	return tokens, nil
}

func parseLine(line string) (Token, error) {
	fields := strings.Fields(line)
	if len(fields) != 3 {
		return Token{}, errFormat
	}
	hash, ok := parseHash(fields[2])
	if !ok {
		return Token{}, errFormat
	}
	level, err := ParseLevel(fields[1])
	if err != nil {
		return Token{}, err
	}

	t := decode(fields[0], level)
	t.label = fields[0]
	t.stored = level
	t.hash = hash
	return t, nil
}

func parseHash(text string) (digest, bool) {
	hash, err := hex.DecodeString(text)
	if err != nil || len(hash) != sha256.Size {
		return digest{}, false
	}
	return digest(hash), true
}

func (t Token) line() string { return fmt.Sprintf("%s %s %x", t.label, t.stored, t.hash) }

// issue gives a token its secret.
func (t *Token) issue() (secret string, err error) {
	if t.label, t.stored, err = t.encode(); err != nil {
		return "", err
	}
	secret = rand.Text()
	t.hash = sha256.Sum256([]byte(secret))
	return secret, nil
}

func checkName(name string) error {
	invalid := func(r rune) bool {
		letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		digit := r >= '0' && r <= '9'
		return !letter && !digit && !strings.ContainsRune("-_.@", r)
	}
	if name == "" || strings.ContainsFunc(name, invalid) {
		return fmt.Errorf("invalid token name %q: use letters, digits and - _ . @", name)
	}
	return nil
}

func errExists(name string) error {
	return fmt.Errorf("token %q exists; delete it with '%s', or choose another name",
		name, suggest.Command("gossip token rm", name))
}

func write(path string, tokens []Token) error {
	var text bytes.Buffer
	text.WriteString("# Tokens for HTTP and RPC clients. Change this file with 'gossip token'.\n")
	fmt.Fprintf(&text, "%s%d\n", formatPrefix, formatVersion)
	for _, t := range tokens {
		if !t.Created.IsZero() && !t.Expires.IsZero() {
			text.WriteString(createdPrefix + t.Created.UTC().Format(time.RFC3339) + "\n")
		}
		text.WriteString(t.line() + "\n")
	}
	safefile.RemoveLeftovers(path)
	return safefile.Write(path, text.Bytes(), safefile.Options{})
}

// ReadFile returns the tokens in a file, in their order.
func ReadFile(path string) ([]Token, error) {
	data, err := textfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the tokens: %w", err)
	}
	if err := format.Check(path, version(data), formatVersion); err != nil {
		return nil, err
	}
	tokens, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("tokens file %s: %w", path, err)
	}
	return tokens, nil
}

// Add is AddToken for a token without limits.
func Add(path, name string, level Level) (secret string, err error) {
	return AddToken(path, Token{Name: name, Level: level})
}

// AddToken creates a token and returns its secret, which is not stored. A missing file is created.
func AddToken(path string, token Token) (secret string, err error) {
	name := token.Name
	if err := checkName(name); err != nil {
		return "", err
	}
	if secret, err = token.issue(); err != nil {
		return "", err
	}

	unlock, err := lockFile(path)
	if err != nil {
		return "", err
	}
	defer unlock()

	tokens, err := ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if slices.ContainsFunc(tokens, func(t Token) bool { return t.Name == name }) {
		return "", errExists(name)
	}

	token.Created = cmp.Or(token.Created, time.Now())
	return secret, write(path, append(tokens, token))
}

// Remove deletes a token. Agents that use the file reject it within a second.
func Remove(path, name string) error {
	unlock, err := lockFile(path)
	if err != nil {
		return err
	}
	defer unlock()

	tokens, err := ReadFile(path)
	if err != nil {
		return err
	}
	rest := slices.DeleteFunc(slices.Clone(tokens), func(t Token) bool { return t.Name == name })
	if len(rest) == len(tokens) {
		return fmt.Errorf("there is no token %q in %s", name, path)
	}
	return write(path, rest)
}
