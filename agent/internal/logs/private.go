package logs

import (
	"errors"
	"io"
	"os"
	"slices"
)

// Private is an argument with text that a handler, a script or a page has produced, and so may have
// secrets. As the only argument, it continues the message.
type Private string

// Conceal is for an output that all users can read. From now on, lines with a Private argument go
// whole only to w and to the ring. Elsewhere, they have hint in its place. w must not block.
func (l *Log) Conceal(w io.Writer, hint string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.private = w
	l.hint = hint
}

func (e *entry) hasPrivate() bool {
	return slices.ContainsFunc(e.args, func(arg any) bool {
		_, ok := arg.(Private)
		return ok
	})
}

// replacePrivate returns a copy in which each Private argument is the text that replace returns.
func (e *entry) replacePrivate(replace func(Private) string) entry {
	replaced := *e
	replaced.args = slices.Clone(e.args)
	for i, arg := range e.args {
		private, ok := arg.(Private)
		switch {
		case ok && len(e.args) == 1:
			replaced.msg += replace(private)
			replaced.args = nil
		case ok:
			replaced.args[i] = replace(private)
		}
	}
	return replaced
}

// maxFileSize is the size at which a File begins again.
const maxFileSize = 1 << 20

// File is the path of a log file that only its owner can read. A full file gets the suffix ".1", and
// replaces the previous one.
type File string

// Write appends a line. The file is open only meanwhile, because Windows cannot rename an open file.
func (f File) Write(line []byte) (int, error) {
	path := string(f)
	if info, err := os.Stat(path); err == nil && info.Size() >= maxFileSize {
		if err := os.Rename(path, path+".1"); err != nil {
			return 0, err
		}
	}

	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := file.Write(line)
	return n, errors.Join(err, file.Close())
}
