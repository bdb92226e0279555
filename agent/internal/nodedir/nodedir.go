// Package nodedir finds and locks the folder of an agent in data_dir.
//
// The folder has the name of the node. A new host name does not make a new host, so an agent that is
// named after its host renames the folder of its last run. One rename moves all data.
package nodedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/x/filelock"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

// ErrUnusable means that the folder cannot be created or locked, has no data, and is not in use.
var ErrUnusable = errors.New("unusable directory")

// Config describes the agent.
type Config struct {
	Path           string // of its folder
	Node           string
	NamedAfterHost bool   // node_name is not set
	Owner          string // for the lock
	Cookies        string // dns_cookies; "" if it is not set
	Boot           string // identifies the present boot of the host
	Log            hclog.Logger
}

// Dir is the locked folder of an agent. Safe for concurrent use.
type Dir struct {
	cfg    Config
	lock   *filelock.Lock
	unused []folder

	mu     sync.Mutex
	record record
}

// Open creates or reopens the folder of the agent, and locks it. If the agent is named after its
// host and has no folder, the host may have been renamed. Open then first takes over the folder
// of the former host name.
func Open(cfg Config) (*Dir, error) {
	d := &Dir{cfg: cfg}
	if _, err := os.Lstat(cfg.Path); cfg.NamedAfterHost && errors.Is(err, fs.ErrNotExist) {
		if err := d.takeOver(); err != nil {
			return nil, err
		}
	}

	_, statErr := os.Lstat(cfg.Path)
	existed := statErr == nil
	err := d.createAndLock(existed)
	switch {
	case isHeld(err):
		return nil, fmt.Errorf("%w; stop that agent, or set another node name or data_dir for this one", err)
	case err != nil && brokenLink(cfg.Path) != "":
		return nil, fmt.Errorf("the target of the link %s does not exist; mount or create it", brokenLink(cfg.Path))
	case err != nil && existed && (folder{path: cfg.Path}).mayHaveData():
		// Without its data, the agent would end a maintenance, and withdraw its registered services.
		return nil, fmt.Errorf(`cannot use the saved data in %s: %w; `+
			`correct its owner or its disk, or start without it with data_dir = ""`, cfg.Path, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnusable, err)
	}

	safefile.RemoveLeftovers(cfg.Path)
	// A killed agent may not have synced the name of a file. Saves report a disk that fails.
	_ = safefile.SyncDir(filepath.Join(cfg.Path, lockedFile))
	if err := d.claim(); err != nil {
		return nil, errors.Join(err, d.Close())
	}

	d.findUnused()
	return d, nil
}

// createAndLock creates the folder if necessary, and takes its lock. A folder that has not existed
// is synced to the disk.
func (d *Dir) createAndLock(existed bool) error {
	path := d.cfg.Path
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	if !existed { // data_dir may be new, too
		if err := errors.Join(safefile.SyncDir(path), safefile.SyncDir(filepath.Dir(path))); err != nil {
			return err
		}
	}

	return retryWhileHeld(func() (err error) {
		d.lock, err = filelock.Acquire(filepath.Join(path, lockedFile), d.cfg.Owner)
		return err
	})
}

// findUnused notes and logs the folders of other node names that have data, but no running agent.
func (d *Dir) findUnused() {
	for _, f := range otherFolders(d.cfg.Path) {
		if !f.hasData {
			continue
		}
		release, err := f.lock()
		if err != nil {
			continue // an agent may use it
		}
		_ = f.recordName() // in case the operator renames it, as 'gossip doctor' suggests
		release()

		d.unused = append(d.unused, f)
		d.cfg.Log.Warn("no agent uses the data of another node name; see '"+
			suggest.Command("gossip doctor")+"'", "folder", f.path)
	}
}

// takeOver looks for the folder that this host had under a former host name, and renames it. It
// does nothing if there is no candidate, and returns an error if several candidates have data.
func (d *Dir) takeOver() error {
	var candidates []folder
	var releases []func()
	releaseAll := func() {
		for _, release := range releases {
			release()
		}
		releases = nil
	}
	defer releaseAll()

	// A candidate was named after a host, and no running agent holds its lock.
	for _, f := range otherFolders(d.cfg.Path) {
		r, err := readRecord(f.path)
		if err != nil {
			return err
		}
		if r.Configured {
			continue
		}

		var release func()
		err = retryWhileHeld(func() (err error) {
			release, err = f.lock()
			return err
		})
		switch {
		case err == nil:
			candidates = append(candidates, f)
			releases = append(releases, release)
		case !isHeld(err):
			return fmt.Errorf("cannot find out whether %s has the data of this host: %w; %s", f.path, err, d.remedy())
		}
	}

	// If there are several candidates, drop the folders without data.
	if len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(f folder) bool { return !f.hasData })
	}
	switch len(candidates) {
	case 0:
		return nil
	case 1:
		return d.rename(candidates[0], releaseAll)
	}

	// The operator must choose.
	paths := make([]string, len(candidates))
	for i, f := range candidates {
		paths[i] = f.path
		_ = f.recordName() // so that its name is still known after the operator has renamed it
	}
	return fmt.Errorf("the host name %q has no directory, and several may have the data of this host: %s; %s",
		d.cfg.Node, strings.Join(paths, ", "), d.remedy())
}

func (d *Dir) remedy() string {
	return fmt.Sprintf("to use a directory, rename it to %s; to start without data, set node_name", d.cfg.Path)
}

// rename moves a locked folder to the path of this agent. unlock releases its lock.
func (d *Dir) rename(f folder, unlock func()) error {
	err := f.recordName()
	if err == nil {
		err = safefile.Rename(f.path, d.cfg.Path)
		if err != nil {
			// Windows does not rename a folder with open files, so try again without the lock.
			unlock()
			err = safefile.Rename(f.path, d.cfg.Path)
		}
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

	hasRun := last.Node != "" || (folder{path: d.cfg.Path}).mayHaveData()
	d.record = last.next(d.cfg.Node, !d.cfg.NamedAfterHost)
	d.record.Cookies = d.cfg.nextCookies(last.Cookies, hasRun)
	if d.record.Node != last.Node || d.record.Configured != last.Configured || d.record.Cookies != last.Cookies {
		d.save()
	}
	return nil
}

// save writes the record. A failure only warns: the disk may be full, and the next start tries
// again.
func (d *Dir) save() {
	if err := d.record.write(d.cfg.Path); err != nil {
		d.cfg.Log.Warn("cannot save "+recordFile, "err", err)
	}
}

// FormerNames returns the earlier node names of this folder that members may still list.
func (d *Dir) FormerNames() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.record.Former)
}

// ForgetFormerNames records that the members need no further notice of them.
func (d *Dir) ForgetFormerNames() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.record.Former = nil
	d.save()
}

// Site returns the name of the site that an earlier run has got from its cluster, or "".
func (d *Dir) Site() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.record.Site
}

// SaveSite sets the result of Site.
func (d *Dir) SaveSite(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if name != d.record.Site {
		d.record.Site = name
		d.save()
	}
}

// Unused returns the other folders with data that no agent has used since Open.
func (d *Dir) Unused() (paths []string) {
	for _, f := range d.unused {
		if now, ok := inspect(f.path); ok && now.lockedAt.Equal(f.lockedAt) {
			paths = append(paths, f.path)
		}
	}
	return paths
}

// Close releases the lock.
func (d *Dir) Close() error { return d.lock.Release() }
