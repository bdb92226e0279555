// Package atomicfile adds to package safefile what the files of a load balancer need: a configured
// owner, backups, and files that are mounted into a container.
package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/gossip/gossip/agent/x/safefile"
)

// Options say how to replace a file. The zero value keeps the mode and owner of the old file.
type Options struct {
	Mode        fs.FileMode // 0 keeps that of the old file, or 0644
	User, Group string      // names or numbers; empty keeps those of the old file if the process may set them
	Backups     int         // number of old versions to keep as DEST.1 (the newest) to DEST.N
	// InPlace overwrites the old file instead of replacing it, for a file that is mounted into a
	// container. A reader, or a crash, may then see a part.
	InPlace bool
}

// Staged is new content in a temporary file.
type Staged struct {
	file *safefile.Staged
	data []byte
	opts Options
}

// Stage writes the new content of dest into a temporary file. Call Commit or Discard afterwards. It
// removes temporary files of crashed processes, so only one process may stage a file at a time.
func Stage(dest string, data []byte, opts Options) (*Staged, error) {
	safefile.RemoveLeftovers(dest)
	file, err := safefile.Stage(dest, data, safefile.Options{NewMode: 0o644, Mode: opts.Mode, Chown: opts.chown})
	if err != nil {
		return nil, err
	}
	return &Staged{file, data, opts}, nil
}

// Obstacle returns why dest cannot be replaced, without changing anything: the directory, the user
// or the group does not exist.
func Obstacle(dest string, opts Options) error {
	if _, _, err := opts.owner(0, 0); err != nil {
		return fmt.Errorf("cannot set the owner of %s: %w", dest, err)
	}

	info, err := os.Stat(filepath.Dir(dest))
	notDirectory := err == nil && !info.IsDir()
	if errors.Is(err, fs.ErrNotExist) || notDirectory {
		return fmt.Errorf("the directory %s of %s does not exist", filepath.Dir(dest), filepath.Base(dest))
	}
	return nil
}

// Path is the path of the temporary file until Commit.
func (s *Staged) Path() string { return s.file.Path() }

// Commit replaces the file and makes the change durable. After an error, the old file is still
// there, unless only the last step failed.
func (s *Staged) Commit() error {
	if err := s.Rename(); err != nil {
		return err
	}
	return safefile.SyncDir(s.file.Target())
}

// Rename replaces the file. After a crash of the machine, the old content may be back.
func (s *Staged) Rename() error {
	if err := s.backup(); err != nil {
		s.Discard()
		return fmt.Errorf("cannot keep a backup: %w", err)
	}

	// A file that does not exist yet cannot be overwritten, so it is created by the rename below.
	if s.opts.InPlace {
		if err := s.overwrite(); !errors.Is(err, fs.ErrNotExist) {
			s.Discard()
			return err
		}
	}

	err := s.file.Rename()
	if errors.Is(err, syscall.EBUSY) {
		err = fmt.Errorf("%w: it is a mount point; mount its directory instead, or set allow_inplace = true", err)
	}
	return err
}

// overwrite writes the content into the old file.
func (s *Staged) overwrite() error {
	f, err := os.OpenFile(s.file.Target(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(s.fill(f), f.Close())
}

// fill gives the open file f the configured owner and mode, and the new content.
func (s *Staged) fill(f *os.File) error {
	if err := s.opts.chown(f); err != nil {
		return fmt.Errorf("cannot set the owner of the file: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if mode := s.opts.Mode; mode != 0 && mode != info.Mode().Perm() { // only the owner may set it
		if err := f.Chmod(mode); err != nil && runtime.GOOS != "windows" {
			return err
		}
	}

	if _, err := f.Write(s.data); err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(len(s.data))), f.Sync())
}

// backup keeps the current file as the first backup.
func (s *Staged) backup() error {
	if s.opts.Backups == 0 {
		return nil
	}
	if _, err := os.Stat(s.file.Target()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if s.opts.InPlace {
		// A hard link would get the new content, too. The copy can have the space of the staged
		// file, because overwrite takes the new content from memory.
		s.Discard()
		return s.copyToBackup()
	}

	if err := s.rotateBackups(); err != nil {
		return err
	}
	if err := os.Link(s.file.Target(), s.backupPath(1)); err == nil {
		return nil
	}
	return s.copyToBackup() // the file system has no hard links
}

func (s *Staged) backupPath(number int) string {
	return fmt.Sprintf("%s.%d", s.file.Target(), number)
}

// rotateBackups frees the name of the first backup, if that exists. Each backup gets the next
// number, and the oldest is dropped.
func (s *Staged) rotateBackups() error {
	if _, err := os.Lstat(s.backupPath(1)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if s.opts.Backups == 1 {
		return os.Remove(s.backupPath(1))
	}

	for i := s.opts.Backups; i > 1; i-- {
		err := safefile.Rename(s.backupPath(i-1), s.backupPath(i))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// copyToBackup copies the current file, with its owner and mode, to the first backup. It rotates the
// backups only when the copy is complete, so a full disk damages none of them.
func (s *Staged) copyToBackup() error {
	data, err := os.ReadFile(s.file.Target())
	if err != nil {
		return err
	}
	copied, err := safefile.Stage(s.file.Target(), data, safefile.Options{})
	if err != nil {
		return err
	}
	defer copied.Discard()

	if err := s.rotateBackups(); err != nil {
		return err
	}
	return safefile.Rename(copied.Path(), s.backupPath(1))
}

// Discard removes the temporary file unless it was committed.
func (s *Staged) Discard() { s.file.Discard() }

// Write replaces a file.
func Write(dest string, data []byte, opts Options) error {
	s, err := Stage(dest, data, opts)
	if err != nil {
		return err
	}
	return s.Commit()
}
