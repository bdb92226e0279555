package nodedir

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/filelock"
)

const (
	storeFile  = "kv.db"
	lockedFile = "snapshot" // its lock stands for the folder
	lockFile   = lockedFile + ".lock"
)

// dataFiles exist once an agent has more to lose than its list of members.
var dataFiles = []string{storeFile, "services.json", "tag-changes.json"}

// folder is a folder in data_dir that belongs to another node name.
type folder struct {
	path, node string
	hasData    bool      // it has one of dataFiles
	lockedAt   time.Time // when an agent last wrote its name into the lock; zero if none has
}

// inspect describes the folder at path. It reports false if that is not the folder of an agent.
func inspect(path string) (folder, bool) {
	node, err := url.PathUnescape(filepath.Base(path))
	f := folder{path: path, node: node}
	f.hasData = slices.ContainsFunc(dataFiles, f.has)
	if err != nil || (!f.hasData && !f.has(recordFile)) {
		return folder{}, false
	}

	if info, err := os.Stat(filepath.Join(path, lockFile)); err == nil && info.Size() > 0 {
		f.lockedAt = info.ModTime()
	}
	return f, true
}

func (f folder) has(file string) bool {
	_, err := os.Stat(filepath.Join(f.path, file))
	return err == nil
}

// mayHaveData reports whether the folder has one of dataFiles, or cannot be read.
func (f folder) mayHaveData() bool {
	return slices.ContainsFunc(dataFiles, func(file string) bool {
		_, err := os.Stat(filepath.Join(f.path, file))
		return err == nil || errors.Is(err, fs.ErrPermission)
	})
}

// brokenLink returns the part of a path that is a link without a target, or "". The data is probably on a
// disk that is not mounted yet.
func brokenLink(path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		_, linkErr := os.Readlink(path)
		_, targetErr := os.Stat(path)
		if linkErr == nil && errors.Is(targetErr, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}

// otherFolders returns the folders of agents beside own.
func otherFolders(own string) (list []folder) {
	self, _ := os.Stat(own)
	entries, _ := os.ReadDir(filepath.Dir(own)) // creating the agent's folder reports an unusable data_dir
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(own), e.Name())
		info, err := os.Stat(path)
		if err != nil || (self != nil && os.SameFile(info, self)) {
			continue
		}
		if f, ok := inspect(path); ok {
			list = append(list, f)
		}
	}
	return list
}

// lock locks the folder, and fails if an agent uses it. It creates no file, because the folder may
// belong to another user.
func (f folder) lock() (release func(), err error) {
	if !f.has(lockFile) {
		return func() {}, nil
	}

	l, err := filelock.Open(filepath.Join(f.path, lockFile))
	if err != nil {
		return nil, err
	}
	return func() { _ = l.Release() }, nil
}

// recordName gives a locked folder of an earlier version a record, so that its node name is still
// known after a rename.
func (f folder) recordName() error {
	r, err := readRecord(f.path)
	if err != nil || r.Node != "" {
		return err
	}
	return record{Node: f.node}.write(f.path)
}

func isHeld(err error) bool {
	_, held := errors.AsType[*filelock.HeldError](err)
	return held || errors.Is(err, filelock.ErrHeld)
}

// Another starting agent holds a lock for a moment, to see whether the folder is in use.
const (
	lockTries = 10
	lockPause = 50 * time.Millisecond
)

// retryWhileHeld calls lock up to lockTries times, as long as another process has the lock.
func retryWhileHeld(lock func() error) error {
	err := lock()
	for try := 1; try < lockTries && isHeld(err); try++ {
		time.Sleep(lockPause)
		err = lock()
	}
	return err
}
