package nodedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/safefile"
)

// Marks in data_dir for the next invited agent. The text of each is the store ID of an invitation.
const (
	FounderFile = "founder"  // it founds the cluster
	MoveFile    = "moved-to" // its entries are those of another cluster
)

// Consume carries out a one-time instruction for an invited agent. The instruction is a file in
// dataDir named mark, such as FounderFile. If that file contains the store ID given in store,
// Consume calls act, and removes the file unless act has failed. Otherwise it does nothing.
func Consume(dataDir, mark, store string, act func() error) error {
	path := filepath.Join(dataDir, mark)
	if info, err := os.Stat(path); err == nil && info.IsDir() { // the folder of a node with that name
		return nil
	}

	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(text)) != store {
		return nil // the mark is for another invitation
	}

	if err := act(); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return safefile.SyncDir(path)
}

// Used reports whether an agent of any version may have run in data_dir.
func Used(dataDir string) bool {
	entries, err := os.ReadDir(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return true
	}

	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		f := folder{path: filepath.Join(dataDir, e.Name())}
		return e.Name() != "lost+found" && (f.mayHaveData() || f.has(recordFile) || f.has(lockedFile))
	})
}
