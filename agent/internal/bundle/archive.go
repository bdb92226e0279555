package bundle

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode"
)

const (
	maxName = 200
	// maxArchive has room for the name, the mode and the two lengths of each file.
	maxArchive = MaxUnpacked + MaxFiles*(maxName+9)
)

var (
	errTooMany  = fmt.Errorf("a release has at most %d files", MaxFiles)
	errTooLarge = fmt.Errorf("the files of a release have at most %d MiB; put large files into the image", MaxUnpacked>>20)
)

// File is a regular file of a release. Its folders exist only through its name.
type File struct {
	Name       string // relative, with slashes
	Executable bool
	Data       []byte
}

func checkName(name string) error {
	switch {
	case len(name) > maxName:
		return fmt.Errorf("the name %.40q... has more than %d bytes", name, maxName)
	case !fs.ValidPath(name) || name == "." || strings.Contains(name, `\`) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf(`invalid name %q: use a relative path in UTF-8, without "..", backslashes or control characters`, name)
	case slices.Contains(strings.Split(strings.ToLower(name), "/"), ".git"):
		return fmt.Errorf("%s is part of a repository; use a folder that has only the files for the hosts", name)
	}
	return nil
}

// checkFiles has the rules for both the sender and the host. The files must be sorted.
func checkFiles(files []File) error {
	if len(files) == 0 {
		return errors.New("there is no file")
	}
	size := 0
	seen := map[string]bool{}
	for i, f := range files {
		if err := checkName(f.Name); err != nil {
			return err
		}
		for name := f.Name; name != "."; name = path.Dir(name) {
			if seen[name] {
				return fmt.Errorf("the name %s is used twice", name)
			}
		}
		size = size + len(f.Data)
		seen[f.Name] = true
		switch {
		case i == MaxFiles:
			return errTooMany
		case size > MaxUnpacked:
			return errTooLarge
		case i > 0 && f.Name < files[i-1].Name:
			return errMalformed
		case hasKey(f.Data):
			return fmt.Errorf("%s has a key of gossip, which would reach all hosts; move it out of the folder", f.Name)
		}
	}
	return nil
}

func pack(files []File) (archive []byte) {
	add := func(field []byte) {
		archive = append(binary.BigEndian.AppendUint32(archive, uint32(len(field))), field...) //nolint:gosec // below maxArchive
	}
	for _, f := range files {
		mode := byte(0)
		if f.Executable {
			mode = 1
		}
		archive = append(archive, mode)
		add([]byte(f.Name))
		add(f.Data)
	}
	return archive
}

func deflate(data []byte) []byte {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestCompression) // the level is valid, and a buffer never fails
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}

// unpack reverses pack and deflate.
func unpack(compressed []byte) (files []File, err error) {
	rest, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(compressed)), maxArchive+1))
	if len(rest) > maxArchive {
		return nil, errTooLarge
	}
	next := func() (field []byte) {
		if len(rest) < 4 || int64(binary.BigEndian.Uint32(rest)) > int64(len(rest)-4) {
			err = io.ErrUnexpectedEOF
			return nil
		}
		end := 4 + int(binary.BigEndian.Uint32(rest))
		field = rest[4:end:end]
		rest = rest[end:]
		return field
	}
	for err == nil && len(rest) > 0 && len(files) <= MaxFiles {
		mode := rest[0]
		rest = rest[1:]
		if mode > 1 {
			return nil, errMalformed
		}
		files = append(files, File{string(next()), mode == 1, next()})
	}
	if err != nil {
		return nil, errMalformed
	}
	return files, checkFiles(files)
}
