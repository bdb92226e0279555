package access

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitsInTheFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	want := Token{
		Name: "ci", Level: Write, Expires: time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC),
		Scope: &Scope{Keys: []string{"a b&level=operate#?%;ü\u00a0/", "b/"}, ExactKeys: []string{"c"}, Events: []string{"deploy*"}},
	}
	if _, err := AddToken(path, want); err != nil {
		t.Fatal(err)
	}
	for _, scope := range []Scope{{}, {Keys: []string{""}}, {Keys: []string{"a/*"}}, {Services: []string{"a*b"}},
		{ExactKeys: []string{""}}, {ExactKeys: []string{All}}, {Events: []string{"a\nb"}}, {Keys: []string{strings.Repeat("a", maxLabel)}}} {
		if _, err := AddToken(path, Token{Name: "bad", Level: Read, Scope: &scope}); err == nil {
			t.Errorf("accepted: %.50s", &scope)
		}
	}
	tokens, err := ReadFile(path)
	if err != nil || len(tokens) != 1 {
		t.Fatalf("got %v, %v", tokens, err)
	}
	if got := tokens[0]; got.stored != None || !reflect.DeepEqual(Token{Name: got.Name, Level: got.Level, Scope: got.Scope, Expires: got.Expires}, want) {
		t.Errorf("got %+v", got)
	}
}

// A limit of a later release, or a damaged one, must not be ignored or lost.
func TestUnknownLimits(t *testing.T) {
	t.Parallel()
	for _, limits := range []string{
		"level=write&node=a", "level=write&expires=soon", "level=write&service=", "service=a",
		"level=root", "level=write&%", "level=write&level=read", "level=write&key=a&node=a",
		"level=write&expires=0001-01-01T00:00:00Z",
		"level=write&expires=2100-01-01T00:00:00Z&expires=2000-01-01T00:00:00Z",
	} {
		path, line := filepath.Join(t.TempDir(), "tokens"), "ci?"+limits+" none "+strings.Repeat("0", 64)+"\n"
		if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Add(path, "new", Read); err != nil {
			t.Fatal(err)
		}
		tokens, err := ReadFile(path)
		if text, _ := os.ReadFile(path); err != nil || tokens[0].Level != None || !strings.Contains(string(text), line) {
			t.Errorf("%s: got %+v, %v, from %s", limits, tokens, err, text)
		}
	}
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	synctest.Test(t, func(t *testing.T) {
		secret, err := AddToken(path, Token{Name: "ci", Level: Write, Expires: time.Now().Add(10 * time.Second)})
		if err != nil {
			t.Fatal(err)
		}
		g, err := New(Config{TokensFile: path, Default: Operate})
		if err != nil {
			t.Fatal(err)
		}
		revoked := make(chan struct{}, 1)
		defer g.Watch(Client{Token: secret}, g.Caller(Client{Token: secret}), func() { revoked <- struct{}{} })()
		end := time.Now().Add(10 * time.Second).UTC()
		for i, want := range []Caller{{Name: "ci", Level: Write, Expires: end}, {Name: "ci (expired)", Expires: end}} {
			time.Sleep(5 * time.Second)
			synctest.Wait()
			if got := g.Caller(Client{Token: secret, Local: true}); got != want || len(revoked) != i {
				t.Errorf("got %+v and %d revocations, want %+v", got, len(revoked), want)
			}
		}
	})
}

// A token without limits has the plain form of a line.
func TestTokenWithoutLimitsIsStoredWithItsLevel(t *testing.T) {
	t.Parallel()
	label, level, err := Token{Name: "ci", Level: Write}.encode()
	if label != "ci" || level != Write || err != nil {
		t.Errorf("got %q, %v, %v", label, level, err)
	}
}

func TestTokenWithOnlyAScopeNeverExpires(t *testing.T) {
	t.Parallel()
	scope := &Scope{Services: []string{"web", "db-*"}}
	path, secrets := tokensFile(t, Token{Name: "ci", Level: Read, Scope: scope})
	got := newGuard(t, Config{TokensFile: path}).Caller(Client{Token: secrets["ci"]})
	if want := (Caller{Name: "ci", Level: Read, Scope: scope}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLimitsCountOnlyInALineOfTheLevelNone(t *testing.T) {
	t.Parallel()
	if got := decode("ci?level=operate", Read); got.Level != Read {
		t.Errorf("got %+v", got)
	}
}

func TestLongestScopeCanBeRead(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("k", 16<<10-len("ci?key=&level=read"))
	longest := Token{Name: "ci", Level: Read, Scope: &Scope{ExactKeys: []string{key}}}
	path, _ := tokensFile(t, longest)
	if got, err := ReadFile(path); err != nil || !reflect.DeepEqual(got[0].Scope, longest.Scope) {
		t.Errorf("the scope has changed: %v", err)
	}

	longest.Name = "ci2"
	if _, err := AddToken(path, longest); err == nil {
		t.Error("one more byte was accepted")
	}
}
