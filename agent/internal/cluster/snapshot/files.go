package snapshot

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/gossip/gossip/agent/x/safefile"
)

// fileMode is the mode of a new snapshot, as in Serf.
const fileMode fs.FileMode = 0o644

// FS is the part of the file system that a Writer uses. Tests replace it to simulate faults.
type FS interface {
	// Open opens a file for reading. The error wraps fs.ErrNotExist if there is none.
	Open(path string) (io.ReadCloser, error)
	// Append truncates a file to size bytes and opens it for appending. It creates a missing file.
	Append(path string, size int64) (File, error)
	// Create opens an empty file for writing. It truncates an existing file.
	Create(path string) (File, error)
	// Rename renames a file and replaces an existing one.
	Rename(from, to string) error
}

// File is a file open for writing.
type File interface {
	io.WriteCloser
	Sync() error
}

type osFS struct{}

func (osFS) Open(path string) (io.ReadCloser, error) { return os.Open(path) }

func (osFS) Append(path string, size int64) (File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, fileMode)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err == nil && info.Size() > size {
		// By path, because Windows lets a handle for appending only append.
		err = os.Truncate(path, size)
	}
	if err == nil && size == 0 { // the file may be new
		err = safefile.SyncDir(path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (osFS) Create(path string) (File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, fileMode)
}

func (osFS) Rename(from, to string) error { return safefile.Rename(from, to) }
