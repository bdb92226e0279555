package gossip

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var (
	keyA = []byte("0123456789abcdef")
	keyB = []byte("fedcba9876543210")
)

func TestKeyringFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keyring")
	a, b := base64.StdEncoding.EncodeToString(keyA), base64.StdEncoding.EncodeToString(keyB)
	if err := os.WriteFile(path, []byte(`["`+a+`"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	ring, err := LoadKeyring(path)
	if err != nil {
		t.Fatal(err)
	}
	steps := []struct {
		what string
		do   func() error
		want []string // keys in the file, the primary first
	}{
		{"install", func() error { return ring.Install(keyB) }, []string{a, b}},
		{"install again", func() error { return ring.Install(keyB) }, []string{a, b}},
		{"use", func() error { return ring.Use(keyB) }, []string{b, a}},
		{"remove", func() error { return ring.Remove(keyA) }, []string{b}},
		{"remove what is gone", func() error { return ring.Remove(keyA) }, []string{b}},
	}
	for _, s := range steps {
		if err := s.do(); err != nil {
			t.Fatalf("%s: %v", s.what, err)
		}
		got, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		want := "[\n  \"" + strings.Join(s.want, "\",\n  \"") + "\"\n]"
		if string(got) != want {
			t.Errorf("%s: file is %s, want %s", s.what, got, want)
		}
		if reread, err := LoadKeyring(path); err != nil || !bytes.Equal(reread.Primary(), ring.Primary()) {
			t.Errorf("%s: the file does not load back: %v", s.what, err)
		}
	}
	if err := ring.Remove(keyB); err == nil {
		t.Error("the primary key was removed")
	}
	if err := ring.Use(keyA); err == nil {
		t.Error("a key that is not installed was made the primary")
	}
}

func TestLoadKeyringErrors(t *testing.T) {
	t.Parallel()
	short := base64.StdEncoding.EncodeToString([]byte("short"))
	tests := []struct{ name, content, want string }{
		{"no keys", `[]`, "contains no keys"},
		{"not JSON", `secret-text`, "line 1: expected a JSON value"},
		{"not strings", `[12345]`, "line 1: expected a string, got a number"},
		{"not base64", `["%%%secret%%%"]`, "key 1"},
		{"bad size", `["` + short + `"]`, "key size"},
		{"empty", "", "the keys are lost"},
		{"zero bytes", "\x00\x00\x00", "the keys are lost"},
		{"cut off in the first key", `["` + short, "the keys are lost"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "keyring")
			if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := LoadKeyring(path)
			if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), path) {
				t.Errorf("got %v, want an error with %q and the path", err, tt.want)
			}
			if err != nil && (strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), short)) {
				t.Errorf("the error shows content of the file: %v", err)
			}
		})
	}
	if _, err := LoadKeyring(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "none") || !strings.Contains(err.Error(), "gossip keys init") {
		t.Errorf("missing file: got %v", err)
	}
}

// TestKeyringCutOff: after a crash, the complete keys in the file are used. The first one encrypts.
func TestKeyringCutOff(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keyring")
	a, b := base64.StdEncoding.EncodeToString(keyA), base64.StdEncoding.EncodeToString(keyB)
	if err := os.WriteFile(path, []byte(`["`+b+`", "`+a+`", "MDEy`), 0o600); err != nil {
		t.Fatal(err)
	}
	ring, err := LoadKeyring(path)
	if err != nil || !ring.Damaged() || !bytes.Equal(ring.Primary(), keyB) || len(ring.Keys()) != 2 {
		t.Fatalf("LoadKeyring = %+v, %v, want the two complete keys", ring, err)
	}
	if err := ring.Remove(keyA); err != nil {
		t.Fatal(err)
	}
	if ring, err = LoadKeyring(path); err != nil || ring.Damaged() {
		t.Errorf("after a change the file is still damaged: %v", err)
	}
}

func FuzzLoadKeyring(f *testing.F) {
	f.Add([]byte(`["MDEyMzQ1Njc4OWFiY2RlZg=="]`))
	f.Add([]byte(`[null]`))
	f.Fuzz(func(t *testing.T, content []byte) {
		path := filepath.Join(t.TempDir(), "keyring")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if ring, err := LoadKeyring(path); err == nil && len(ring.Primary()) == 0 {
			t.Error("a keyring without a key")
		}
	})
}

func TestKeyringAndItsFileStayEqual(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "keys")
	path, old, next := filepath.Join(dir, "keyring"), bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 16)
	restore := func() {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(path, fmt.Appendf(nil, "[%q]", base64.StdEncoding.EncodeToString(old)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	restore()
	ring, err := LoadKeyring(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(ring.Install(next), ring.CheckFile(), os.RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	if ring.Use(next) == nil || ring.Remove(next) == nil || !bytes.Equal(ring.Primary(), old) || len(ring.Keys()) != 2 {
		t.Errorf("a change that cannot be saved has taken effect: %v", ring.Keys())
	}
	if ring.CheckFile() == nil {
		t.Error("a missing file is not reported")
	}
	restore()
	if err := ring.Use(next); err != nil {
		t.Fatal(err)
	}
	restore()
	if ring.CheckFile() == nil {
		t.Error("a file from before the rotation is not reported")
	}
}
