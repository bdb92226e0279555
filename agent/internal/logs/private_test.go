package logs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestPrivateText(t *testing.T) {
	t.Parallel()
	const whole = "agent: printed: secret\n|agent: failed: key=a output=secret\n"
	for _, tt := range []struct {
		conceal         bool
		output, private string
	}{
		{output: "agent: plain\n|" + whole},
		{conceal: true, output: "agent: plain\n|agent: printed: hint\n|agent: failed: key=a output=hint\n", private: whole},
	} {
		var output, private, tee strings.Builder
		l := New(Options{Output: &output})
		l.Tee(func(_ hclog.Level, text string) { tee.WriteString(text + "\n") })
		if tt.conceal {
			l.Conceal(&private, "hint")
		}
		log := l.Logger("agent")
		log.Info("plain")
		log.Info("printed: ", Private("secret"))
		log.Info("failed", "key", "a", "output", Private("secret"))
		log.Debug("below the level: ", Private("secret"))

		for got, want := range map[*strings.Builder]string{&output: tt.output, &tee: tt.output, &private: tt.private} {
			var texts []string
			for line := range strings.Lines(got.String()) {
				texts = append(texts, line[strings.Index(line, "agent:"):])
			}
			if strings.Join(texts, "|") != want {
				t.Errorf("conceal = %v: got %q, want %q", tt.conceal, texts, want)
			}
		}
	}
}

func TestFileIsLimited(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "output.log")
	full := func(letter string) string { return strings.Repeat(letter, maxFileSize) }
	for _, line := range []string{full("a"), full("b"), "c", "d"} {
		if _, err := File(path).Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	for file, want := range map[string]string{path: "cd", path + ".1": full("b")} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s: got %.10q, %v", file, got, err)
		}
	}
}
