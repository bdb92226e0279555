package config

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
)

// Source contains the settings of a command line: flags and the paths of files. Load can be called
// repeatedly, to read changed files again.
type Source struct {
	paths []string // files and directories in the order given
	flags []func(*loader)
	// Invitation is the value of InvitationVariable.
	Invitation Secret
}

// Flags defines -config-file, -config-dir and the flags of settings. wanted selects settings by
// key; nil selects all. Files may contain all settings. After fs has parsed a command line, call
// Load on the returned source.
func Flags(fs *flag.FlagSet, wanted func(key string) bool) *Source {
	src := &Source{}
	for _, f := range fileFlags {
		usage := strings.Replace(f.help, f.arg, "`"+f.arg+"`", 1) // package flag takes `ARG` as the placeholder
		fs.Func(f.flag, usage, func(path string) error {
			src.paths = append(src.paths, path)
			return nil
		})
	}
	for _, s := range settings {
		if s.flag != "" && (wanted == nil || wanted(s.key)) {
			fs.Var(&settingFlag{&s, src}, s.flag, s.usage())
		}
	}
	return src
}

// settingFlag is the flag.Value of a setting.
type settingFlag struct {
	*setting
	src *Source
}

func (f *settingFlag) String() string { return "" }

// IsBoolFlag reports whether the flag is a switch.
func (f *settingFlag) IsBoolFlag() bool { return f.arg == "" }

// Placeholder returns what the help shows in place of the value.
func (f *settingFlag) Placeholder() string { return f.arg }

// Set parses the value, and keeps it for Source.load, which applies flags after the files.
func (f *settingFlag) Set(text string) error {
	v, err := f.parse(text)
	if err == nil {
		f.src.flags = append(f.src.flags, func(l *loader) {
			f.set(&l.cfg, v)
			delete(l.origins, f.key)
		})
	}
	return err
}

// load reads the files again. Files replace defaults, and flags replace files.
func (src *Source) load() *loader {
	l := newLoader(Default())
	l.cfg.Invitation = src.Invitation
	l.load(src.paths)
	for _, set := range src.flags {
		set(l)
	}
	l.noteConsulDefaults()
	return l
}

// Load reads the files again, and returns the complete configuration of the gossip command. files
// are those that were read or skipped. The error is [Errors].
func (src *Source) Load() (c Config, files []File, warnings []string, err error) {
	l := src.load()
	if !l.cfg.DataDirSet {
		l.cfg.DataDir = DefaultDataDir()
	}
	l.cfg.standalone = !l.cfg.hasKey() && !l.cfg.expectsOtherHosts()

	warnings, invalid := l.cfg.complete()
	filesValid := len(l.errs) == 0
	if !filesValid {
		// A part of the settings is missing, so the warnings may be wrong. Keep only the notes about
		// Consul's keys and seeds.
		warnings = l.consul.notes
	}

	// Add the errors of the validation. l.origins has the place where each setting was given.
	for _, err := range invalid {
		settingErr, aboutOneSetting := errors.AsType[*settingError](err)
		switch {
		case aboutOneSetting && l.origins[settingErr.key] != "":
			l.errs.add(fmt.Errorf("%w (in %s)", err, l.origins[settingErr.key]))
		case aboutOneSetting || filesValid:
			l.errs.add(err)
		default:
			// The error is about a combination of settings, and a file has errors. Drop it, because
			// its only cause may be that a setting could not be read.
		}
	}
	return l.cfg, l.files, warnings, l.errs.orNil()
}

// TagOrigins describes where the tags are set, for an error about all of them. It may be empty.
func (src *Source) TagOrigins() string {
	l := src.load()
	var parts []string
	if len(l.cfg.NodeMeta) > 0 {
		parts = append(parts, "node_meta counts as tags")
	}
	if len(l.tagOrigins) > 0 {
		parts = append(parts, "see "+strings.Join(l.tagOrigins, ", "))
	}
	return strings.Join(parts, "; ")
}

// filesGroup is the group of options that -config-file and -config-dir belong to.
const filesGroup = "Files"

// fileFlags are the flags that name configuration files.
var fileFlags = []setting{
	{flag: "config-file", arg: "FILE", help: "read settings from FILE, JSON or (if it ends in .hcl) HCL; may be repeated"},
	{flag: "config-dir", arg: "DIR", help: "read settings from all files in DIR that end in .json or .hcl; may be repeated"},
}

// PrintFlags writes the help of all flags in groups. The most common options come first.
func PrintFlags(w io.Writer) error {
	var b strings.Builder
	row := func(s setting, help string) {
		if s.flag != "" {
			fmt.Fprintf(&b, "  %-28s  %s\n", strings.TrimSpace("-"+s.flag+" "+s.arg), help)
		}
	}

	// Only the first setting of a group has the group's title.
	for _, s := range settings {
		if s.group != "" {
			fmt.Fprintf(&b, "\n%s:\n\n", s.group)
		}
		if s.group == filesGroup {
			for _, f := range fileFlags {
				row(f, f.help)
			}
		}
		row(s, s.usage())
	}
	_, err := io.WriteString(w, b.String())
	return err
}
