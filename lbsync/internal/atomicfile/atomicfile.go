// Package atomicfile adds to package safefile what the files of a load balancer need: a configured
// owner, backups, and files that are mounted into a container.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/gossip/gossip/agent/safefile"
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

// backup renames each backup to the next number, and keeps the current file as the first.
func (s *Staged) backup() error {
	if s.opts.Backups == 0 {
		return nil
	}
	if _, err := os.Stat(s.file.Target()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	name := func(i int) string { return fmt.Sprintf("%s.%d", s.file.Target(), i) }
	for i := s.opts.Backups; i > 1; i-- {
		if err := safefile.Rename(name(i-1), name(i)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := os.Remove(name(1)); err != nil && !errors.Is(err, fs.ErrNotExist) { // exists if Backups is 1
		return err
	}

	if s.opts.InPlace {
		return copyFile(s.file.Target(), name(1)) // a hard link would get the new content, too
	}
	if err := os.Link(s.file.Target(), name(1)); err == nil {
		return nil
	}
	return copyFile(s.file.Target(), name(1)) // if hard links are not possible, for example for a mount point
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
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
