package compat

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/tools/txtar"
)

// section is a file, directory or note in a recording. Its title is "NAME | MODE [FORM]", because Git
// keeps neither modes nor empty directories. These are the forms:
//
//	dir          a directory
//	link=PATH    a symbolic link
//	from=PATH    a copy of this file in testdata
//	cut          a text without a final newline
//	gzip         binary or large data, which "base64 -d | gunzip" shows
type section struct {
	name, data string
	mode       fs.FileMode
	source     string // see sourceOf
}

const largestPlain = 16 << 10

func isPlain(data string) bool { return utf8.ValidString(data) && !strings.ContainsAny(data, "\x00\r") }

func (s section) pack(t *testing.T) txtar.File {
	form, text := "", s.data
	switch {
	case s.mode.IsDir():
		form = " dir"
	case s.mode.Type() == fs.ModeSymlink:
		form, text = " link="+s.data, ""
	case s.source != "":
		form, text = " from="+s.source, ""
	case !isPlain(text) || len(text) > largestPlain || strings.Contains("\n"+text, "\n-- "):
		form, text = " gzip", compress(t, text)
	case text != "" && !strings.HasSuffix(text, "\n"):
		form, text = " cut", text+"\n"
	}
	return txtar.File{Name: fmt.Sprintf("%s | %03o%s", s.name, s.mode.Perm(), form), Data: []byte(text)}
}

func compress(t *testing.T, data string) string {
	var packed bytes.Buffer
	w, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	must(t, err)
	_, err = io.WriteString(w, data)
	must(t, err)
	must(t, w.Close())

	var lines strings.Builder
	for chunk := range slices.Chunk(packed.Bytes(), 90) {
		lines.WriteString(base64.StdEncoding.EncodeToString(chunk) + "\n")
	}
	return lines.String()
}

func unpack(t *testing.T, file txtar.File) section {
	name, rest, _ := strings.Cut(file.Name, " | ")
	octal, form, _ := strings.Cut(rest, " ")
	mode, err := strconv.ParseUint(octal, 8, 9)
	must(t, err)

	s := section{name: name, data: string(file.Data), mode: fs.FileMode(mode)}
	switch form, path, _ := strings.Cut(form, "="); form {
	case "":
	case "dir":
		s.mode |= fs.ModeDir
	case "link":
		s.mode, s.data = s.mode|fs.ModeSymlink, path
	case "from":
		s.source, s.data = path, read(t, own("testdata", path))
	case "cut":
		s.data = strings.TrimSuffix(s.data, "\n")
	case "gzip":
		r, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(s.data)))
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err)
		s.data = string(data)
	default:
		t.Fatalf("the section %q has an unknown form", file.Name)
	}
	return s
}

func (s section) create(t *testing.T, path string) {
	switch s.mode.Type() {
	case fs.ModeSymlink:
		must(t, os.Symlink(s.data, path))
		return
	case fs.ModeDir:
		must(t, os.Mkdir(path, 0o700))
	default:
		must(t, os.WriteFile(path, []byte(s.data), 0o600))
	}
	must(t, os.Chmod(path, s.mode.Perm())) // whatever the umask is
}

func TestSectionsKeepTheirData(t *testing.T) {
	for _, want := range []section{
		{name: "n1/empty", mode: 0o600},
		{name: "n1/a b", data: "text\n", mode: 0o755},
		{name: "n1/cut", data: "text", mode: 0o640},
		{name: "n1/binary", data: "\x00\xff\n"},
		{name: "n1/title", data: "-- title --\n"},
		{name: "n1/large", data: strings.Repeat("x", 2*largestPlain)},
		{name: "n1/data", mode: fs.ModeDir | 0o750},
		{name: "n1/link", data: "../a", mode: fs.ModeSymlink | 0o777},
		{name: "n1/copy", data: read(t, own("testdata", "shop.tf")), source: "shop.tf"},
	} {
		files := txtar.Parse(txtar.Format(&txtar.Archive{Files: []txtar.File{want.pack(t)}})).Files
		if len(files) != 1 || unpack(t, files[0]) != want {
			t.Errorf("%s has become %q", want.name, files)
		}
	}
}
