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
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/export"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/suggest"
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
	// Versions has "VERSION CREATED PREVIOUS WRITER" by the key in the store. Backups of version
	// 0.4.0 lack it.
	Versions map[string]string `json:"versions,omitempty"`
	// Deleted has the same for the keys and protections whose deletions the store remembered. Backups
	// up to version 0.10.0 lack it.
	Deleted map[string]string `json:"deleted,omitempty"`
	// Entries are as in package export.
	Entries []api.Entry `json:"-"`
}

// The first line has the version, and the last one the checksum of all lines before it. So the version
// of a later file can be read whatever follows, and a file that was cut has no checksum.
// A file that a program has formatted again is valid if its content gives the same lines.
const (
	version   = 1
	firstLine = `{"type": "gossip backup", "format": %d,`
	lastLine  = `"sha256": "%s"}`
)

var versionLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\{"type": "gossip backup", "format": (\d{1,9})\b`)
})

func checksum(lines []byte) string { return fmt.Sprintf("%x", sha256.Sum256(lines)) }

// Encode returns the text of the file, which is JSON.
func (f *File) Encode() ([]byte, error) {
	fields, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return nil, err
	}

	var text bytes.Buffer
	fmt.Fprintf(&text, firstLine+"\n  %s,\n  \"entries\": ", version, bytes.TrimSpace(fields[1:len(fields)-1]))
	if err := export.Write(&text, slices.Values(f.Entries)); err != nil {
		return nil, err
	}
	text.WriteString(",\n")
	return fmt.Appendf(text.Bytes(), lastLine+"\n", checksum(text.Bytes())), nil
}

// Parse reads a backup and verifies its checksum. The text comes from package textfile. A backup
// has secrets, so errors quote only the keys of entries. The error for a later format is a
// *format.NewerError.
func Parse(text []byte) (*File, error) {
	text = bytes.TrimSpace(text)
	found, err := versionOf(text)
	if err == nil {
		err = format.Check("the backup", found, version)
	}
	if err != nil {
		return nil, err
	}

	// The last line has the checksum of all text before it. Check the text rather than the decoded
	// content, which lacks any fields that a later version has added.
	lastLineAt := bytes.LastIndexByte(text, '\n') + 1
	f, sum, err := decode(text)
	wantLastLine := fmt.Sprintf(lastLine, checksum(text[:lastLineAt]))
	if string(text[lastLineAt:]) == wantLastLine {
		return f, err
	}

	// The text has changed, but a program may only have reformatted the JSON. Accept the file if it has
	// this version's format, and its decoded content gives the stated checksum.
	if err != nil || found != version || !f.hasChecksum(sum) {
		return nil, errors.New("the backup does not match its checksum: it was cut, edited or damaged; use another copy")
	}
	return f, nil
}

// versionOf returns the format of a backup: from its first line, or else from the whole JSON
// object.
func versionOf(text []byte) (int, error) {
	if first := versionLine().FindSubmatch(text); first != nil {
		return strconv.Atoi(string(first[1]))
	}

	var head struct {
		Type   string `json:"type"`
		Format int    `json:"format"`
	}
	switch {
	case len(text) == 0:
		return 0, errors.New("the file is empty")
	case text[0] == '[':
		return 0, errors.New("the file is not from 'gossip backup'; for the output of 'kv export', use '" +
			suggest.Command("gossip kv import") + "'")
	case json.Unmarshal(text, &head) != nil || head.Type != "gossip backup":
		return 0, errors.New("the file is not from 'gossip backup', or it was cut or edited")
	}
	return head.Format, nil
}

// decode returns the content of a file, and the checksum that it states.
func decode(text []byte) (_ *File, sum string, err error) {
	var whole struct {
		File
		Entries json.RawMessage `json:"entries"`
		Sum     string          `json:"sha256"`
	}
	if json.Unmarshal(text, &whole) != nil { // its error can quote a secret
		return nil, "", errors.New("the backup has a correct checksum, but invalid fields")
	}
	if whole.File.Entries, err = export.Parse(whole.Entries); err != nil {
		return nil, "", fmt.Errorf("the entries of the backup: %w", err)
	}
	return &whole.File, whole.Sum, nil
}

func (f *File) hasChecksum(sum string) bool {
	text, err := f.Encode()
	return err == nil && bytes.HasSuffix(text, fmt.Appendf(nil, lastLine+"\n", sum))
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
