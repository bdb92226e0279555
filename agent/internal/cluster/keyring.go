package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// invitedKey is the key of an invitation, if the agent has a keyring file.
type invitedKey struct {
	key     []byte
	unsaved bool // the file is missing, or has a key that no agent has used
}

// openKeyring sets c.keyring from the settings, the invitation (which may be nil), or the keyring
// file. Without encryption, c.keyring stays nil. It writes nothing.
func (c *Cluster) openKeyring(inv *invitation.Invitation) (err error) {
	path := c.cfg.KeyringFile
	if c.cfg.AcceptsPlaintext() {
		c.log.Warn("hosts without the key can still join; "+
			"when all members have this mode, continue with the next one (docs/reference/agent/encryption.md)",
			"encrypt_mode", c.cfg.EncryptMode)
	}

	// Without a keyring file, the only key is that of the settings.
	if path == "" {
		key, err := c.cfg.SecretKey()
		if key != nil {
			c.keyring, err = gossip.NewKeyring(key)
		}
		return err
	}

	// The key of an invitation is used if the file is missing, or no agent has used the file's key.
	// Check reports both cases as unsaved. Otherwise the keys come from the file.
	if inv != nil {
		c.invited.key = inv.Key
		c.invited.unsaved, err = keyfile.Check(path, c.cfg.DataDir, inv.Key)
	}
	switch {
	case errors.Is(err, keyfile.ErrOtherCluster):
		return fmt.Errorf("%w; to give this host the key of the invitation anyway, delete that file and %s",
			err, keyfile.HistoryPath(path))
	case err != nil:
		return err
	case c.invited.unsaved:
		c.keyring, err = gossip.NewKeyringFile(path, inv.Key)
		return err
	}

	if c.keyring, err = gossip.LoadKeyring(path); err != nil {
		return err
	}
	c.log.Info(fmt.Sprintf("Restored keyring with %d keys from %s", len(c.keyring.Keys()), path))
	if c.keyring.Damaged() {
		c.log.Warn("the keyring file is damaged and keys may be missing; install them again with '"+
			suggest.Command("gossip keys -install")+"'",
			"file", path)
	}
	return nil
}

// SaveInvitedKey writes the key of the invitation to the keyring file if openKeyring has chosen
// that key, and adds it to the history of the file.
func (c *Cluster) SaveInvitedKey() error {
	path := c.cfg.KeyringFile
	if c.invited.unsaved {
		dirErr := os.MkdirAll(filepath.Dir(path), 0o700)
		saveErr := c.keyring.Save()
		if err := cmp.Or(dirErr, saveErr); err != nil {
			return fmt.Errorf("cannot save the key of the invitation; "+
				"set data_dir or keyring_file to a place that the agent can write to: %w", err)
		}
	}
	if c.invited.key != nil {
		// In a folder that is read-only, the keys cannot be rotated either.
		_ = keyfile.Remember(path, c.invited.key)
	}
	return nil
}
