package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file stores the host keys. signed.go refuses releases that they do not verify.

// keysFile is the extension of the file that has one host key in each line.
const keysFile = ".keys"

// ErrDamagedKey means that the host refuses all releases.
var ErrDamagedKey = errors.New("a host key cannot be read")

// Keys are the host keys of a service.
type Keys []bundle.HostKey

// IDs returns the ID of each key. The result is never nil.
func (keys Keys) IDs() []string {
	ids := []string{}
	for _, k := range keys {
		ids = append(ids, k.ID())
	}
	return ids
}

// Keys reads the host keys. If some are damaged, it returns the intact ones with ErrDamagedKey.
func (in Installer) Keys() (keys Keys, err error) {
	data, err := os.ReadFile(in.path(keysFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	for line := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n") {
		if key, parseErr := bundle.ReadHostKey(strings.NewReader(line), in.Service); parseErr == nil {
			keys = append(keys, key)
		} else {
			err = fmt.Errorf("%w; run '%s'",
				ErrDamagedKey, suggest.Command("gossip service init", in.Service, "-key-file HOST-KEY"))
		}
	}
	return keys, err
}

// SetKeys replaces the host keys, which verify signed releases. Without any key, the host accepts
// unsigned tags again, and deletes the saved errors and logs.
func (in Installer) SetKeys(ctx context.Context, keys Keys) error {
	if len(keys) == 0 {
		return in.locked(ctx, func(s *state) error {
			s.signed = signed{}
			return errors.Join(
				os.RemoveAll(in.path(signedFile)),
				os.RemoveAll(in.path(failureFile)),
				os.RemoveAll(in.path(logFile)),
				os.RemoveAll(in.path(keysFile)),
				in.save(*s),
			)
		})
	}

	var text []byte
	for _, k := range keys {
		text = append(text, k.Text()...)
	}
	if err := os.MkdirAll(in.StateDir, 0o700); err != nil {
		return err
	}

	// If the folder has files of a release that the state does not know, the service was removed,
	// and is set up again. No unsigned tag may run with these files.
	if s, err := in.loadSigned(); err == nil && !s.began() && in.HasFiles() {
		if err := writeState(in.path(signedFile), onlySignedReleases()); err != nil {
			return err
		}
	}

	syncErr := safefile.SyncDir(in.StateDir)
	writeErr := safefile.Write(in.path(keysFile), text, safefile.Options{Mode: 0o600})
	return errors.Join(syncErr, writeErr)
}
