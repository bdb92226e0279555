package flags_test

import (
	"flag"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/x/flags"
)

func completeLine(t *testing.T, line, tail string, names ...string) string {
	t.Helper()
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.String("node", "", "")
	fs.Bool("now", false, "")
	out, err := flags.Completion("p", []string{"line", line, tail}, func(words []string) []string {
		return flags.Complete(fs, words, func([]string) []string { return names }, func(f *flag.Flag) []string { return []string{f.Name + "-1"} })
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	names := []string{"a:b", "a b", "a b", "c\x1b[2J", "c\nd", "-c"}
	for _, tt := range []struct{ line, tail, want string }{
		{"p ", "", "a\\ b\na:b\n"},
		{"p a:", "", "b\n"},
		{`p a\ `, `a\ `, "a\\ b\n"},
		{"p 'a ", "a ", "a b\n"},
		{"p c", "c", ""},
		{"p -no", "-no", "-node\n-now\n"},
		{"p -node ", "", "node-1\n"},
		{"p -node=n", "n", "node-1\n"},
		{"p -now a:", "", "b\n"},
		{"p -- -", "-", "-c\n"},
		{"p -unknown ", "", ""},
	} {
		if got := completeLine(t, tt.line, tt.tail, names...); got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.line, got, tt.want)
		}
	}
}

// Bash must read an inserted name as that name, in each kind of quotes.
func TestCompletedNamesStayText(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("Git's bash reads its command line by the rules of Windows")
	}
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("needs bash")
	}
	for _, name := range []string{"$(echo a)", "`echo a`", "$HOME", "a;b&c|d", "*", "~", "{a,b}", "it's", "a'", `a"`, `a\`, "a!", "#a", "é <b>"} {
		for _, quote := range []string{"", "'", `"`} {
			word := strings.TrimSuffix(completeLine(t, "p "+quote, "", name), "\n")
			if !strings.HasSuffix(word, quote) { // as readline does
				word += quote
			}
			if got, err := exec.Command("bash", "-c", "printf %s "+quote+word).Output(); err != nil || string(got) != name {
				t.Errorf("%s%s is read as %q, not %q (%v)", quote, word, got, name, err)
			}
		}
	}
}

func TestCompletionDoesNotWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan []string)
		defer close(answer)
		if out, err := flags.Completion("p", []string{"words", ""}, func([]string) []string { return <-answer }); out != "" || err != nil {
			t.Errorf("got %q, %v", out, err)
		}
	})
}
