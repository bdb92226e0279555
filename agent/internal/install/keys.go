package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/safefile"
)

// keysFile is the extension of the file that has one host key in each line.
const keysFile = ".keys"

// ErrDamagedKey means that the host refuses all releases.
var ErrDamagedKey = errors.New("a host key cannot be read")

// Keys are the host keys of a service.
type Keys []bundle.HostKey

// IDs never returns nil.
func (keys Keys) IDs() []string {
	ids := []string{}
	for _, k := range keys {
		ids = append(ids, k.ID())
	}
	return ids
}

// Keys returns the intact keys also with ErrDamagedKey.
func (in Installer) Keys() (keys Keys, err error) {
	data, err := os.ReadFile(in.path(keysFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for line := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n") {
		if key, damage := bundle.ReadHostKey(strings.NewReader(line), in.Service); damage == nil {
			keys = append(keys, key)
		} else {
			err = fmt.Errorf("%w; run 'sudo gossip service init %s -key-file HOST-KEY'", ErrDamagedKey, in.Service)
		}
	}
	return keys, err
}

// SetKeys replaces the keys. Without any, the host accepts each tag again.
func (in Installer) SetKeys(ctx context.Context, keys Keys) error {
	if len(keys) == 0 {
		return in.locked(ctx, func(s *state) error {
			s.signed = signed{}
			return errors.Join(os.RemoveAll(in.path(signedFile)), os.RemoveAll(in.path(failureFile)), os.RemoveAll(in.path(logFile)), os.RemoveAll(in.path(keysFile)), in.save(*s))
		})
	}
	var text []byte
	for _, k := range keys {
		text = append(text, k.Text()...)
	}
	if err := os.MkdirAll(in.StateDir, 0o700); err != nil {
		return err
	}
	if s, err := in.loadSigned(); err == nil && !s.began() && in.HasFiles() { // the service was removed, and is set up again
		if err := writeState(in.path(signedFile), noTags()); err != nil {
			return err
		}
	}
	return errors.Join(safefile.SyncDir(in.StateDir), safefile.Write(in.path(keysFile), text, safefile.Options{Mode: 0o600}))
}
