// Package keyfile owns the keyring file: its format, and whether an invitation may replace it.
package keyfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

// ErrDamaged means that a crash left a keyring file without a key. Starting without encryption would
// be unsafe, and with a new key the agent could not join its cluster.
var ErrDamaged = errors.New("the file is empty or damaged, so the keys are lost; copy the keyring file of another member")

// ErrOtherCluster means that an agent has used the keyring, which has never had the key of an invitation.
var ErrOtherCluster = errors.New("an agent has used this keyring, and it has never had the key of the invitation")

// Read returns the keys in a file, the primary first.
func Read(path string) ([][]byte, error) {
	keys, _, err := Salvage(path)
	return keys, err
}

// Salvage reads a keyring file: a JSON array of keys in base64, the primary first (Serf reference
// 2.10). If a crash has truncated the file, it returns the keys before that place, and cut is true.
// Errors name the file, and never a key.
func Salvage(path string) (keys [][]byte, cut bool, err error) {
	data, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, fmt.Errorf("read keyring file: %w; copy the file of another member, "+
			"or create the first one with '%s'", err, suggest.Command("gossip keys init FILE"))
	}
	if err != nil {
		return nil, false, fmt.Errorf("read keyring file: %w", err)
	}

	var texts []string
	if err := jsontext.Unmarshal(data, &texts); err != nil {
		texts, cut = atomicfile.Salvage(data, '[')
		if !cut {
			return nil, false, fmt.Errorf("keyring file %s: want a JSON array of base64 keys: %w", path, err)
		}
	}
	if len(texts) == 0 && cut { // the file ends before its first key is complete
		return nil, false, fmt.Errorf("keyring file %s: %w", path, ErrDamaged)
	}
	if len(texts) == 0 {
		return nil, false, fmt.Errorf("keyring file %s contains no keys", path)
	}

	for i, text := range texts {
		key, err := base64.StdEncoding.DecodeString(text)
		validSize := len(key) == 16 || len(key) == 24 || len(key) == 32
		if err == nil && !validSize {
			err = errors.New("key size must be 16, 24 or 32 bytes")
		}
		if err != nil {
			return nil, false, fmt.Errorf("keyring file %s: key %d: %w", path, i+1, err)
		}
		keys = append(keys, key)
	}
	return keys, cut, nil
}

// Encode returns the content of a keyring file.
func Encode(keys ...[]byte) []byte {
	texts := make([]string, len(keys))
	for i, key := range keys {
		texts[i] = base64.StdEncoding.EncodeToString(key)
	}
	data, _ := json.MarshalIndent(texts, "", "  ") //nolint:errchkjson // texts only
	return data
}

// Check compares the key of an invitation with the keyring file at path, and changes nothing.
//
//   - If the keyring has the key, or had it before a rotation, the file stays: replace is false.
//   - Otherwise, if the file is missing or no agent has used it yet, replace is true.
//   - For any other keyring, Check returns ErrOtherCluster.
func Check(path, dataDir string, key []byte) (replace bool, err error) {
	keys, err := Read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, nil
	case err != nil:
		return false, err
	case slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }):
		return false, nil
	}

	former, err := history(path)
	if err != nil {
		return false, err
	}
	if slices.Contains(former, fingerprint(key)) {
		return false, nil // the invitation is from before a rotation
	}

	// Without a data directory, nothing shows that the keyring is unused.
	rotated := len(keys) > 1 || len(former) > 0
	if dataDir == "" || rotated || nodedir.Used(dataDir) {
		return false, fmt.Errorf("%s: %w", path, ErrOtherCluster)
	}
	return true, nil
}

// HistoryPath returns the file with the fingerprints of keys that a keyring has had. Remove it when the
// host moves to another cluster.
func HistoryPath(path string) string { return path + ".history" }

func fingerprint(key []byte) string {
	sum := sha256.Sum256(append([]byte("gossip keyring "), key...))
	return hex.EncodeToString(sum[:16])
}

// history returns the fingerprints of the keys that a keyring has had.
func history(path string) ([]string, error) {
	data, err := os.ReadFile(HistoryPath(path))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return strings.Fields(string(data)), err
}

// Remember saves that a keyring has had a key, so that an invitation with it is known after a rotation.
func Remember(path string, key []byte) error {
	former, err := history(path)
	if err != nil || slices.Contains(former, fingerprint(key)) {
		return err
	}

	text := strings.Join(append(former, fingerprint(key)), "\n") + "\n"
	return safefile.Write(HistoryPath(path), []byte(text), safefile.Options{})
}
