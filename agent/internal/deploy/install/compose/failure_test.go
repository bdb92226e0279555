package compose

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The outputs are those of Compose 2.40 and 5.5. Those without a file are from 2.26.
func TestWithoutContent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ env, output, want string }{
		{"A=1\nP='hunter2\nB=2\n", "failed to read FILE: line 4: unterminated quoted value 'hunter2", "FILE, line 2: a quote"},
		{"P=\"hunter2\n", `line 2: unterminated quoted value "hunter2`, "FILE, line 1: a quote"},
		{"", `line 2: unterminated quoted value "hunter2`, "an env file: a quote"},
		{"\nP='a'hun/2'", `failed to read FILE: line 2: unexpected character "/" in variable name "hun/2'"`, "FILE, line 2: this is not"},
		{"\xff\xfeP\x00", `failed to read FILE: line 1: unexpected character "?" in variable name "\xff\xfeP\x00"`, "FILE, line 1: the file is UTF-16"},
		{"P=a${hunter2", `failed to read FILE: Invalid template: "a${hunter2"`, "FILE, line 1: a $"},
		{"", "invalid interpolation format for services.a.environment.P.\nYou may need to escape any $ with another $.\na${hunter2", "services.a.environment.P: a $"},
		{"", `msg="The \"hunter2\" variable is not set."` + "\nno such image", "msg=\"A variable is not set.\"\nno such image"},
		{"", "failed to read FILE: line 2: key cannot contain a space", "failed to read FILE: line 2: key"},
	} {
		dir := t.TempDir()
		file, env := filepath.Join(dir, "compose.yaml"), filepath.Join(dir, "secrets.env")
		err := errors.Join(os.WriteFile(file, []byte("services: {a: {env_file: secrets.env}}"), 0o600), os.WriteFile(env, []byte(tt.env), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		output := strings.ReplaceAll(tt.output, "FILE", env) + "\n"
		got := Command{Args: []string{"docker", "compose", "-f", file, "config"}, Dir: dir}.WithoutContent(output)
		got = strings.ReplaceAll(got, env, "FILE")
		if !strings.HasPrefix(got, tt.want) || strings.Contains(got, "hun") {
			t.Errorf("%s\ngot:  %s\nwant: %s", tt.output, got, tt.want)
		}
		if got := (Command{Args: []string{"install-release"}}).WithoutContent(output); got != output {
			t.Errorf("the output of another program has become %q", got)
		}
	}
}
