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

// checkName returns an error unless a file or folder of a release may have this name.
func checkName(name string) error {
	switch {
	case len(name) > maxName:
		return fmt.Errorf("the name %.40q... has more than %d bytes", name, maxName)
	case !fs.ValidPath(name) || name == "." ||
		strings.Contains(name, `\`) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf(`invalid name %q: use a relative path in UTF-8, without "..", backslashes or control characters`, name)
	case slices.Contains(strings.Split(strings.ToLower(name), "/"), ".git"):
		return fmt.Errorf("%s is part of a repository; use a directory that has only the files for the hosts", name)
	}
	return nil
}

// checkFiles returns an error unless the files may form a release. Both the sender and the host
// call it. The files must be sorted by name.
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

		// No earlier file may have the name of this file, or of one of its folders.
		for name := f.Name; name != "."; name = path.Dir(name) {
			if seen[name] {
				return fmt.Errorf("the name %s is used twice", name)
			}
		}

		size += len(f.Data)
		seen[f.Name] = true
		switch {
		case i == MaxFiles:
			return errTooMany
		case size > MaxUnpacked:
			return errTooLarge
		case i > 0 && f.Name < files[i-1].Name:
			return errMalformed
		case hasKey(f.Data):
			return fmt.Errorf("%s contains a gossip key, which would reach all hosts; move it out of the directory", f.Name)
		}
	}
	return nil
}

// pack writes each file as a mode byte, its name and its data. The last two follow their lengths.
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

// unpack reverses pack and deflate, and checks the files.
func unpack(compressed []byte) (files []File, err error) {
	rest, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(compressed)), maxArchive+1))
	if len(rest) > maxArchive {
		return nil, errTooLarge
	}

	// next takes one field with its 4-byte length from rest. It sets err if rest is too short.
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

	// Each file is a byte that says whether it is executable, then its name, then its data. The loop
	// reads at most one file too many, which checkFiles then reports.
	for err == nil && len(rest) > 0 && len(files) <= MaxFiles {
		mode := rest[0]
		rest = rest[1:]
		if mode > 1 {
			return nil, errMalformed
		}
		name := next()
		data := next()
		files = append(files, File{Name: string(name), Executable: mode == 1, Data: data})
	}
	if err != nil {
		return nil, errMalformed
	}
	return files, checkFiles(files)
}
