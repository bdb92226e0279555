package setup

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
)

// Systemctl runs systemctl until ctx ends.
func Systemctl(ctx context.Context, args ...string) (string, error) {
	return command.Run(ctx, time.Hour, append([]string{"systemctl"}, args...))
}

// unit is a service of systemd.
type unit struct {
	name     string
	found    bool
	disabled bool // it does not start at boot, and can be enabled
	pid      int  // 0 if it does not run
	pidFile  string
	start    []string // the command line, with unexpanded variables
	env      map[string]string
	envFiles []string
}

const unitProperties = "LoadState,UnitFileState,MainPID,PIDFile,ExecStart,Environment,EnvironmentFiles"

// parseUnit reads the output of "systemctl show".
func parseUnit(name, text string) unit {
	u := unit{name: name, env: map[string]string{}}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "LoadState":
			u.found = value == "loaded"
		case "UnitFileState":
			u.disabled = value == "disabled" || value == "enabled-runtime"
		case "MainPID":
			u.pid, _ = strconv.Atoi(value)
		case "PIDFile":
			u.pidFile = value
		case "ExecStart": // { path=... ; argv[]=COMMAND LINE ; ignore_errors=... }
			_, value, _ = strings.Cut(value, "argv[]=")
			value, _, _ = strings.Cut(value, " ; ignore_errors=")
			u.start = strings.Fields(value)
		case "Environment":
			for _, word := range words(value) {
				key, value, _ := strings.Cut(word, "=")
				u.env[key] = value
			}
		case "EnvironmentFiles":
			if path, _, _ := strings.Cut(value, " (ignore_errors="); path != "" {
				u.envFiles = append(u.envFiles, path)
			}
		}
	}
	return u
}

const (
	inQuotes = `"(?:[^"\\]|\\.)*"|'[^']*'`
	quoted   = inQuotes + `|\\.` // or an escaped character
)

var (
	quotedPattern     = regexp.MustCompile(`(?s)` + quoted)
	wordPattern       = regexp.MustCompile(`(?s)(?:` + quoted + `|\S)+`)
	assignmentPattern = regexp.MustCompile(`(?ms)^[ \t]*(\w+)[ \t]*=[ \t]*((?:(?:` + inQuotes + `)[ \t]*)*)((?:\\.|[^\n])*)`)
	escapedPattern    = regexp.MustCompile(`\\(?:\n|(.))`)
	lineEnds          = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	unescape          = strings.NewReplacer("\\\n", "", `\"`, `"`, `\\`, `\`, `\$`, `$`, "\\`", "`")
	escape            = strings.NewReplacer(`"`, `\"`, `\`, `\\`, `$`, `\$`, "`", "\\`")
)

// unquote removes the quotes and escapes of a value.
func unquote(text string) string {
	return quotedPattern.ReplaceAllStringFunc(text, func(part string) string {
		switch part[0] {
		case '"':
			return unescape.Replace(part[1 : len(part)-1])
		case '\'':
			return part[1 : len(part)-1]
		}
		return strings.TrimPrefix(part[1:], "\n")
	})
}

// words splits a text at white space outside quotes, and unquotes each word.
func words(text string) []string {
	all := wordPattern.FindAllString(text, -1)
	for i := range all {
		all[i] = unquote(all[i])
	}
	return all
}

// environment is the variables of a unit, and the files that set them.
type environment struct {
	unit  unit
	files []change
}

func readEnvironment(files fs.FS, u unit) (environment, error) {
	e := environment{unit: u}
	for _, path := range u.envFiles {
		c, err := readForEdit(files, path)
		if err != nil {
			return e, err
		}
		e.files = append(e.files, c)
	}
	return e, nil
}

// lookup returns a variable, and the index of the file that sets it last, or -1.
func (e environment) lookup(name string) (value string, file int) {
	value = e.unit.env[name]
	file = -1
	for i, c := range e.files {
		if v, ok := assignments(c.next)[name]; ok {
			value = v
			file = i
		}
	}
	return value, file
}

// assignments parses an EnvironmentFile. Quotes that follow other characters are part of the value.
func assignments(text []byte) map[string]string {
	all := map[string]string{}
	for _, m := range assignmentPattern.FindAllStringSubmatch(lineEnds.Replace(string(text)), -1) {
		quotedStart := unquote(strings.TrimSpace(m[2]))
		rest := escapedPattern.ReplaceAllString(strings.TrimSpace(m[3]), "$1")
		all[m[1]] = quotedStart + rest
	}
	return all
}

// variables returns the variables of the next start. Those in the command line are public, and all
// others may be secrets.
func (e environment) variables() (env command.Environment) {
	all := map[string]string{}
	maps.Copy(all, e.unit.env)
	for _, c := range e.files {
		maps.Copy(all, assignments(c.next))
	}

	// os.Expand only serves to find the names in the command line.
	public := map[string]bool{}
	os.Expand(strings.Join(e.unit.start, " "), func(name string) string {
		public[name] = true
		return ""
	})

	for _, name := range slices.Sorted(maps.Keys(all)) {
		if public[name] {
			env.Variables = append(env.Variables, name+"="+all[name])
		} else {
			env.Secrets = append(env.Secrets, name+"="+all[name])
		}
	}
	return env
}

// argv returns the command line of the next start. As in systemd, $NAME is split into words, and
// ${NAME} is not.
func (e environment) argv() []string {
	get := func(name string) string {
		value, _ := e.lookup(name)
		return value
	}
	var all []string
	for _, word := range e.unit.start {
		if name, ok := strings.CutPrefix(word, "$"); ok && !strings.HasPrefix(name, "{") {
			all = append(all, words(get(name))...)
		} else {
			all = append(all, os.Expand(word, get))
		}
	}
	return all
}

// optionsVariable returns the variable that Debian or RHEL has for further options, and its file.
// The name is "" if there is none.
func (e *environment) optionsVariable() (name string, file *change) {
	for _, name := range []string{"EXTRAOPTS", "OPTIONS"} {
		if !slices.Contains(e.unit.start, "$"+name) || len(e.files) == 0 {
			continue
		}
		_, i := e.lookup(name)
		if i < 0 { // no file sets it, so use the first that exists, or else the first
			i = max(0, slices.IndexFunc(e.files, func(c change) bool { return c.old != nil }))
		}
		return name, &e.files[i]
	}
	return "", nil
}

// addOptions appends to the command line.
func (e *environment) addOptions(options string) error {
	name, file := e.optionsVariable()
	if name == "" {
		return fmt.Errorf("the unit %s has no file for EXTRAOPTS or OPTIONS; "+
			"add `%s` to its command line, and run the command again", e.unit.name, options)
	}
	value, _ := e.lookup(name)
	value = strings.TrimSpace(value + " " + options)
	file.add(fmt.Sprintf("%s\n%s=\"%s\"\n", mark, name, escape.Replace(value)))
	return nil
}
