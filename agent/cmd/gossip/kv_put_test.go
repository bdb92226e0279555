package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/cli"
)

func TestPutWithoutValueLosesNoInput(t *testing.T) {
	t.Parallel()
	rpc := "-rpc-addr=" + agenttest.Start(t, "a", nil).RPCAddr()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file := func(text string, offset int64) *os.File {
		path := filepath.Join(t.TempDir(), "input")
		check(os.WriteFile(path, []byte(text), 0o600))
		f, err := os.Open(path)
		check(err)
		_, err = f.Seek(offset, io.SeekStart)
		check(err)
		return f
	}
	pipe := func(text string, ended bool) *os.File {
		r, w, err := os.Pipe()
		check(err)
		t.Cleanup(func() { _ = w.Close() })
		if text != "" {
			_, err = w.WriteString(text)
			check(err)
		}
		if ended {
			check(w.Close())
		}
		return r
	}
	null, err := os.Open(os.DevNull)
	check(err)

	for key, tt := range map[string]struct {
		stdin  *os.File
		unread string
	}{
		"a file":                  {file("value", 0), "value"},
		"a pipe":                  {pipe("value", true), "value"},
		"a loop":                  {file("a\nb\n", 2), "b\n"},
		"the last line of a loop": {file("a\nb\n", 4), ""},
		"an empty file":           {file("", 0), ""},
		"an empty pipe":           {pipe("", true), ""},
		"the open pipe of ssh":    {pipe("", false), ""},
		"no input":                {null, ""},
	} {
		kv := func(command string, args ...string) (int, string) {
			var out strings.Builder
			c := &cli.Env{Tasks: tasks, Stdin: tt.stdin, Stdout: io.Discard, Stderr: &out, Getenv: func(string) string { return "" }}
			code := c.Run(t.Context(), append([]string{"kv", command, rpc, key}, args...))
			return code, out.String()
		}
		if tt.unread == "" {
			if code, stderr := kv("put"); code != 0 || stderr != "" {
				t.Errorf("%s: got %d, %s", key, code, stderr)
			}
		} else {
			if code, stderr := kv("put"); code != 1 {
				t.Errorf("%s: got %d, %s", key, code, stderr)
			}
			if code, _ := kv("get"); code == 0 {
				t.Errorf("%s: the key was created", key)
			}
			if code, stderr := kv("put", ""); code != 0 || stderr != "" {
				t.Errorf("%s, with an empty value: got %d, %s", key, code, stderr)
			}
			if rest, _ := io.ReadAll(tt.stdin); string(rest) != tt.unread {
				t.Errorf("%s: the commands have left %q of the input", key, rest)
			}
		}
		check(tt.stdin.Close())
	}
}
