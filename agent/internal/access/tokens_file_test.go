package access

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/x/format"
)

// tokensFile creates a file with tokens. It returns the path, and the secrets by name.
func tokensFile(t *testing.T, tokens ...Token) (path string, secrets map[string]string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "tokens")
	secrets = map[string]string{}
	for _, token := range tokens {
		secret, err := AddToken(path, token)
		if err != nil {
			t.Fatal(err)
		}
		secrets[token.Name] = secret
	}
	return path, secrets
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestFormat(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("ab", 32)
	for text, want := range map[string]string{
		"a read " + hash: "", "# comment\n\n a operate " + hash + " ": "",
		"a admin " + hash:                     `line 1: unknown level "admin": use none, read, write or operate`,
		"\na read":                            "line 2: " + errFormat.Error(),
		"a read " + hash + " b":               "line 1: " + errFormat.Error(),
		"a read " + hash[2:]:                  "line 1: " + errFormat.Error(),
		"a read " + hash + "00":               "line 1: " + errFormat.Error(),
		"a read " + hash + "0":                "line 1: " + errFormat.Error(),
		"a read " + hash + "\na read " + hash: `line 2: two tokens have the name "a"`,
	} {
		_, err := parse([]byte(text))
		if got := ""; err != nil {
			got = err.Error()
			if got != want {
				t.Errorf("%q: got %q, want %q", text, got, want)
			}
		} else if want != got {
			t.Errorf("%q: got no error, want %q", text, want)
		}
	}
}

func TestNewerFormat(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	if _, err := Add(path, "ci", Read); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	newer := strings.Replace(string(data), "format 1\n", "format 2\r\n", 1)
	if err := os.WriteFile(path, []byte(newer), 0o600); err != nil {
		t.Fatal(err)
	}
	_, start := New(Config{TokensFile: path})
	_, add := Add(path, "other", Read)
	for name, err := range map[string]error{"New": start, "Add": add, "Remove": Remove(path, "ci")} {
		if e, ok := errors.AsType[*format.NewerError](err); !ok || e.Name != path {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if after, err := os.ReadFile(path); string(after) != newer {
		t.Errorf("the file has changed: %q, %v", after, err)
	}
}

func TestLineEnds(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	for _, end := range []string{"\n", "\r\n", "\r"} {
		if err := os.WriteFile(path, []byte("# comment"+end+"ci read "+strings.Repeat("0", 64)+end), 0o600); err != nil {
			t.Fatal(err)
		}
		if tokens, err := ReadFile(path); err != nil || len(tokens) != 1 {
			t.Errorf("%q: got %v, %v", end, tokens, err)
		}
	}
}

func TestConcurrentChangesOfTokens(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	var commands sync.WaitGroup
	for i := range 8 {
		commands.Go(func() {
			_, old := Add(path, fmt.Sprint("old", i), Operate)
			_, fresh := Add(path, fmt.Sprint("new", i), Read)
			if err := errors.Join(old, fresh, Remove(path, fmt.Sprint("old", i))); err != nil {
				t.Error(err)
			}
		})
	}
	commands.Wait()
	tokens, err := ReadFile(path)
	if err != nil || len(tokens) != 8 || slices.ContainsFunc(tokens, func(t Token) bool { return t.Level != Read }) {
		t.Errorf("got %v, %v", tokens, err)
	}
}

func TestNamesOfTokens(t *testing.T) {
	t.Parallel()
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@"
	for r := range rune(256) {
		if err := checkName("a" + string(r)); (err == nil) != strings.ContainsRune(allowed, r) {
			t.Errorf("%q: got %v", r, err)
		}
	}
	if checkName("") == nil {
		t.Error("an empty name was accepted")
	}
}

// An earlier version may have added a token beside one with limits that has the same name.
func TestRemoveDeletesAllTokensOfTheName(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	hash := " " + strings.Repeat("ab", 32) + "\n"
	writeFile(t, path, "ci?level=write&key=a none"+hash+"other read"+hash+"ci read"+hash)
	if err := Remove(path, "ci"); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(path); err != nil || len(got) != 1 || got[0].Name != "other" {
		t.Errorf("got %+v, %v", got, err)
	}

	if Remove(path, "ci") == nil {
		t.Error("the removal of an unknown token has succeeded")
	}
}

func TestTimeOfCreationIsStoredOnlyWithAnExpiry(t *testing.T) {
	t.Parallel()
	created := time.Unix(1e9, 0)
	path, _ := tokensFile(t,
		Token{Name: "expires", Created: created, Expires: created.Add(time.Hour)},
		Token{Name: "stays", Created: created},
	)
	got, err := ReadFile(path)
	if err != nil || !got[0].Created.Equal(created) || !got[1].Created.IsZero() {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestLockedFileIsNotChanged(t *testing.T) {
	t.Parallel()
	path, _ := tokensFile(t, Token{Name: "a", Level: Read})
	synctest.Test(t, func(t *testing.T) {
		unlock, err := lockFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Add(path, "b", Read); err == nil || Remove(path, "a") == nil {
			t.Error("a command has succeeded without the lock")
		}

		// A command waits for a lock that is released in time.
		time.AfterFunc(time.Second, unlock)
		if _, err := Add(path, "c", Read); err != nil {
			t.Error(err)
		}
	})

	tokens, err := ReadFile(path)
	if err != nil || len(tokens) != 2 || tokens[0].Name != "a" || tokens[1].Name != "c" {
		t.Errorf("got %+v, %v", tokens, err)
	}
}

// The next command can be another user's, which could not open a lock file that stays.
func TestChangeLeavesNoOtherFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, ".tokens.123.tmp"), "of a command that was killed")
	if _, err := Add(filepath.Join(dir, "tokens"), "a", Read); err != nil {
		t.Fatal(err)
	}

	files, err := os.ReadDir(dir)
	if runtime.GOOS == "windows" { // which cannot remove the lock file while it is open
		files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return f.Name() == "tokens.lock" })
	}
	if err != nil || len(files) != 1 {
		t.Errorf("got %v, %v", files, err)
	}
}

func TestMissingFolderOfTheFileIsAnError(t *testing.T) {
	t.Parallel()
	_, err := Add(filepath.Join(t.TempDir(), "missing", "tokens"), "a", Read)
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
