package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

const (
	// pollInterval is the time between two looks at a file. Watching it would save little, and would not
	// work on network file systems.
	pollInterval = time.Second
	// fresh is the minimum age of a file at which its time shows every change.
	fresh = 2 * time.Second
)

// File is a saved list of members that is read again when it changes. It is not safe for concurrent
// use.
type File struct {
	path        string
	info        os.FileInfo // at the last reading; nil if it could not be read
	read        time.Time
	loggedError string // the last error that was logged
}

// Open returns a file. It does not read it yet.
func Open(path string) *File { return &File{path: path} }

// changed reports whether the file may have changed since it was read.
func (f *File) changed() bool {
	info, err := os.Stat(f.path)
	if err != nil || f.info == nil {
		return true
	}
	if !os.SameFile(info, f.info) || info.Size() != f.info.Size() || !info.ModTime().Equal(f.info.ModTime()) {
		return true
	}
	return f.read.Sub(info.ModTime()) < fresh
}

// Read reads the file.
func (f *File) Read() ([]api.Member, error) {
	f.read = time.Now()
	f.info, _ = os.Stat(f.path) // first, so that a later change is noticed; reading reports the error
	list, err := client.ReadMembers(f.path)
	if err != nil {
		if errors.As(err, new(*os.PathError)) {
			f.info = nil
		}
		return nil, fmt.Errorf("members file: %w", err)
	}
	return list, nil
}

// Load publishes the members of a file. After an error, the previous ones remain.
func (m *Mirror) Load(f *File) error {
	list, err := f.Read()
	if err != nil {
		return err
	}
	m.Show(list)
	return nil
}

// Show publishes a list, in any order, as reliable. The mirror owns the list from then on.
func (m *Mirror) Show(list []api.Member) {
	sortMembers(list)
	m.now = time.Now()
	m.source = client.View{Members: list, Connected: true, Confidence: &api.Confidence{Synced: true, VisibleShare: 1}}
	m.publish(m.converter.convert(list))
	m.ready.Store(true)
}

// FollowFile publishes the members of a file whenever it changes, until ctx ends. An invalid file
// is logged once, and the last valid content remains.
func (m *Mirror) FollowFile(ctx context.Context, f *File) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if f.changed() {
			m.reload(f)
		}
	}
}

// reload loads the file again. It logs a new error, the end of an error, and changed members.
func (m *Mirror) reload(f *File) {
	rev := m.store.Load().Rev
	err := m.Load(f)
	switch {
	case err != nil && err.Error() != f.loggedError:
		f.loggedError = err.Error()
		m.log.Warn("the members file is unusable; keeping its last valid content", "error", err)
	case err == nil && (f.loggedError != "" || m.store.Load().Rev != rev):
		f.loggedError = ""
		m.log.Info("read the members file", "members", len(m.source.Members))
	}
}
