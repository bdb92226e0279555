package bundle

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
)

// maxEntries limits the files and folders that ReadFolder looks at.
const maxEntries = 5 * MaxFiles

// ReadFolder returns the files for Seal. It stops at the first limit, however large the folder is. As in
// git, empty folders are left out.
func ReadFolder(dir string) ([]File, error) {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() { // opening a pipe would block
		return nil, fmt.Errorf("%s is not a directory", dir)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	r := reader{root: root}
	err = r.readDir(".")
	if err == nil && len(r.files) == 0 {
		err = errors.New("the directory has no files")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return r.files, nil
}

// reader collects the files of a folder, and counts their bytes and entries for the limits.
type reader struct {
	root          *os.Root
	files         []File
	size, entries int
}

// readDir reads a folder one entry at a time, so that a limit also stops it in a huge folder.
func (r *reader) readDir(dir string) error {
	f, err := r.root.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()

	for {
		list, err := f.ReadDir(1)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = r.read(path.Join(dir, list[0].Name()), list[0].Type())
		}
		if err != nil {
			return err
		}
	}
}

// read adds a regular file, or the files of a folder. It refuses all other kinds of entries.
func (r *reader) read(name string, kind fs.FileMode) error {
	r.entries++
	if err := checkName(name); err != nil {
		return err
	}

	tooManyFiles := !kind.IsDir() && len(r.files) == MaxFiles
	switch {
	case r.entries > maxEntries || tooManyFiles:
		return errTooMany
	case kind.IsDir():
		return r.readDir(name)
	case kind&fs.ModeSymlink != 0:
		return fmt.Errorf("%s is a link; replace it by a copy", name)
	case !kind.IsRegular():
		return fmt.Errorf("%s is no regular file", name)
	}

	f, err := r.root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}

	// One byte more than the remaining room shows that the limit is exceeded.
	data, err := io.ReadAll(io.LimitReader(f, int64(MaxUnpacked-r.size+1)))
	r.size += len(data)
	if r.size > MaxUnpacked {
		return fmt.Errorf("%s: %w", name, errTooLarge)
	}
	r.files = append(r.files, File{Name: name, Executable: info.Mode()&0o100 != 0, Data: data})
	return err
}
