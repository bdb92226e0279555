package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/x/safefile"
)

// Keyring is the set of gossip keys, the first of which encrypts; all of them decrypt. Changes are written
// to the file, if there is one, before they are reported as done. Safe for concurrent use.
type Keyring struct {
	mu      sync.Mutex // serialises changes together with the write of the file
	ring    *memberlist.Keyring
	path    string           // "" keeps the keys in memory only
	damaged bool             // the file was damaged, and some keys may be missing
	key     []byte           // the key that was given to NewKeyring
	cipher  mlprivate.Cipher // has the keys of ring
}

// NewKeyring returns a keyring with one key of 16, 24 or 32 bytes, kept in memory only.
func NewKeyring(key []byte) (*Keyring, error) { return (&Keyring{key: key}).start(key) }

// NewKeyringFile is NewKeyring for a file that does not have the key yet; see Save.
func NewKeyringFile(path string, key []byte) (*Keyring, error) {
	return (&Keyring{path: path}).start(key)
}

// LoadKeyring reads a keyring file; see keyfile.Salvage.
func LoadKeyring(path string) (*Keyring, error) {
	keys, cut, err := keyfile.Salvage(path)
	if err != nil {
		return nil, err
	}
	k, err := (&Keyring{path: path, damaged: cut}).start(keys...)
	if err != nil {
		return nil, fmt.Errorf("keyring file %s: %w", path, err)
	}
	return k, nil
}

// start sets the keys, the primary first.
func (k *Keyring) start(keys ...[]byte) (_ *Keyring, err error) {
	if k.ring, err = memberlist.NewKeyring(keys, keys[0]); err != nil {
		return nil, err
	}
	return k, k.cipher.SetKeys(k.Keys())
}

// Damaged reports whether the keyring file was cut off, so that keys may be missing.
func (k *Keyring) Damaged() bool { return k.damaged }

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
	return k.change(func(ring *memberlist.Keyring, key []byte) error {
		if k.path != "" && slices.ContainsFunc(k.Keys(), func(own []byte) bool { return bytes.Equal(own, key) }) {
			if err := keyfile.Remember(k.path, key); err != nil {
				return err
			}
		}
		return ring.RemoveKey(key)
	}, key)
}

// change applies do to a copy of the keyring, saves that copy, and only then applies do to the
// keyring in use. If the file lacked a change, a restart would lock the agent out.
func (k *Keyring) change(do func(*memberlist.Keyring, []byte) error, key []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()

	next, err := memberlist.NewKeyring(slices.Clone(k.Keys()), k.Primary())
	if err != nil {
		return err
	}
	if err := do(next, key); err != nil {
		return err
	}
	if err := k.save(next.GetKeys()); err != nil {
		return err
	}

	err = do(k.ring, key)
	return errors.Join(err, k.cipher.SetKeys(k.Keys()))
}

// Save writes the keys to the file.
func (k *Keyring) Save() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.save(k.Keys())
}

// save replaces the file in one step, so that a crash leaves the old keys or the new ones, never half a file.
func (k *Keyring) save(keys [][]byte) error {
	if k.path == "" {
		return nil
	}
	return safefile.Write(k.path, keyfile.Encode(keys...), safefile.Options{})
}

var errKeyringReplaced = errors.New("is not the one that this agent uses")

// Replaced reports whether the file has another primary key than the keyring, which reads the file
// only once.
func (k *Keyring) Replaced() bool { return errors.Is(k.CheckFile(), errKeyringReplaced) }

// CheckFile returns an error if a restart would not give the agent the key that encrypts now.
func (k *Keyring) CheckFile() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.path == "" {
		return nil
	}
	saved, err := keyfile.Read(k.path)
	if err == nil && !bytes.Equal(saved[0], k.Primary()) {
		return fmt.Errorf("the first key in %s %w", k.path, errKeyringReplaced)
	}
	return err
}
