package setup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/textfile"
)

// change is the old and the new content of a file. A content is nil if the file does not exist.
type change struct {
	path      string
	old, next []byte
	mode      fs.FileMode // of a new file; 0 means 0644
	link      bool        // the content is the target of a symbolic link, which is created or deleted
	hideCopy  bool        // hide the backup, because a program reads all visible files of the directory
}

// readForEdit reads a file, which may be missing, into a change whose old and new contents are
// equal.
func readForEdit(files fs.FS, path string) (change, error) {
	data, err := fs.ReadFile(files, inFS(path))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return change{path: path}, nil
	case err != nil:
		return change{}, fmt.Errorf("cannot read %s: %w", path, errors.Unwrap(err))
	case len(data) > textfile.MaxSize: // the daemon would not read it
		return change{}, fmt.Errorf("%s is larger than %d MiB; move a part of it into another file", path, textfile.MaxSize>>20)
	case bytes.IndexByte(data, 0) >= 0:
		return change{}, fmt.Errorf("%s is not in UTF-8; save it in that encoding", path)
	}
	data = append([]byte{}, data...) // not nil, even if the file is empty
	return change{path: path, old: data, next: data}, nil
}

// inFS returns the name of an absolute path in a file system for the root directory.
func inFS(path string) string { return strings.TrimPrefix(filepath.Clean(path), "/") }

func (c change) differs() bool { return !bytes.Equal(c.old, c.next) }

// insert adds lines at an offset, with the line ends that the file has.
func (c *change) insert(at int, lines string) {
	if at > 0 && c.next[at-1] != '\n' {
		lines = "\n" + lines
	}
	if bytes.Contains(c.next, []byte("\r\n")) {
		lines = strings.ReplaceAll(lines, "\n", "\r\n")
	}
	c.next = slices.Concat(c.next[:at], []byte(lines), c.next[at:])
}

// add appends a paragraph.
func (c *change) add(lines string) {
	if len(c.next) > 0 {
		lines = "\n" + lines
	}
	c.insert(len(c.next), lines)
}

func (c change) diff() []byte {
	switch {
	case c.next == nil:
		return fmt.Appendf(nil, "Delete %s\n", c.path)
	case c.link:
		return fmt.Appendf(nil, "Link %s to %s\n", c.path, c.next)
	}
	_, text, _ := bytes.Cut(diff.Diff(c.path, c.old, c.path, c.next), []byte("\n"))
	return text
}

// write makes changes in their order.
func (r *run) write(changes ...change) error {
	for _, c := range changes {
		write := r.writeFile
		if c.link {
			write = r.writeLink
		}
		if err := write(c); err != nil {
			return err
		}
	}
	return nil
}

// writeLink creates or deletes a symbolic link, and registers how to undo that.
func (r *run) writeLink(c change) error {
	set := func(target []byte) error {
		if target == nil {
			return remove(c.path)
		}
		return os.Symlink(string(target), c.path)
	}

	if err := r.mkdir(filepath.Dir(c.path)); err != nil {
		return err
	}
	if err := set(c.next); err != nil {
		return err
	}
	r.onFailure(func() error {
		if err := set(c.old); err != nil {
			return fmt.Errorf("%w %s: %w", errRestore, c.path, err)
		}
		return nil
	})
	return nil
}

// writeFile creates, replaces or deletes a file, and registers how to undo that. It first saves a
// backup of an existing file. It fails if the file has changed since the plan was made.
func (r *run) writeFile(c change) error {
	if !c.differs() {
		return nil
	}
	if now, err := readForEdit(r.files, c.path); err != nil || !bytes.Equal(now.old, c.old) {
		return errors.Join(fmt.Errorf("another program has just changed %s; run the command again", c.path), err)
	}

	if c.old == nil {
		return r.createFile(c)
	}
	return r.changeExistingFile(c)
}

// createFile writes a new file, and registers its removal for the case of a failure.
func (r *run) createFile(c change) error {
	if err := r.mkdir(filepath.Dir(c.path)); err != nil {
		return err
	}
	r.onFailure(func() error {
		if err := remove(c.path); err != nil {
			return fmt.Errorf("%w %s: %w", errRestore, filepath.Dir(c.path), err)
		}
		return nil
	})
	return safefile.Write(c.path, c.next, safefile.Options{NewMode: cmp.Or(c.mode, 0o644)})
}

// changeExistingFile saves a backup of a file, registers how to restore the file, and then replaces
// or deletes it.
func (r *run) changeExistingFile(c change) error {
	info, err := os.Stat(c.path)
	if err != nil {
		return err
	}
	saved, err := c.saveBackup(info.Mode().Perm())
	if err != nil {
		return fmt.Errorf("cannot keep a copy of %s: %w", c.path, err)
	}
	r.copies = append(r.copies, saved)

	r.onFailure(func() error {
		// If the write below has failed, the file may still have its old content.
		current, err := readForEdit(r.files, c.path)
		intact := err == nil && bytes.Equal(current.old, c.old)
		if !intact {
			if err := safefile.Write(c.path, c.old, safefile.Options{NewMode: info.Mode().Perm()}); err != nil {
				return fmt.Errorf("%w %s from %s: %w", errRestore, c.path, saved, err)
			}
		}
		return remove(saved)
	})

	if c.next == nil {
		return remove(c.path)
	}
	return safefile.Write(c.path, c.next, safefile.Options{})
}

// saveBackup writes the old content to a new file, and returns its path. The name matches neither
// *.cfg nor *.conf, and the file is not executable, because certbot would run it.
func (c change) saveBackup(perm fs.FileMode) (string, error) {
	stem := c.path + "." + time.Now().Format("20060102-150405")
	if c.hideCopy {
		stem = filepath.Join(filepath.Dir(stem), "."+filepath.Base(stem))
	}

	path := stem + ".bak"
	for n := 2; ; n++ {
		err := safefile.Create(path, c.old, perm&^0o111)
		if !errors.Is(err, fs.ErrExist) {
			return path, err
		}
		path = fmt.Sprintf("%s-%d.bak", stem, n)
	}
}

// mkdir creates a directory and its parents, if they are missing.
func (r *run) mkdir(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, fs.ErrNotExist) {
		if parentErr := r.mkdir(filepath.Dir(dir)); parentErr == nil {
			err = os.Mkdir(dir, 0o755)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil {
		r.onFailure(func() error { return remove(dir) })
	}
	return err
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
