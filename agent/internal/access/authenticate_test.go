package access

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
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
	info, _ := os.Stat(path)
	private := info.Mode().Perm() == 0o600 || runtime.GOOS == "windows" // which has no modes
	if !private || strings.Contains(string(data), reader) {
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

func TestAdmins(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		admin        bool
		defaultLevel Level
		want         string
	}{{true, None, "read services entries scripts events"}, {false, Operate, "read services"}, {false, Read, "read"}, {false, None, ""}} {
		g, err := New(Config{Default: tc.defaultLevel, Admins: func(net.Conn) User { return User{Name: "u", Admin: tc.admin} }})
		if err != nil {
			t.Fatal(err)
		}
		c, got := g.Caller(Client{Local: true, Peer: &Peer{}}), []string{}
		for i, err := range []error{
			Allow(c, See, Entries, ""), Allow(c, Change, Services, ""), Allow(c, Change, Entries, ""), Allow(c, Change, Scripts, ""), Allow(c, Change, Events, ""),
		} {
			if err == nil {
				got = append(got, strings.Fields("read services entries scripts events")[i])
			}
		}
		if strings.Join(got, " ") != tc.want || c.Name != "user:u" || g.Caller(Client{Peer: &Peer{}}).Level != None {
			t.Errorf("%+v: %+v may %v", tc, c, got)
		}
	}
}

// newGuard returns a Guard, or ends the test.
func newGuard(t *testing.T, cfg Config) *Guard {
	t.Helper()
	g, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestLocalTokenWorksOnlyOnThisHost(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]Config{
		"alone":         {LocalToken: "local"},
		"with rpc_auth": {LocalToken: "local", Secret: "auth"},
		"with open RPC": {LocalToken: "local", OpenRPC: true},
	} {
		g := newGuard(t, cfg)
		for _, tt := range []struct {
			client Client
			want   Level
		}{
			{Client{Token: "local", Local: true}, Operate},
			{Client{Token: "local", Local: true, RPC: true}, Operate},
			{Client{Token: "local"}, None},
			{Client{Token: "local", RPC: true}, None},
			{Client{Token: "loca", Local: true}, None},
			{Client{Local: true}, None},
		} {
			if got := g.Caller(tt.client).Level; got != tt.want {
				t.Errorf("%s: %+v has the level %v, want %v", name, tt.client, got, tt.want)
			}
		}
	}
}

func TestOpenRPCAdmitsOnlyRPCClientsWithoutAToken(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		open   bool
		client Client
		want   Level
	}{
		{true, Client{RPC: true}, Operate},
		{true, Client{RPC: true, Local: true}, Operate},
		{true, Client{RPC: true, Local: true, Token: "any"}, None},
		{true, Client{}, None},
		{true, Client{Local: true}, Read},
		{false, Client{RPC: true}, None},
		{false, Client{RPC: true, Local: true}, Read},
	} {
		g := newGuard(t, Config{OpenRPC: tt.open, Default: Read})
		if got := g.Caller(tt.client).Level; got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// A wrong token must not fall back to the rights of a local client, whichever setting has tokens.
func TestWrongTokenHasNoLevel(t *testing.T) {
	t.Parallel()
	path, _ := tokensFile(t, Token{Name: "a", Level: Operate})
	for name, cfg := range map[string]Config{
		"tokens_file":    {TokensFile: path},
		"rpc_auth":       {Secret: "auth"},
		"cluster_tokens": {Cluster: store{}.tokens},
	} {
		cfg.Default = Operate
		got := newGuard(t, cfg).Caller(Client{Token: "wrong", Local: true})
		if got != (Caller{Name: Anonymous}) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestHighestLevelOfASecretWins(t *testing.T) {
	t.Parallel()
	hash := sha256.Sum256([]byte("secret"))
	reader := Token{Name: "reader", Level: Read, hash: hash}
	writer := Token{Name: "writer", Level: Write, hash: hash}
	expired := Token{Name: "expired", Level: Operate, hash: hash, Expires: time.Unix(1, 0)}

	for _, file := range [][]Token{{reader, writer, expired}, {expired, writer, reader}} {
		p := policy{Config{TokensFile: "tokens"}, file}
		if got := p.caller(Client{Token: "secret"}); got != (Caller{Name: "writer", Level: Write}) {
			t.Errorf("with %s first: got %+v", file[0].Name, got)
		}
	}
}

func TestCertificateGetsItsHighestLevel(t *testing.T) {
	t.Parallel()
	names := map[string]Level{"n": None, "r": Read, "w": Write, "o": Operate}
	g := newGuard(t, Config{Default: Operate, Names: names})
	for _, tt := range []struct {
		names []string
		want  Caller
	}{
		{[]string{"n", "r", "w"}, Caller{Name: "w", Level: Write}},
		{[]string{"n"}, Caller{Name: "n"}}, // a listed name replaces the default, even by none
		{[]string{"unlisted"}, Caller{Name: Anonymous, Level: Operate}},
	} {
		state := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{DNSNames: tt.names}}}}
		for range 100 { // the agent reads the names in a random order
			if got := g.Caller(Client{TLS: state, Local: true}); got != tt.want {
				t.Fatalf("%q: got %+v, want %+v", tt.names, got, tt.want)
			}
		}
	}
}

func TestUnknownLocalUserIsUnprivileged(t *testing.T) {
	t.Parallel()
	notFound := func(net.Conn) User { return User{} }
	g := newGuard(t, Config{Default: Operate, Admins: notFound})
	want := Caller{Name: Anonymous, Level: Write, Unprivileged: true}
	for name, peer := range map[string]*Peer{"no connection": nil, "a failed lookup": {}} {
		if got := g.Caller(Client{Local: true, Peer: peer}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestAgentWithoutTokensReportsThatItIgnoresOne(t *testing.T) {
	t.Parallel()
	g := newGuard(t, Config{Default: Write})
	for token, ignored := range map[string]bool{"": false, "any": true} {
		want := Caller{Name: Anonymous, Level: Write, TokenIgnored: ignored}
		if got := g.Caller(Client{Token: token, Local: true}); got != want {
			t.Errorf("%q: got %+v, want %+v", token, got, want)
		}
	}
}
