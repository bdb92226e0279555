package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/x/textfile"
)

// maxValues limits the values in one file. Each needs far more memory than its text.
const maxValues = 250_000

// Load sets the settings of files in c, in the given order. In a directory, it reads the files that
// end in .json or .hcl, sorted by name, but no subdirectories. Files that end in .hcl are HCL, all
// others JSON. The error is [Errors], each with the file, the line and the key. With an error, c
// does not change.
func Load(c *Config, paths ...string) error {
	l := newLoader(c.Clone())
	l.load(paths)
	l.noteConsulDefaults()
	if len(l.errs) == 0 {
		*c = l.cfg
	}
	return l.errs.orNil()
}

// loader applies the valid entries of files, and collects the errors of the others.
type loader struct {
	cfg     Config
	files   []File
	errs    Errors
	origins map[string]string // file and line of the last value of each setting, by key
	consul  consulFiles

	tagOrigins []string // file and line of each value that adds tags
}

func newLoader(c Config) *loader { return &loader{cfg: c, origins: map[string]string{}} }

// load applies the files and directories in order, and then the keys of Consul that they have. It
// continues after an error, so that l.errs gets all of them.
func (l *loader) load(paths []string) {
	for _, path := range paths {
		files, err := expand(path)
		if err != nil {
			l.errs.add(unreadable(path, err))
		}
		l.files = append(l.files, files...)

		for _, file := range files {
			if file.Skipped != "" {
				continue
			}
			src, err := textfile.ReadFile(file.Path)
			if err != nil {
				l.errs.add(unreadable(file.Path, err))
				continue
			}

			for _, err := range l.loadFile(file.Path, src) {
				foundInDir := file.Path != path
				if foundInDir && errors.Is(err, errNoObject) {
					err = fmt.Errorf("%w; every .json and .hcl file in -config-dir %s is read as configuration: "+
						"move keyring and tags files to another directory", err, path)
				}
				l.errs.add(err)
			}
		}
	}

	l.applyConsul()
}

// loadFile applies one file, and returns its errors, each with the file and, if known, the line.
func (l *loader) loadFile(file string, src []byte) (errs Errors) {
	isJSON := !IsHCL(file)
	parse := parseHCL
	if isJSON {
		parse = parseJSON
	}
	entries, err := parse(src)
	if err != nil {
		errs.add(err)
	} else {
		errs = l.apply(file, isJSON, entries)
		l.warnAboutText(file, isJSON, src)
	}

	for i, err := range errs {
		if at, ok := errors.AsType[*entryError](err); ok && at.line > 0 {
			err = fmt.Errorf("line %d: %w", at.line, err)
		}
		errs[i] = fmt.Errorf("error decoding '%s': %w", file, err)
	}
	return errs
}

// warnAboutText warns about two flaws of a file that was parsed without an error: text after the JSON
// object, and a wrong encoding. They are not errors, because Serf accepts both.
func (l *loader) warnAboutText(file string, isJSON bool, src []byte) {
	if isJSON {
		// The object is valid, so a syntax error must be after it.
		if rest := jsontext.CheckSyntax(src); rest != nil {
			l.warn(file, rest.Line, "the text after the end of the JSON value is ignored; put all settings into one object")
		}
	}
	if bad := jsontext.CheckEncoding(src); bad != nil {
		l.warn(file, bad.Line, "%s", bad.Cause)
	}
}

// File is a configuration file, or another item of a configuration directory.
type File struct {
	Path    string
	Skipped string // why it is not read; "" if it is
}

// expand returns the items of a directory. If path is a file, it returns path.
func expand(path string) ([]File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []File{{Path: path}}, nil
	}
	items, err := os.ReadDir(path) // sorted by name
	if err != nil {
		return nil, err
	}
	files := make([]File, len(items))
	for i, item := range items {
		files[i].Path = filepath.Join(path, item.Name())
		files[i].Skipped = whySkipped(files[i].Path)
	}
	return files, nil
}

