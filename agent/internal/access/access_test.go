package access

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/format"
)

func TestTokens(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	reader, err := Add(path, "grafana", Read)
	if err != nil {
		t.Fatal(err)
	}
	operator, err := Add(path, "ops@example", Operate)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Add(path, "grafana", Write); err == nil || !strings.Contains(err.Error(), "exists") {
		t.Errorf("second token of a name: got %v, want an error", err)
	}
	if _, err := Add(path, "a b", Write); err == nil {
		t.Error("a name with a space was accepted")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(path); info.Mode().Perm() != 0o600 || strings.Contains(string(data), reader) {
		t.Errorf("the file has mode %v and contains %s", info.Mode(), data)
	}
	g, err := New(Config{TokensFile: path, Secret: "rpc-secret", Default: Read})
	if err != nil {
		t.Fatal(err)
	}
	for secret, want := range map[string]Level{"": Read, reader: Read, operator: Operate, "rpc-secret": Operate, reader + "x": None, "grafana": None} {
		if got := g.Caller(Client{Token: secret, Local: true}).Level; got != want {
			t.Errorf("level of %.4q...: got %v, want %v", secret, got, want)
		}
	}
}

func TestNoTokens(t *testing.T) {
	t.Parallel()
	g, err := New(Config{Default: Operate})
	if err != nil || g.Caller(Client{Token: "", Local: true}).Level != Operate || g.Caller(Client{Token: "any", Local: true}).Level != Operate || g.Caller(Client{Token: "", Local: false}).Level != None {
		t.Errorf("without tokens, local clients should have the default level, got %v %v", g.Caller(Client{Token: "any", Local: true}).Level, err)
	}
}

// A deleted token is rejected soon, and a damaged file changes nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	secret, err := Add(path, "a", Write)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		failures := 0
		g, err := New(Config{TokensFile: path, Failed: func(error) { failures++ }})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("a write "+secret), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * checkInterval)
		for range 3 {
			if got := g.Caller(Client{Token: secret, Local: true}).Level; got != Write {
				t.Errorf("with a damaged file: got %v, want write", got)
			}
		}
		if failures != 1 {
			t.Errorf("%d failures were reported, want 1", failures)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * checkInterval)
		if got := g.Caller(Client{Token: secret, Local: true}).Level; got != None {
			t.Errorf("after the deletion: got %v, want none", got)
		}
	})
}

func TestFormat(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("ab", 32)
	for text, want := range map[string]string{
		"a read " + hash: "", "# comment\n\n a operate " + hash + " ": "",
		"a admin " + hash:                     `line 1: unknown level "admin": use none, read, write or operate`,
		"\na read":                            "line 2: " + errFormat.Error(),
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

func TestWatch(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	a, errA := Add(path, "a", Read)
	b, errB := Add(path, "b", Read)
	synctest.Test(t, func(t *testing.T) {
		g, err := New(Config{TokensFile: path})
		if err := errors.Join(errA, errB, err); err != nil {
			t.Fatal(err)
		}
		revoked := make(chan string, 3)
		g.Watch(Client{Token: a}, g.Caller(Client{Token: a}), func() { revoked <- "stopped" })()
		defer g.Watch(Client{Token: a}, g.Caller(Client{Token: a}), func() { revoked <- "a" })()
		defer g.Watch(Client{Token: b}, g.Caller(Client{Token: b}), func() { revoked <- "b" })()
		expect := func(name string, err error) {
			time.Sleep(checkInterval)
			synctest.Wait()
			if err != nil || len(revoked) != 1 || <-revoked != name {
				t.Fatalf("want only token %s revoked; error: %v", name, err)
			}
		}
		expect("a", Remove(path, "a"))
		expect("b", os.Remove(path))
	})
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	g, err := New(Config{Secret: "s", Default: Operate, Names: map[string]Level{"r": Read, "w": Write}})
	if err != nil {
		t.Fatal(err)
	}
	verified := func(name string, dns ...string) *tls.ConnectionState {
		return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{
			{Subject: pkix.Name{CommonName: name}, DNSNames: dns}, {Subject: pkix.Name{CommonName: "w"}},
		}}}
	}
	for name, c := range map[string]struct {
		client Client
		want   Level
	}{
		"common name":  {Client{TLS: verified("r")}, Read},
		"DNS name":     {Client{TLS: verified("r", "x", "w")}, Write},
		"other name":   {Client{TLS: verified("x", "*")}, None},
		"on this host": {Client{TLS: verified("r"), Local: true}, Read},
		"with a token": {Client{TLS: verified("r"), Token: "s"}, Operate},
		"wrong token":  {Client{TLS: verified("r"), Token: "x"}, None},
		"not verified": {Client{TLS: &tls.ConnectionState{PeerCertificates: verified("r").VerifiedChains[0]}}, None},
	} {
		if got := g.Caller(c.client).Level; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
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

func TestSpaceAroundAToken(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	token, err := Add(path, "ci", Write)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		rpcAuth, sent string
		want          Level
	}{
		{"", token + "\n", Write},
		{"", " " + token + "\r\n", Write},
		{"", "\n", None},
		{"secret", "secret\n", Operate},
		{"secret ", "secret ", Operate},
		{"secret ", "secret", None},
	} {
		g, err := New(Config{TokensFile: path, Secret: tt.rpcAuth, Default: Operate})
		if err != nil {
			t.Fatal(err)
		}
		if got := g.Caller(Client{Token: tt.sent, Local: true}).Level; got != tt.want {
			t.Errorf("%q with rpc_auth %q: got %v, want %v", tt.sent, tt.rpcAuth, got, tt.want)
		}
	}
}
