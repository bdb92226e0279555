// Package backup has the file of 'gossip backup', and the rules for replacing and restoring it. It
// does no I/O.
package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/export"
)

// File is a backup. It has secrets.
type File struct {
	Time time.Time `json:"time"`
	Node string    `json:"node"`
	// Stale means that the agent may have lacked entries.
	Stale   bool   `json:"stale,omitempty"`
	Cluster string `json:"cluster"`
	Store   string `json:"store"`
	// Keys begins with the primary key. It is empty for a cluster without encryption.
	Keys [][]byte `json:"keys,omitempty"`
	// Seeds are the addresses of some members.
	Seeds []string `json:"seeds,omitempty"`
	// Tokens has api.TokenExportResponse.Records, and FileTokens the lines of the agent's tokens_file.
	Tokens     []string `json:"tokens,omitempty"`
	FileTokens []string `json:"tokens_file,omitempty"`
	// Entries are as in package export.
	Entries []api.Entry `json:"-"`
}

// The first line has the version, and the last one the checksum of all lines before it. So the version
// of a later file can be read whatever follows, and a file that was cut has no checksum.
const (
	version   = 1
	firstLine = `{"type": "gossip backup", "format": %d,`
	lastLine  = `"sha256": "%x"}`
)

var versionLine = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\{"type": "gossip backup", "format": (\d{1,9})\b`) })

// Encode returns the text of the file, which is JSON.
func (f *File) Encode() ([]byte, error) {
	fields, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, firstLine+"\n  %s,\n  \"entries\": ", version, bytes.Trim(fields, "{}\n "))
	if err := export.Write(&text, slices.Values(f.Entries)); err != nil {
		return nil, err
	}
	text.WriteString(",\n")
	return fmt.Appendf(text.Bytes(), lastLine+"\n", sha256.Sum256(text.Bytes())), nil
}

// Parse reads a backup. The text comes from package textfile. Errors have no part of it but keys of
// entries. That for a later version is a *format.NewerError.
func Parse(text []byte) (*File, error) {
	text = bytes.TrimSpace(text)
	first := versionLine().FindSubmatch(text)
	switch {
	case len(text) == 0:
		return nil, errors.New("the file is empty")
	case text[0] == '[':
		return nil, errors.New("the file is not from 'gossip backup'; for the output of 'kv export', use 'gossip kv import'")
	case first == nil:
		return nil, errors.New("the file is not from 'gossip backup', or its first line was changed")
	}
	found, _ := strconv.Atoi(string(first[1])) // only digits
	if err := format.Check("the backup", found, version); err != nil {
		return nil, err
	}
	end := bytes.LastIndexByte(text, '\n') + 1
	if string(text[end:]) != fmt.Sprintf(lastLine, sha256.Sum256(text[:end])) {
		return nil, errors.New("the backup does not match its checksum: it was cut, edited or damaged; use another copy")
	}
	var whole struct {
		File
		Entries json.RawMessage `json:"entries"`
	}
	if json.Unmarshal(text, &whole) != nil { // its error can quote a secret
		return nil, errors.New("the backup has a correct checksum, but invalid fields")
	}
	var err error
	if whole.File.Entries, err = export.Parse(whole.Entries); err != nil {
		return nil, fmt.Errorf("the entries of the backup: %w", err)
	}
	return &whole.File, nil
}

// Summary counts the content for messages.
func (f *File) Summary() string {
	count := func(n int, one, many string) string {
		if n == 1 {
			return "1 " + one
		}
		return fmt.Sprintf("%d %s", n, many)
	}
	return count(len(f.Entries), "entry", "entries") + ", " +
		count(len(access.RecordNames(slices.Concat(f.Tokens, f.FileTokens))), "token", "tokens") + ", " +
		count(len(f.Keys), "gossip key", "gossip keys")
}

// Name returns the cluster for messages.
func Name(cluster string) string {
	if cluster == "" {
		return "a cluster without a name"
	}
	return "the cluster " + strconv.Quote(cluster)
}
