package access

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// store stands for the entries of a cluster.
type store map[string]string

func (s store) write(records ...Record) {
	for _, r := range records {
		s[r.Key] = r.Value
	}
}

func (s store) create(t *testing.T, token Token) (secret string) {
	t.Helper()
	r, _, secret, err := ReadRecords(s).Create(token)
	if err != nil {
		t.Fatal(err)
	}
	s.write(r)
	return secret
}

func (s store) revoke(name string) { s.write(Revocation(name, ReadRecords(s).Last(name))...) }

// tokens is for Config.Cluster.
func (s store) tokens() (*ClusterTokens, error) { return ReadRecords(s), nil }

func (s store) caller(secret string) Caller {
	p := policy{Config: Config{Cluster: func() (*ClusterTokens, error) { return ReadRecords(s), nil }}}
	return p.caller(Client{Token: secret})
}

func TestRevocationHoldsInEveryOrder(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "a", Level: Write})
	valid, records := s["a"], Revocation("a", ReadRecords(s).Last("a"))
	if s.caller(secret).Level != Write || strings.Contains(valid, secret) || len(records[0].Value) >= len(valid) {
		t.Fatalf("the token is %q, and its revocation %q", valid, records)
	}
	for name, after := range map[string][]Record{
		"in a full store": records[:1], "the token wins by its version": {records[0], records[1], {"a", valid}},
		"under another name": {records[1], {"b", "b" + valid[1:]}},
	} {
		s := maps.Clone(s)
		if s.write(after...); s.caller(secret).Level != None || len(ReadRecords(s).List()) > 0 {
			t.Errorf("%s: the token is valid", name)
		}
	}
}

func TestRevocationAlsoAppliesToTheFile(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "a", Level: Read})
	p := policy{Config{Cluster: func() (*ClusterTokens, error) { return ReadRecords(s), nil }}, ReadRecords(s).List()}
	if s.revoke("a"); p.caller(Client{Token: secret}).Level != None {
		t.Error("the copy in the file is valid")
	}
}

func TestTokenOfALaterRelease(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "a", Level: Write, Scope: &Scope{Events: []string{"e"}}})
	s["a"], s["b"], s["c/d"] = strings.Replace(s["a"], "event=", "planet=", 1), "another format", ""
	if list := ReadRecords(s).List(); len(list) != 2 || s.caller(secret).Level != None || s.caller("another format").Level != None {
		t.Errorf("got %+v", list)
	}
	if _, err := ReadRecords(s).Export(); err == nil {
		t.Error("the export has left out a token")
	}
	s.revoke("b")
	if lines, err := ReadRecords(s).Export(); err != nil || len(lines) != 2 || lines[0] != s["a"] {
		t.Errorf("got %q, %v", lines, err)
	}
}

func TestImportTokens(t *testing.T) {
	t.Parallel()
	s, secrets := store{}, map[string]string{}
	for _, name := range []string{"equal", "rotated", "revoked-before", "revoked-after", "replaced"} {
		secrets[name] = s.create(t, Token{Name: name, Level: Read, Scope: &Scope{Keys: []string{"a b/"}}})
	}
	older := maps.Clone(s)
	s.revoke("revoked-before")
	s.revoke("rotated")
	secrets["rotated-new"] = s.create(t, Token{Name: "rotated", Level: Read})
	backup, err := ReadRecords(s).Export()
	if err != nil {
		t.Fatal(err)
	}
	s.revoke("revoked-after")
	s.revoke("replaced")
	secrets["replaced-new"] = s.create(t, Token{Name: "replaced", Level: Read})
	other := store{}
	other.create(t, Token{Name: "equal", Level: Operate})
	const restored = " equal replaced revoked-after rotated-new "
	for name, c := range map[string]struct {
		into           store
		changes, valid string
	}{
		"empty": {store{}, "[{equal added} {replaced added} {revoked-after added} {rotated added}]", restored},
		"older": {older, "[{revoked-before revoked} {rotated revoked} {rotated added}]", restored},
		"newer": {s, "[{replaced stays revoked} {revoked-after stays revoked}]", " equal replaced-new rotated-new "},
		"other": {other, "[{equal name taken} {replaced added} {revoked-after added} {rotated added}]", " replaced revoked-after rotated-new "},
	} {
		records, changes, err := ReadRecords(c.into).Import(backup)
		if fmt.Sprint(changes) != c.changes || err != nil {
			t.Errorf("%s: got %v, %v", name, changes, err)
		}
		c.into.write(records...)
		for token, secret := range secrets {
			if got := c.into.caller(secret); (got.Level == Read) != strings.Contains(c.valid, " "+token+" ") {
				t.Errorf("%s: %s is %+v", name, token, got)
			}
		}
		if again, _, _ := ReadRecords(c.into).Import(backup); len(again) > 0 {
			t.Errorf("%s: a second import writes %q", name, again)
		}
	}
	for _, line := range []string{"", "secret", "a/b read " + strings.Repeat("ab", 32), "a revoked 12"} {
		if records, _, err := ReadRecords(nil).Import(append(backup, line)); err == nil || len(records) > 0 || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %q, %v", line, records, err)
		}
	}
}

