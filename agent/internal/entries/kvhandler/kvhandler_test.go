package kvhandler

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestSplit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, want string }{
		{"entry:app/=./apply", "[app/] ./apply 0s"},
		{"entry:=./apply --x=1", "[] ./apply --x=1 0s"},
		{"entry:a/,entry:b,splay:30s=./apply", "[a/ b] ./apply 30s"},
		{"./other", "other"},
		{"user:deploy=./entry:x", "other"},
		{"entry:a,user=./apply", `"user" cannot be combined`},
		{"entry:a,splay:soon=./apply", `"soon" is not a duration`},
		{"entry:a", "the command is missing"},
	} {
		specs, others, err := Split([]string{tt.text})
		got := "other"
		switch {
		case err != nil:
			got = err.Error()
		case len(others) == 0:
			got = fmt.Sprint(specs[0].Prefixes, " ", specs[0].Command, " ", specs[0].Splay)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.text, got, tt.want)
		}
	}
}

// host is a node: its store, what its handlers are known to have handled, and the scripts that ran.
type host struct {
	store *kv.Store
	fail  map[string]bool // by value
	took  time.Duration

	mu      sync.Mutex
	handled map[string]kv.Version
	ran     []string
}

func newHost() *host {
	return &host{
		store: kv.New(kv.Config{Writer: "a", Limit: 1 << 20, TombstoneTTL: time.Hour}),
		fail:  map[string]bool{}, handled: map[string]kv.Version{},
	}
}

func (h *host) Handled(string) (map[string]kv.Version, error) { return h.handled, nil }

func (h *host) SetHandled(_, key string, version kv.Version) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handled[key] = version
	return nil
}

func (h *host) run(_ string, env []string, input []byte) (string, error) {
	time.Sleep(h.took)
	h.mu.Lock()
	defer h.mu.Unlock()
	key := strings.TrimPrefix(env[0], "GOSSIP_ENTRY_KEY=")
	if strings.HasSuffix(env[2], "true") {
		input = []byte("deleted")
	}
	h.ran = append(h.ran, key+"="+string(input))
	if h.fail[string(input)] {
		return "no such file", errors.New("exit status 1")
	}
	return "", nil
}

func (h *host) start(t *testing.T, spec string) *Runner {
	t.Helper()
	specs, _, err := Split([]string{spec})
	if err != nil {
		t.Fatal(err)
	}
	return Start(Config{Store: h.store, Marks: h, Run: h.run, Log: hclog.NewNullLogger()}, specs)
}

func (h *host) write(t *testing.T, key, value string) {
	t.Helper()
	if _, err := h.store.Write(time.Now(), kv.Write{Key: key, Value: []byte(value), Delete: value == ""}); err != nil {
		t.Fatal(err)
	}
}

// scripts returns what ran since the last call.
func (h *host) scripts(after time.Duration) string {
	time.Sleep(after)
	h.mu.Lock()
	defer h.mu.Unlock()
	out := strings.Join(h.ran, " ")
	h.ran = nil
	return out
}

func expect(t *testing.T, name, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestRunner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.write(t, "app/old", "1")
		h.write(t, "app/deleted", "1")
		h.write(t, "app/deleted", "")
		h.write(t, "other", "1")
		r := h.start(t, "entry:app/=./apply")
		expect(t, "at the first start", h.scripts(time.Second), "app/old=1")
		h.write(t, "app/x", "1")
		h.write(t, "app/old", "")
		expect(t, "changes", h.scripts(time.Second), "app/x=1 app/old=deleted")
		_ = r.Stop(t.Context())
		h.write(t, "app/x", "2")
		h.write(t, "app/x", "3")
		r = h.start(t, "entry:app/=./apply")
		expect(t, "after a restart, the newest version", h.scripts(time.Second), "app/x=3")

		h.fail["bad"] = true
		h.write(t, "app/x", "bad")
		h.write(t, "app/y", "good")
		expect(t, "a failure does not block others", h.scripts(500*time.Millisecond), "app/x=bad app/y=good")
		if got := r.Status("app/x"); len(got) != 1 || got[0].State != Failed || got[0].Output != "no such file" {
			t.Errorf("status of a failure: got %+v", got)
		}
		expect(t, "repeated after 1, 2, 4 seconds", h.scripts(8*time.Second), "app/x=bad app/x=bad app/x=bad")
		h.write(t, "app/x", "repaired")
		expect(t, "a new version is not delayed", h.scripts(time.Millisecond), "app/x=repaired")

		h.took = time.Minute
		for i := range 5 {
			h.write(t, "app/x", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if got := r.Status("app/x"); len(got) != 1 || got[0].State != Running {
			t.Errorf("status of a running script: got %+v", got)
		}
		expect(t, "a slow script gets the newest version next", h.scripts(time.Hour), "app/x=0 app/x=4")
		_ = r.Stop(t.Context())

		h.handled["app/x"]++
		r = h.start(t, "entry:app/=./apply")
		expect(t, "after a crash that lost the newest version", h.scripts(time.Hour), "")
		_ = r.Stop(t.Context())
	})
}

// TestSplay: on many hosts, the scripts start at different times.
func TestSplay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		r := h.start(t, "entry:,splay:100s=./apply")
		for i := range 100 {
			h.write(t, fmt.Sprint(i), "x")
		}
		early := len(strings.Fields(h.scripts(50 * time.Second)))
		late := len(strings.Fields(h.scripts(51 * time.Second)))
		if early < 20 || late < 20 || early+late != 100 {
			t.Errorf("%d scripts in the first half of the time and %d in the second, want about 50 each", early, late)
		}
		_ = r.Stop(t.Context())
	})
}
