package compose

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/gossip/gossip/agent/safefile"
)

// ReadEnv returns the content of .env, or "" without that file.
func (f Files) ReadEnv() (string, error) {
	data, err := os.ReadFile(f.EnvFile())
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}

// StoreRelease lets a later "docker compose up" by hand find the release. It returns the new .env.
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
	var b strings.Builder
	mark := ""
	done := false
	if rest, ok := strings.CutPrefix(env, "\uFEFF"); ok {
		mark = "\uFEFF"
		env = rest
	}
	for line := range strings.Lines(env) {
		name, _, assigns := strings.Cut(line, "=")
		if assigns && strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), "export ")) == "RELEASE" {
			line = name + "=" + release + line[len(strings.TrimRight(line, "\r\n")):]
			done = true
		}
		b.WriteString(line)
	}
	if !done && regexp.MustCompile(`\$\{?RELEASE\b`).MatchString(env) { // a line sees only those before it
		return mark + "RELEASE=" + release + "\n" + env
	}
	if !done {
		if env != "" && !strings.HasSuffix(env, "\n") {
			b.WriteString("\n")
		}
		b.WriteString("RELEASE=" + release + "\n")
	}
	return mark + b.String()
}
