package atomicfile

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/x/safefile"
)

// ErrNotSaved is wrapped by the errors of Keeper.Save.
var ErrNotSaved = errors.New("the change is in effect, but a restart of the agent would lose it")

const retryInterval = time.Second

// Keeper keeps a file equal to state in memory. After a failure, it repeats the write until that
// succeeds. Set its fields before the first call. Safe for concurrent use.
type Keeper struct {
	Path string // "" saves nothing
	// Unusable is why there is no Path although one is configured. Save then reports it.
	Unusable error
	// NoSync does not wait for the disk. The file survives a crash of the process, but a power
	// failure can damage it.
	NoSync bool
	Log    hclog.Logger

	mu      sync.Mutex
	saved   [sha256.Size]byte // hash of the file
	pending []byte
	retry   *time.Timer // nil unless the last write failed
	closed  bool
}

// Assume declares the present content of the file, so that saving the same needs no disk space.
func (k *Keeper) Assume(data []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.saved = sha256.Sum256(data)
}

// Save writes the file unless it has this content. Empty data deletes it.
func (k *Keeper) Save(data []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.Unusable != nil && len(data) > 0:
		return fmt.Errorf("%w: %w", ErrNotSaved, k.Unusable)
	case k.Path == "":
		return nil
	case k.closed:
		return fmt.Errorf("%w: the agent is stopping", ErrNotSaved)
	}

	k.pending = data
	if err := k.flush(); err != nil {
		return fmt.Errorf("%w: %w; the agent keeps trying to save it", ErrNotSaved, err)
	}
	return nil
}

// flush writes pending, or deletes the file if that is empty. After a failure it schedules another
// attempt. The caller holds mu.
func (k *Keeper) flush() (err error) {
	hash := sha256.Sum256(k.pending)
	switch {
	case hash == k.saved: // the file has this content
	case len(k.pending) > 0:
		err = safefile.Write(k.Path, k.pending, safefile.Options{NoSync: k.NoSync})
	default:
		err = os.Remove(k.Path)
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		} else if err == nil && !k.NoSync {
			err = safefile.SyncDir(k.Path)
		}
	}

	// Log only the first failure, and the success that follows it.
	switch {
	case err != nil && k.retry == nil:
		k.Log.Error("cannot save a file; trying again every second", "err", err)
		k.retry = time.AfterFunc(retryInterval, k.again)
	case err != nil:
		k.retry.Reset(retryInterval)
	case k.retry != nil:
		k.Log.Info("the file is saved again", "file", k.Path)
		k.stopRetry()
	}

	if err == nil {
		k.saved = hash
		k.pending = nil
		return nil
	}

	// A failed attempt can still have changed the file, if only the sync of the folder has failed.
	// k.saved is then wrong, and must not make a later flush skip its write.
	content, _ := os.ReadFile(k.Path)
	if sha256.Sum256(content) != k.saved {
		clear(k.saved[:])
	}
	return err
}

func (k *Keeper) again() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.retry != nil {
		_ = k.flush() // Save has reported the failure
	}
}

func (k *Keeper) stopRetry() {
	k.retry.Stop()
	k.retry = nil
}

// Close repeats a failed write for the last time. The file does not change afterwards.
func (k *Keeper) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	if k.retry == nil {
		return
	}
	if err := k.flush(); err != nil {
		k.Log.Error("changes that could not be saved are lost", "err", err)
		k.stopRetry()
	}
}

// DamagedSuffix ends the name of a file after SetAside.
const DamagedSuffix = ".damaged"

// SetAside renames a file that cannot be read, so that the next Save does not destroy it.
func (k *Keeper) SetAside(damage error, remedy string) {
	aside := k.Path + DamagedSuffix
	k.Log.Error("cannot read a file; "+remedy, "file", k.Path, "renamed to", aside,
		"err", errors.Join(damage, safefile.Rename(k.Path, aside)))
}

// Damaged returns the former names of the files in a folder that were set aside.
func Damaged(dir string) (names []string) {
	files, _ := os.ReadDir(dir) // Save reports a folder that cannot be used
	for _, file := range files {
		if name, ok := strings.CutSuffix(file.Name(), DamagedSuffix); ok {
			names = append(names, name)
		}
	}
	return names
}
