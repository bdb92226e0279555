package gossip

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/safefile"
	"github.com/gossip/gossip/agent/textfile"
)

// Keyring is the set of gossip keys, the first of which encrypts; all of them decrypt. Changes are written
// to the file, if there is one, before they are reported as done. Safe for concurrent use.
type Keyring struct {
	mu   sync.Mutex // serialises changes together with the write of the file
	ring *memberlist.Keyring
	path string // "" keeps the keys in memory only
	cut  bool   // the file was damaged, and some keys may be missing
	key  []byte // of NewKeyring
}

// ErrKeyringDamaged means that a crash left a keyring file without a key. Starting without encryption would be unsafe, and
// with a new key the agent could not join its cluster.
var ErrKeyringDamaged = errors.New("the file is empty or damaged, so the keys are lost; copy the keyring file of another member")

// NewKeyring returns a keyring with one key of 16, 24 or 32 bytes, kept in memory only.
func NewKeyring(key []byte) (*Keyring, error) {
	ring, err := memberlist.NewKeyring(nil, key)
	if err != nil {
		return nil, err
	}
	return &Keyring{ring: ring, key: key}, nil
}

// LoadKeyring reads a keyring file: a JSON array of keys in base64, the primary first (Serf reference 2.10).
// Errors name the file and never a key. If a crash cut the file off, the keys before that place are used: the key that
// encrypts is the first.
func LoadKeyring(path string) (*Keyring, error) {
	data, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read keyring file: %w; copy the file of another member, or create the first one with 'gossip keys init FILE'", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read keyring file: %w", err)
	}
	var texts []string
	cut := false
	if err := jsontext.Unmarshal(data, &texts); err != nil {
		if texts, cut = atomicfile.Salvage(data, '['); !cut {
			return nil, fmt.Errorf("keyring file %s: want a JSON array of base64 keys: %w", path, err)
		}
		if len(texts) == 0 {
			return nil, fmt.Errorf("keyring file %s: %w", path, ErrKeyringDamaged)
		}
	}
	if len(texts) == 0 {
		return nil, fmt.Errorf("keyring file %s contains no keys", path)
	}
	keys := make([][]byte, len(texts))
	for i, text := range texts {
		if keys[i], err = base64.StdEncoding.DecodeString(text); err != nil {
			return nil, fmt.Errorf("keyring file %s: key %d: %w", path, i+1, err)
		}
		if err := memberlist.ValidateKey(keys[i]); err != nil {
			return nil, fmt.Errorf("keyring file %s: key %d: %w", path, i+1, err)
		}
	}
	ring, err := memberlist.NewKeyring(keys, keys[0])
	if err != nil {
		return nil, fmt.Errorf("keyring file %s: %w", path, err)
	}
	return &Keyring{ring: ring, path: path, cut: cut}, nil
}

// Damaged reports whether the keyring file was cut off, so that keys may be missing.
func (k *Keyring) Damaged() bool { return k.cut }

// InMemory reports whether changes of the keys are lost at a restart, and the only key that the agent has then.
func (k *Keyring) InMemory() (start []byte, ok bool) { return k.key, k.path == "" }

// Keys returns all keys, the primary first.
func (k *Keyring) Keys() [][]byte { return k.ring.GetKeys() }

// Primary returns the key that encrypts.
func (k *Keyring) Primary() []byte { return k.ring.GetPrimaryKey() }

// Install adds a key; one that is there already is no error.
func (k *Keyring) Install(key []byte) error {
	return k.change((*memberlist.Keyring).AddKey, key)
}

// Use makes an installed key the one that encrypts.
func (k *Keyring) Use(key []byte) error {
	return k.change((*memberlist.Keyring).UseKey, key)
}

// Remove drops a key; one that is not there is no error. The primary cannot be removed.
func (k *Keyring) Remove(key []byte) error {
	return k.change((*memberlist.Keyring).RemoveKey, key)
}

// change takes effect only after the file has it. Otherwise a restart would lock the agent out.
func (k *Keyring) change(do func(*memberlist.Keyring, []byte) error, key []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, err := memberlist.NewKeyring(slices.Clone(k.Keys()), k.Primary())
	if err == nil {
		err = do(next, key)
	}
	if err == nil {
		err = k.save(next.GetKeys())
	}
	if err != nil {
		return err
	}
	return do(k.ring, key)
}

// save replaces the file in one step, so that a crash leaves the old keys or the new ones, never half a file.
func (k *Keyring) save(keys [][]byte) error {
	if k.path == "" {
		return nil
	}
	texts := make([]string, len(keys))
	for i, key := range keys {
		texts[i] = base64.StdEncoding.EncodeToString(key)
	}
	data, err := json.MarshalIndent(texts, "", "  ")
	if err != nil {
		return fmt.Errorf("encode keyring: %w", err)
	}
	return safefile.Write(k.path, data, safefile.Options{})
}

// Replaced reports whether the file has another key that encrypts than the keyring, which reads it only once.
func (k *Keyring) Replaced() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.path == "" {
		return false
	}
	saved, err := LoadKeyring(k.path)
	return err == nil && !bytes.Equal(saved.Primary(), k.Primary())
}

// CheckFile returns an error if a restart would not give the agent the key that encrypts now.
func (k *Keyring) CheckFile() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.path == "" {
		return nil
	}
	saved, err := LoadKeyring(k.path)
	if err == nil && !bytes.Equal(saved.Primary(), k.Primary()) {
		return fmt.Errorf("the first key in %s is not the one that this agent uses", k.path)
	}
	return err
}