func TestUncheckedTokens(t *testing.T) {
	t.Parallel()
	s := store{}
	valid, revoked := s.create(t, Token{Name: "a", Level: Read}), s.create(t, Token{Name: "b", Level: Read})
	s.revoke("b")
	for want, tokens := range map[string]*ClusterTokens{"read none unchecked operate": ReadRecords(s), "unchecked unchecked unchecked operate": nil} {
		p := policy{Config: Config{Secret: "auth", Cluster: func() (*ClusterTokens, error) { return tokens, errors.New("isolated") }}}
		var got []string
		for _, secret := range []string{valid, revoked, "unknown", "auth"} {
			if c := p.caller(Client{Token: secret}); c.Unchecked && c.Level == None {
				got = append(got, "unchecked")
			} else {
				got = append(got, c.Level.String())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

// The file counts before the cluster, and also while the agent may lack tokens of the cluster.
func TestTokenOfTheFileWinsOverItsCopyInTheCluster(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "cluster", Level: Operate})
	hash := ReadRecords(s).List()[0].hash

	for _, tokens := range []*ClusterTokens{ReadRecords(s), nil} {
		incomplete := func() (*ClusterTokens, error) { return tokens, errors.New("isolated") }
		for _, level := range []Level{Read, None} {
			p := policy{Config{Cluster: incomplete}, []Token{{Name: "file", Level: level, hash: hash}}}
			if got := p.caller(Client{Token: secret}); got != (Caller{Name: "file", Level: level}) {
				t.Errorf("with the level %s in the file: got %+v", level, got)
			}
		}
	}
}

func TestExpiredTokenOfTheClusterHasNoLevel(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "a", Level: Write, Expires: time.Unix(1e9, 0)})
	if got := s.caller(secret); got.Level != None || got.Unchecked {
		t.Errorf("got %+v", got)
	}
}

func TestTokenUnderTheKeyOfAnotherNameHasNoLevel(t *testing.T) {
	t.Parallel()
	s := store{}
	secret := s.create(t, Token{Name: "a", Level: Write})
	if got := (store{"b": s["a"]}).caller(secret); got.Level != None {
		t.Errorf("got %+v", got)
	}
}

func TestNameOfATokenIsFreeOnlyAfterItsRevocation(t *testing.T) {
	t.Parallel()
	s := store{}
	token := Token{Name: "a", Level: Read}
	record, hash, _, err := ReadRecords(s).Create(token)
	if c := ReadRecords(s); err != nil || c.Last("a") != "" || c.State(hash) != Unknown {
		t.Fatalf("before: the last hash is %q, and the state %q; %v", c.Last("a"), c.State(hash), err)
	}

	s.write(record)
	c := ReadRecords(s)
	if _, _, _, err := c.Create(token); err == nil || c.Last("a") != hash || c.State(hash) != Valid {
		t.Errorf("valid: the last hash is %q, and the state %q; %v", c.Last("a"), c.State(hash), err)
	}

	// Each of the two records is enough.
	for _, record := range Revocation("a", hash) {
		revoked := maps.Clone(s)
		revoked.write(record)
		c := ReadRecords(revoked)
		if _, _, _, err := c.Create(token); err != nil || c.Last("a") != hash || c.State(hash) != Revoked {
			t.Errorf("%q: the last hash is %q, and the state %q; %v", record, c.Last("a"), c.State(hash), err)
		}
	}
}

