package access

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAdminGroupAppliesToOpenConnections(t *testing.T) {
	t.Parallel()
	lookups := 0
	config := func(group string) Config {
		return Config{Default: Operate, AdminGroup: group, Admins: func(net.Conn) User {
			lookups++
			return User{Name: "alice", Admin: group == "ops"}
		}}
	}
	g, err := New(Config{Default: Operate})
	if err != nil {
		t.Fatal(err)
	}
	client, closed := Client{Local: true, Peer: &Peer{}}, false
	defer g.Watch(client, g.Caller(client), func() { closed = true })()
	for _, group := range []string{"ops", "ops", "others"} {
		commit, err := g.Prepare(config(group))
		if err != nil || closed {
			t.Fatalf("before %s: closed is %t, %v", group, closed, err)
		}
		commit()
	}
	if !closed || lookups != 2 {
		t.Errorf("closed is %t after %d lookups", closed, lookups)
	}
}

func TestWatchOfAnOutdatedCaller(t *testing.T) {
	t.Parallel()
	g, err := New(Config{Default: Read})
	if err != nil {
		t.Fatal(err)
	}
	closed := false
	if g.Watch(Client{Local: true}, Caller{Level: Operate}, func() { closed = true })(); !closed {
		t.Error("the client keeps the rights from before a change")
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

// isOpen watches a connection of a client. The result reports whether it is still open.
func isOpen(t *testing.T, g *Guard, client Client) func() bool {
	var closed atomic.Int32
	t.Cleanup(g.Watch(client, g.Caller(client), func() { closed.Add(1) }))
	return func() bool {
		if closed.Load() > 1 {
			t.Error("a connection was closed twice")
		}
		return closed.Load() == 0
	}
}

// reload applies new settings.
func reload(t *testing.T, g *Guard, cfg Config) {
	t.Helper()
	commit, err := g.Prepare(cfg)
	if err != nil {
		t.Fatal(err)
	}
	commit()
}

// afterOneSecond advances virtual time by the interval within which changes must apply.
func afterOneSecond() {
	time.Sleep(time.Second)
	synctest.Wait()
}

func TestMissingTokensFileIsAnError(t *testing.T) {
	t.Parallel()
	cfg := Config{TokensFile: filepath.Join(t.TempDir(), "tokens"), Default: Operate}
	if _, err := New(cfg); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("at the start: got %v", err)
	}
}

func TestNewSettingsApplyOnlyAtTheCommit(t *testing.T) {
	t.Parallel()
	g := newGuard(t, Config{Default: Read})
	local := Client{Local: true}
	commit, err := g.Prepare(Config{Default: Operate})
	if err != nil || g.Caller(local).Level != Read {
		t.Fatalf("before the commit: got %+v, %v", g.Caller(local), err)
	}

	commit()
	if got := g.Caller(local); got.Level != Operate {
		t.Errorf("after the commit: got %+v", got)
	}
}

func TestConnectionEndsIfItsUserLosesPrivileges(t *testing.T) {
	t.Parallel()
	g := newGuard(t, Config{Default: Write})
	open := isOpen(t, g, Client{Local: true, Peer: &Peer{}})

	// The level stays Write.
	reload(t, g, Config{Default: Write, Admins: func(net.Conn) User { return User{Name: "u"} }})
	g.Check()
	if open() {
		t.Error("the connection keeps its privileges")
	}
}

func TestConnectionEndsOnlyIfItsScopeChanges(t *testing.T) {
	t.Parallel()
	for label, stays := range map[string]bool{
		"ci?level=write&key=a none":        true,
		"renamed?level=write&key=a none":   true,
		"ci?level=write&key=b none":        false,
		"ci?level=write&key-prefix=a none": false,
		"ci?level=read&key=a none":         false,
		"ci write":                         false,
	} {
		path := filepath.Join(t.TempDir(), "tokens")
		hash := fmt.Sprintf(" %x", sha256.Sum256([]byte("secret")))
		writeFile(t, path, "ci?level=write&key=a none"+hash)
		g := newGuard(t, Config{TokensFile: path})
		open := isOpen(t, g, Client{Token: "secret"})

		writeFile(t, path, label+hash)
		reload(t, g, Config{TokensFile: path})
		if open() != stays {
			t.Errorf("%s: open is %t", label, open())
		}
	}
}

func TestChangedFileAppliesWithinASecond(t *testing.T) {
	t.Parallel()
	path, secrets := tokensFile(t, Token{Name: "a", Level: Read})
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(t, Config{TokensFile: path})
		added, errAdd := Add(path, "b", Write)
		if err := errors.Join(errAdd, Remove(path, "a")); err != nil {
			t.Fatal(err)
		}

		afterOneSecond()
		if got := g.Caller(Client{Token: secrets["a"]}); got.Level != None {
			t.Errorf("the removed token: got %+v", got)
		}
		if got := g.Caller(Client{Token: added}); got.Level != Write {
			t.Errorf("the added token: got %+v", got)
		}
	})
}

// The search for removed tokens pauses without connections. It must run while any has a token.
func TestRemovedTokenEndsItsConnectionAfterOthersHaveClosed(t *testing.T) {
	t.Parallel()
	path, secrets := tokensFile(t, Token{Name: "a", Level: Read})
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(t, Config{TokensFile: path, Default: Read})
		withToken := Client{Token: secrets["a"]}
		shortConnections := func() {
			for _, client := range []Client{{Local: true}, withToken} {
				stop := g.Watch(
					client,
					g.Caller(client),
					func() { t.Error("a closed connection is watched") },
				)
				stop()
				stop()
			}
		}

		shortConnections()
		afterOneSecond()
		open := isOpen(t, g, withToken)
		shortConnections()
		if err := Remove(path, "a"); err != nil {
			t.Fatal(err)
		}

		// New connections must not delay the search.
		time.Sleep(time.Second / 2)
		openLater := isOpen(t, g, withToken)
		time.Sleep(time.Second / 2)
		synctest.Wait()
		if open() || openLater() {
			t.Errorf("open: %t and %t", open(), openLater())
		}
	})
}

func TestEachErrorOfTheFileIsReportedOnce(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	writeFile(t, path, "")
	synctest.Test(t, func(t *testing.T) {
		reports := 0
		g := newGuard(t, Config{TokensFile: path, Failed: func(error) { reports++ }})
		withoutCallback := newGuard(t, Config{TokensFile: path})
		withoutFile := newGuard(t, Config{Secret: "auth", Failed: func(err error) { t.Error(err) }})

		for i, step := range []struct {
			text    string
			reports int // so far
		}{{"damaged", 1}, {"damaged", 1}, {"\ndamaged", 2}, {"", 2}, {"\ndamaged", 3}} {
			writeFile(t, path, step.text)
			afterOneSecond()
			for _, g := range []*Guard{g, withoutCallback, withoutFile} {
				g.Caller(Client{Token: "any"})
			}
			if reports != step.reports {
				t.Errorf("step %d: got %d reports, want %d", i, reports, step.reports)
			}
		}
	})
}
