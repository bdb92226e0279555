// Package nodedir finds and locks the folder of an agent in data_dir.
//
// The folder has the name of the node. A new host name does not make a new host, so an agent that is
// named after its host renames the folder of its last run. One rename moves all data, and earlier
// releases find it after a rollback.
package nodedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/safefile"
)

// ErrUnusable means that the folder cannot be created or locked, has no data, and is not in use.
var ErrUnusable = errors.New("unusable folder")

// Config describes the agent.
type Config struct {
	Path           string // of its folder
	Node           string
	NamedAfterHost bool   // node_name is not set
	Owner          string // for the lock
	Log            hclog.Logger
}

// Dir is the locked folder of an agent.
type Dir struct {
	cfg    Config
	lock   *filelock.Lock
	record record
	unused []folder
}

// Open takes over, creates or reopens the folder, and locks it.
func Open(cfg Config) (*Dir, error) {
	d := &Dir{cfg: cfg}
	if _, err := os.Lstat(cfg.Path); cfg.NamedAfterHost && errors.Is(err, fs.ErrNotExist) {
		if err := d.takeOver(); err != nil {
			return nil, err
		}
	}
	_, missing := os.Lstat(cfg.Path)
	err := os.MkdirAll(cfg.Path, 0o700)
	if err == nil && missing != nil { // data_dir may be new, too
		err = errors.Join(safefile.SyncDir(cfg.Path), safefile.SyncDir(filepath.Dir(cfg.Path)))
	}
	if err == nil {
		err = patiently(func() (err error) {
			d.lock, err = filelock.Acquire(filepath.Join(cfg.Path, lockedFile), cfg.Owner)
			return err
		})
	}
	switch {
	case isHeld(err):
		return nil, fmt.Errorf("%w; stop that agent, or set another node name or data_dir for this one", err)
	case err != nil && brokenLink(cfg.Path) != "":
		return nil, fmt.Errorf("the target of the link %s does not exist; mount or create it", brokenLink(cfg.Path))
	case err != nil && missing == nil && (folder{path: cfg.Path}).mayHaveData():
		// Without its data, the agent would end a maintenance, and withdraw its registered services.
		return nil, fmt.Errorf(`cannot use the saved data in %s: %w; correct its owner or its disk, or start without it with data_dir = ""`, cfg.Path, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	safefile.RemoveLeftovers(cfg.Path)
	// A killed agent may not have synced the name of a file. Saves report a disk that fails.
	_ = safefile.SyncDir(filepath.Join(cfg.Path, lockedFile))
	if err := d.claim(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	for _, f := range otherFolders(cfg.Path) {
		if !f.data {
			continue
		}
		if release, err := f.lock(); err == nil {
			_ = f.recordName() // for the remedy of doctor
			release()
			d.unused = append(d.unused, f)
			cfg.Log.Warn("no agent uses the data of another node name; see 'gossip doctor'", "folder", f.path)
		}
	}
	return d, nil
}

// takeOver renames the only folder that can be of this host under another name.
func (d *Dir) takeOver() error {
	var found []folder
	var unlock []func()
	release := func() {
		for _, f := range unlock {
			f()
		}
		unlock = nil
	}
	defer release()
	for _, f := range otherFolders(d.cfg.Path) {
		r, err := readRecord(f.path)
		if err != nil {
			return err
		}
		if r.Configured {
			continue
		}
		var release func()
		switch err := patiently(func() (err error) { release, err = f.lock(); return err }); {
		case err == nil:
			found = append(found, f)
			unlock = append(unlock, release)
		case !isHeld(err):
			return fmt.Errorf("cannot find out whether %s has the data of this host: %w; %s", f.path, err, d.remedy())
		}
	}
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(f folder) bool { return !f.data })
	}
	switch len(found) {
	case 0:
		return nil
	case 1:
		return d.rename(found[0], release)
	}
	paths := make([]string, len(found))
	for i, f := range found {
		paths[i] = f.path
		_ = f.recordName() // for the remedy
	}
	return fmt.Errorf("the host name %q has no folder, and several may have the data of this host: %s; %s",
		d.cfg.Node, strings.Join(paths, ", "), d.remedy())
}

func (d *Dir) remedy() string {
	return fmt.Sprintf("to use a folder, rename it to %s; to start without data, set node_name", d.cfg.Path)
}

// rename moves a locked folder.
func (d *Dir) rename(f folder, unlock func()) error {
	err := f.recordName()
	if err == nil && safefile.Rename(f.path, d.cfg.Path) != nil {
		unlock() // Windows does not rename a folder with open files
		err = safefile.Rename(f.path, d.cfg.Path)
	}
	if err != nil {
		return fmt.Errorf("cannot take over the data of the former host name %q: %w; %s", f.node, err, d.remedy())
	}
	d.cfg.Log.Warn("the host name has changed; using the data of the former name", "former", f.node, "folder", d.cfg.Path)
	return nil
}

// claim records this agent as the owner. A folder that the operator has renamed has a former name, too.
func (d *Dir) claim() error {
	last, err := readRecord(d.cfg.Path)
	if err != nil {
		return err
	}
	d.record = last.next(d.cfg.Node, !d.cfg.NamedAfterHost)
	if d.record.Node != last.Node || d.record.Configured != last.Configured {
		d.save()
	}
	return nil
}

// save only warns: the disk may be full, and the next start tries again.
func (d *Dir) save() {
	if err := d.record.write(d.cfg.Path); err != nil {
		d.cfg.Log.Warn("cannot save the node name", "err", err)
	}
}

// FormerNames returns the earlier node names of this folder that members may still list.
func (d *Dir) FormerNames() []string { return slices.Clone(d.record.Former) }

// ForgetFormerNames records that the members need no further notice of them. It must not run
// concurrently with FormerNames.
func (d *Dir) ForgetFormerNames() {
	d.record.Former = nil
	d.save()
}

// Unused returns the other folders with data that no agent has used since Open.
func (d *Dir) Unused() (paths []string) {
	for _, f := range d.unused {
		if now, ok := inspect(f.path); ok && now.locked.Equal(f.locked) {
			paths = append(paths, f.path)
		}
	}
	return paths
}

// Close releases the lock.
func (d *Dir) Close() error { return d.lock.Release() }
