package compose

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/gossip/gossip/agent/x/safefile"
)

// ReadEnv returns the content of .env, or "" without that file.
func (f Files) ReadEnv() (string, error) {
	data, err := os.ReadFile(f.EnvFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}

// StoreRelease sets RELEASE in .env, so that a later "docker compose up" by hand finds the release.
// It returns the new content.
func (f Files) StoreRelease(release string) (string, error) {
	old, err := f.ReadEnv()
	env := WithRelease(old, release)
	if err != nil || env == old {
		return env, err
	}
	return env, safefile.Write(f.EnvFile(), []byte(env), safefile.Options{NewMode: 0o644})
}

// WithRelease returns the content of an .env file in which RELEASE has a value. All other bytes stay.
func WithRelease(env, release string) string {
	byteOrderMark := ""
	if rest, ok := strings.CutPrefix(env, "\uFEFF"); ok {
		byteOrderMark = "\uFEFF"
		env = rest
	}

	// Replace the value in each line that assigns RELEASE.
	var b strings.Builder
	replaced := false
	for line := range strings.Lines(env) {
		left, _, assigns := strings.Cut(line, "=")
		name := strings.TrimPrefix(strings.TrimSpace(left), "export ")
		if assigns && strings.TrimSpace(name) == "RELEASE" {
			lineEnd := line[len(strings.TrimRight(line, "\r\n")):]
			line = left + "=" + release + lineEnd
			replaced = true
		}
		b.WriteString(line)
	}
	if replaced {
		return byteOrderMark + b.String()
	}

	// Add a line. It comes first if others use $RELEASE, because a line sees only those before it.
	assignment := "RELEASE=" + release + "\n"
	if regexp.MustCompile(`\$\{?RELEASE\b`).MatchString(env) {
		return byteOrderMark + assignment + env
	}
	if env != "" && !strings.HasSuffix(env, "\n") {
		env += "\n"
	}
	return byteOrderMark + env + assignment
}