// whySkipped returns why an item of a directory is not read, or "" if it is read. As in Serf, hidden
// files are read, except for those that editors and macOS create.
func whySkipped(path string) string {
	name := filepath.Base(path)
	info, err := os.Stat(path) // follows symbolic links; reading the file reports the error
	switch {
	case strings.HasPrefix(name, ".#"), strings.HasPrefix(name, "~$"):
		return "it is the lock file of an editor"
	case strings.HasPrefix(name, "._"):
		return "it has the metadata of macOS"
	case filepath.ToSlash(path) == "/etc/gossip/lbsync.hcl": // the module agent-bootstrap reads /etc/gossip
		return "it has the settings of gossip-lbsync"
	case err == nil && info.IsDir():
		return "it is a directory"
	case !IsHCL(name) && !strings.EqualFold(filepath.Ext(name), ".json"):
		return "the name does not end in .json or .hcl"
	case err == nil && !info.Mode().IsRegular():
		return "it is not a regular file"
	}
	return ""
}

// IsHCL reports whether a file is read as HCL.
func IsHCL(file string) bool { return strings.EqualFold(filepath.Ext(file), ".hcl") }

func unreadable(path string, err error) error {
	return fmt.Errorf("error reading '%s': %w (check -config-file and -config-dir)", path, withoutPath(err))
}

// withoutPath removes the operation and path of a file error. The caller adds a clearer description.
func withoutPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}

// errNoObject means that a JSON file is not a configuration file.
var errNoObject = errors.New("expected a JSON object")

// parseJSON returns an entry for each key of a JSON object, in order and with repeated keys. As in
// Serf, text after the object is ignored.
func parseJSON(src []byte) ([]entry, error) {
	if large := jsontext.CheckLimits(src, maxValues); large != nil {
		return nil, &entryError{large.Line, errors.New(large.Cause)}
	}
	dec := json.NewDecoder(bytes.NewReader(src))

	// line returns the line that the decoder has reached.
	current := 1
	counted := 0 // current includes the line feeds before this offset
	line := func() int {
		end := int(dec.InputOffset())
		current += bytes.Count(src[counted:end], []byte("\n"))
		counted = end
		return current
	}

	// explain adds the line to an error, and replaces the decoder's text by a clearer one. Any value
	// can be decoded into an interface, so a type error means that a number exceeds float64.
	explain := func(err error) error {
		if errors.As(err, new(*json.UnmarshalTypeError)) {
			err = errors.New("a number is too large")
		} else if syntax := jsontext.CheckSyntax(src); syntax != nil && !errors.Is(err, errNoObject) {
			return &entryError{syntax.Line, errors.New(syntax.Cause)}
		}
		return &entryError{line(), err}
	}

	open, err := dec.Token()
	if err != nil {
		return nil, explain(err)
	}
	if open == nil { // null: as in Serf, a file without settings
		return nil, nil
	}
	if open != json.Delim('{') {
		return nil, explain(errNoObject)
	}

	var entries []entry
	for dec.More() {
		key, err := dec.Token()
		if err != nil {
			return nil, explain(err)
		}
		name, ok := key.(string)
		if !ok {
			return nil, explain(errors.New("expected a key in quotes"))
		}

		e := entry{key: name, line: line()}
		start := dec.InputOffset()
		if err := dec.Decode(&e.value); err != nil {
			return nil, explain(err)
		}

		// Messages about these keys name the lines of nested values. The text after the key begins
		// with a colon, which is blanked to make it valid JSON.
		if isDefinition(name) || isConsulKey(name) || strings.EqualFold(name, siteKey) {
			text := bytes.Replace(src[start:dec.InputOffset()], []byte(":"), []byte(" "), 1)
			if e.lines, err = jsonLines(text, e.line); err != nil {
				return nil, err
			}
		}
		entries = append(entries, e)
	}

	if _, err := dec.Token(); err != nil { // the closing brace
		return nil, explain(err)
	}
	return entries, nil
}

func sortedKeys(m map[string]any) []string { return slices.Sorted(maps.Keys(m)) }
