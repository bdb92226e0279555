package nodedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/safefile"
)

// Marks in data_dir for the next invited agent. The text of each is the store ID of an invitation.
const (
	FounderFile = "founder"  // it founds the cluster
	MoveFile    = "moved-to" // its entries are those of another cluster
)

// Consume calls act and removes a mark, if there is one for a store.
func Consume(dataDir, mark, store string, act func() error) error {
	path := filepath.Join(dataDir, mark)
	if info, err := os.Stat(path); err == nil && info.IsDir() { // the folder of a node with that name
		return nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && strings.TrimSpace(string(text)) != store {
		return nil
	}
	if err == nil {
		err = act()
	}
	if err == nil {
		err = os.Remove(path)
	}
	if err != nil {
		return err
	}
	return safefile.SyncDir(path)
}

// Used reports whether an agent of any release may have run in data_dir.
func Used(dataDir string) bool {
	entries, err := os.ReadDir(dataDir)
	return err != nil && !errors.Is(err, fs.ErrNotExist) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		f := folder{path: filepath.Join(dataDir, e.Name())}
		return e.Name() != "lost+found" && (f.mayHaveData() || f.has(recordFile) || f.has(lockedFile))
	})
}