func TestClusterRejectsInvalidTokens(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("a", 128)
	for _, tt := range []struct {
		token Token
		valid bool
	}{
		{Token{Name: longest}, true},
		{Token{Name: longest + "a"}, false},
		{Token{Name: "a/b"}, false}, // would be the key of a revocation
		{Token{Name: "a", Scope: &Scope{}}, false},
	} {
		if _, _, _, err := ReadRecords(nil).Create(tt.token); (err == nil) != tt.valid {
			t.Errorf("%+v: got %v", tt.token, err)
		}
	}
}

func TestTokensAreListedAndExportedInOrder(t *testing.T) {
	t.Parallel()
	s := store{"a/no-hash": ""} // is neither a token nor a revocation
	var names, lines []string
	for _, name := range strings.Split("abcdefghij", "") {
		for n := range 10 {
			hash := fmt.Sprintf("%063x%d", name, n)
			s[name+"/"+hash] = ""
			lines = append(lines, name+" revoked "+hash)
		}
		s.create(t, Token{Name: name, Level: Read})
		names = append(names, name)
		lines = append(lines, s[name])
	}

	c := ReadRecords(s)
	if !slices.EqualFunc(c.List(), names, func(t Token, name string) bool { return t.Name == name }) {
		t.Errorf("got the list %v", c.List())
	}
	if got, err := c.Export(); err != nil || !slices.Equal(got, lines) {
		t.Errorf("got the export %q, %v", got, err)
	}
}

// A backup has the tokens of the cluster and those of a file, so its lines can contradict each other.
func TestImportFollowsItsOwnEarlierLines(t *testing.T) {
	t.Parallel()
	x, y := strings.Repeat("ab", 32), strings.Repeat("cd", 32)
	for name, tt := range map[string]struct {
		lines []string
		want  []Record
	}{
		"two tokens of one name": {
			[]string{"a read " + x, "a write " + y},
			[]Record{{"a", "a read " + x}},
		},
		"a token after its revocation": {
			[]string{"a revoked " + x, "b read " + x},
			[]Record{{"a/" + x, ""}},
		},
		"a token before its revocation": {
			[]string{"a read " + x, "a revoked " + x},
			[]Record{{"a", "a read " + x}, {"a", x}, {"a/" + x, ""}},
		},
		"the revocation of an earlier token of the name": {
			[]string{"a read " + x, "a revoked " + y},
			[]Record{{"a", "a read " + x}, {"a/" + y, ""}},
		},
	} {
		c := ReadRecords(nil)
		if got, _, err := c.Import(tt.lines); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, tt.want)
		}
		if !reflect.DeepEqual(c, ReadRecords(nil)) {
			t.Errorf("%s: the tokens in use have changed before any record was stored", name)
		}
	}
}

func TestDescriptionOfATokenKeepsItsLimits(t *testing.T) {
	t.Parallel()
	end := time.Unix(2e9, 0)
	tokens := []Token{
		{Name: "a", Level: Operate},
		{Name: "b", Level: Write, Expires: end, Scope: &Scope{
			Keys: []string{"p/"}, ExactKeys: []string{"k"}, Services: []string{"s"}, Events: []string{"e"},
		}},
	}
	described := []api.Token{
		{Name: "a", Level: "operate"},
		{Name: "b", Level: "write", Expires: end, Scope: &api.TokenScope{
			KeyPrefixes: []string{"p/"}, Keys: []string{"k"}, Services: []string{"s"}, Events: []string{"e"},
		}},
	}
	if got := Describe(tokens); !reflect.DeepEqual(got, described) {
		t.Errorf("got %+v, want %+v", got, described)
	}
	for i, want := range tokens {
		if got, err := Described(described[i]); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}

	if got, err := Described(api.Token{Name: "a", Level: "root"}); err == nil {
		t.Errorf("an unknown level: got %+v", got)
	}
}
