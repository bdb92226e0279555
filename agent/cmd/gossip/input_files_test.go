package main

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/x/textfile"
)

// saved has the ways in which editors and shells save a text.
var saved = map[string]func(string) []byte{
	"plain":  func(text string) []byte { return []byte(text) },
	"BOM":    func(text string) []byte { return []byte("\uFEFF" + text) },
	"CR":     func(text string) []byte { return []byte(strings.ReplaceAll(text, "\n", "\r")) },
	"spaces": func(text string) []byte { return []byte(strings.ReplaceAll(text, "\n", " \n") + " \n") },
	"PowerShell": func(text string) []byte {
		data, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\uFEFF"+strings.ReplaceAll(text, "\n", "\r\n"))))
		return data
	},
}

func runInProcess(t *testing.T, stdin []byte, args ...string) (code int, output string) {
	t.Helper()
	var out harness.Buffer
	c := &cli.Env{Tasks: tasks, Stdin: bytes.NewReader(stdin), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	code = c.Run(t.Context(), args)
	return code, out.String()
}

// TestSavedFiles: each kind of file gives the same result however it is saved, and has a size limit.
func TestSavedFiles(t *testing.T) {
	t.Parallel()
	const secret = "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s="
	const check = "agent -check -node a -bind 127.0.0.1 -data-dir DIR "
	must := func(text []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	cert, key, _ := certificate.Files(t)
	_, signer := runInProcess(t, nil, "dns", "keygen", "-dir", t.TempDir())
	signer = strings.TrimSpace(signer)
	a := agenttest.Start(t, "a", nil)
	rpc := " -rpc-addr " + a.RPCAddr()
	tls := " -dns-tls-addr 127.0.0.1:0 -https-addr 127.0.0.1:0 -tls-client-level a=read"
	for _, tt := range []struct{ file, text, command, want string }{
		{"a.JSON", "{\n\"tags\": {\"é\": 1}}\n", check + "-config-dir DIR", "line 2: 'tags[é]' expected a string"},
		{"a.HCL", "# a\nbogus = 1\n", check + "-config-file FILE", "line 2: invalid keys: bogus"},
		{"keyring", "[\n\"" + secret + "\"]\n", check + "-keyring-file FILE", "is valid"},
		{"key", secret + "\n", "keys init -key - DIR/new", "new"},
		{"tags", "{\n\"a\": 1}\n", check + "-tags-file FILE", "line 2: expected a string, got a number"},
		{"tokens", "# a\nci read " + strings.Repeat("ab", 32) + "\n", "token ls -tokens-file FILE", "ci"},
		{"token", " \n", "members -token-file FILE" + rpc, "is empty"},
		{"web.Hcl", "# a\nservice {\nname = \"web\"\n}\n", "service register FILE" + rpc, "Registered web"},
		{"web.json", "{\n\"name\": \"web\"}\n", "service register FILE" + rpc, "Registered web"},
		{"web", "{\n\"name\": \"web\"}\n", "service register -" + rpc, "Registered web"},
		{"bad.json", `{"name": "web", "prot": 1}`, "service register FILE" + rpc, `bad.json: service "web": prot: unknown field`},
		{"export", "[\n{\"key\": \"_é\", \"value\": \"\"}]\n", "kv import FILE" + rpc, `line 2, key "_é"`},
		{"members", `{"members": [{"name": "a", "addr": "10.0.0.1", "status": "alive"}]}`, "dns export -members-file FILE", "10.0.0.1"},
		{"tsig", "# a\nkey k {\nalgorithm hmac-sha256;\nsecret \"" + secret + "\";\n};\n", check + "-dns-tsig-keys FILE", "is valid"},
		{"cookies", "# a\n" + strings.Repeat("ab", 16) + "\n", check + "-dns-cookie-file FILE", "is valid"},
		{"k.key", must(os.ReadFile(signer + ".key")), "dns ds FILE", "DS"},
		{"k.private", must(os.ReadFile(signer + ".private")), check + "-dns-dnssec-key FILE", "is valid"},
		{"all.pem", must(os.ReadFile(cert)) + must(os.ReadFile(key)), check + "-tls-cert FILE -tls-key FILE -tls-client-ca FILE" + tls, "is valid"},
	} {
		for variant, save := range saved {
			dir := t.TempDir()
			path := filepath.Join(dir, tt.file)
			must(nil, os.WriteFile(filepath.Join(dir, "k.key"), save(must(os.ReadFile(signer+".key"))), 0o600))
			must(nil, os.WriteFile(path, save(tt.text), 0o600))
			args := strings.Fields(tt.command)
			for i := range args {
				args[i] = strings.NewReplacer("DIR", dir, "FILE", path).Replace(args[i])
			}
			if _, out := runInProcess(t, save(tt.text), args...); !strings.Contains(out, tt.want) {
				t.Errorf("%s, %s: got %q, want %q", tt.file, variant, out, tt.want)
			}
			if variant != "plain" || tt.file == "export" || tt.file == "members" { // these have higher limits
				continue
			}
			must(nil, os.Truncate(path, textfile.MaxSize+1))
			if code, out := runInProcess(t, tooLarge, args...); code != 1 || !strings.Contains(out, "larger than the limit of 16 MiB") {
				t.Errorf("%s, too large: got %d, %q", tt.file, code, out)
			}
		}
	}

	value := saved["PowerShell"]("a\n")
	runInProcess(t, value, "kv", "put", "-rpc-addr", a.RPCAddr(), "k", "-")
	if _, out := runInProcess(t, nil, "kv", "get", "-rpc-addr", a.RPCAddr(), "k"); out != string(value) {
		t.Errorf("the value of an entry has changed to %q", out)
	}
}

var tooLarge = make([]byte, textfile.MaxSize+1)
