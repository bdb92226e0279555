package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvfile"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/dnsserver/dnssec"
)

// A savedChange is a command, and another one whose output proves its effect. DIR is the folder.
type savedChange struct{ do, probe, want string }

// crashHost runs commands with the files of a folder.
type crashHost struct {
	t     *testing.T
	dir   string
	agent *agent.Agent
}

func (h *crashHost) start(change func(cfg *agent.Config, dir string)) {
	h.agent = agenttest.Start(h.t, "a", func(cfg *agent.Config) {
		cfg.DataDir, cfg.HTTPAddr = filepath.Join(h.dir, "data"), "127.0.0.1:0"
		change(cfg, h.dir)
	})
	agenttest.WaitMembers(h.t, h.agent, 1, "alive")
}

// run also knows "PUT PATH BODY" for the HTTP API.
func (h *crashHost) run(line string) (output string, ok bool) {
	args := strings.Fields(strings.ReplaceAll(line, "DIR", h.dir))
	if args[0] == http.MethodPut {
		req, _ := http.NewRequestWithContext(h.t.Context(), args[0], "http://"+h.agent.HTTPAddr().String()+args[1], strings.NewReader(args[2]))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			h.t.Fatal(err)
		}
		defer resp.Body.Close()
		return resp.Status, resp.StatusCode == http.StatusOK
	}
	var out bytes.Buffer
	c := &cli.Env{Tasks: tasks, Stdout: &out, Stderr: &out, Getenv: func(name string) string {
		if name == "GOSSIP_RPC_ADDR" && h.agent != nil {
			return h.agent.RPCAddr()
		}
		return ""
	}}
	code := c.Run(h.t.Context(), args)
	return out.String(), code == 0
}

func (h *crashHost) must(line string) string {
	h.t.Helper()
	output, ok := h.run(line)
	if !ok {
		h.t.Fatalf("%s: %s", line, output)
	}
	return output
}

func (h *crashHost) await(line string) {
	h.t.Helper()
	var output string
	agenttest.Poll(h.t, line, func() (ok bool) { output, ok = h.run(line); return ok }, func() string { return output })
}

// verify checks that the confirmed changes are in effect. The next one may be, too.
func (h *crashHost) verify(changes []savedChange, im crash.Image) {
	want := map[string]string{}
	for i, c := range changes {
		if i < im.Confirmed {
			want[c.probe] = c.want
		} else if i == im.Confirmed && want[c.probe] != "" {
			want[c.probe] += "|" + c.want
		}
	}
	for probe, pattern := range want {
		if im.PowerFailure && (strings.Contains(pattern, "passing") || strings.Contains(pattern, "warning")) {
			pattern += "|TTL expired" // the deadline is in checks.json, which is not synced
		}
		if output, _ := h.run(probe); !regexp.MustCompile(pattern).MatchString(output) {
			h.t.Errorf("%s: got %q, want %q", probe, output, pattern)
		}
	}
}

// wantNoDebris fails if a file was damaged, or a temporary one has stayed.
func wantNoDebris(t *testing.T, im crash.Image) {
	t.Helper()
	err := filepath.WalkDir(im.Dir, func(path string, _ fs.DirEntry, err error) error {
		measuredAgain := im.PowerFailure && filepath.Base(path) == "checks.json.damaged"
		if ext := filepath.Ext(path); !measuredAgain && (ext == ".damaged" || ext == ".tmp" || ext == ".new") {
			t.Errorf("there is %s", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// manyServices makes an agent append its changes of services to the journal.
func manyServices(cfg *agent.Config, _ string) {
	for n := range 20 {
		s := definition.Service{Name: fmt.Sprint("other", n)}
		s.Complete()
		cfg.Services = append(cfg.Services, s)
	}
}

const crashKey1, crashKey2 = "MTExMTExMTExMTExMTExMQ==", "MjIyMjIyMjIyMjIyMjIyMg=="

// After a crash at any step, the agent starts and has all confirmed changes.
func TestCrashOfAgent(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	tags := []savedChange{
		{"tags -set x=1", "members", "x=1"},
		{"tags -set x=2", "members", "x=2"},
		{"tags -delete x", "members", `alive\s*$`},
	}
	for name, tt := range map[string]struct {
		settings func(cfg *agent.Config, dir string)
		changes  []savedChange
	}{
		"entries": {changes: []savedChange{
			{"kv put a one", "kv get a", "^one"},
			{"kv put a two", "kv get a", "^two"},
			{"kv protect b", "kv put b x", "protected"},
			{"kv rm a", "kv get a", "^Error"},
		}},
		"services and checks": {changes: []savedChange{
			{`PUT /v1/agent/service/register {"Name":"web","Port":80,"Check":{"TTL":"1h"}}`, "service ls", "critical"},
			{"PUT /v1/agent/check/pass/service:web -", "service ls", "passing"},
			{"PUT /v1/agent/check/warn/service:web -", "service ls", "warning"},
			{"service maintenance web on", "service ls", "maintenance"},
			{"service rm web", "service ls", `^$|No `},
		}},
		"many services": {manyServices, []savedChange{
			{`PUT /v1/agent/service/register {"Name":"web","Port":80,"Check":{"TTL":"1h"}}`, "service ls web", "critical"},
			{"PUT /v1/agent/check/warn/service:web -", "service ls web", "warning"},
			{"service register -name db -port 81", "service ls db", ":81"},
			{"service register -name db -port 82", "service ls db", ":82"},
			{"service rm web", "service ls web", "no service"},
			{"service maintenance db on", "service ls db", "maintenance"},
			{"service rm db", "service ls db", "no service"},
		}},
		"tag changes": {changes: tags},
		"tags file":   {func(cfg *agent.Config, dir string) { cfg.TagsFile = filepath.Join(dir, "tags") }, tags},
		"keyring": {func(cfg *agent.Config, dir string) { cfg.KeyringFile = filepath.Join(dir, "keys") }, []savedChange{
			{"keys -install " + crashKey2, "keys -list", crashKey2},
			{"keys -use " + crashKey2, "keys -remove " + crashKey2, "primary"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := func(t *testing.T, dir string) *crashHost {
				h := &crashHost{t: t, dir: dir}
				if tt.settings == nil {
					tt.settings = func(*agent.Config, string) {}
				}
				if _, err := os.Stat(filepath.Join(dir, "keys")); name == "keyring" && errors.Is(err, fs.ErrNotExist) {
					h.must("keys init -key " + crashKey1 + " DIR/keys")
				}
				h.start(tt.settings)
				return h
			}
			crash.Test(t, func(dir string, confirm func()) {
				h := start(t, dir)
				for _, c := range tt.changes {
					h.must(c.do)
					confirm()
				}
			}, func(t *testing.T, im crash.Image) {
				h := start(t, im.Dir)
				h.verify(tt.changes, im)
				agenttest.Stop(t, h.agent)
				wantNoDebris(t, im)
			})
		})
	}
}

func TestCrashOfTokenCommands(t *testing.T) {
	t.Parallel()
	const file = " -tokens-file DIR/tokens "
	changes := []savedChange{
		{"token new" + file + "-level read one", "token ls" + file, "one"},
		{"token new" + file + "-level read two", "token ls" + file, "(?s:one.*two)"},
		{"token rm" + file + "one", "token ls" + file, `^(NAME.*\n)?two`},
	}
	crash.Test(t, func(dir string, confirm func()) {
		for _, c := range changes {
			(&crashHost{t: t, dir: dir}).must(c.do)
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		h := &crashHost{t: t, dir: im.Dir}
		h.verify(changes, im)
		h.must("token new" + file + "-level read three")
		wantNoDebris(t, im)
	})
}

func TestCrashOfDNSKeygen(t *testing.T) {
	t.Parallel()
	crash.Test(t, func(dir string, confirm func()) {
		(&crashHost{t: t, dir: dir}).must("dns keygen -dir DIR")
		confirm()
	}, func(t *testing.T, im crash.Image) {
		if im.Confirmed == 0 { // no setting has the name of the key yet
			(&crashHost{t: t, dir: im.Dir}).must("dns keygen -dir DIR")
			return
		}
		keys, _ := filepath.Glob(filepath.Join(im.Dir, "*.key"))
		if len(keys) != 1 {
			t.Fatalf("the keys are %q", keys)
		}
		if _, err := dnssec.Load(os.ReadFile, keys[0]); err != nil {
			t.Error(err)
		}
	})
}

// An agent that takes another store has its own entries in the old store or in a file, and never a mix.
func TestCrashOfAdoption(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	alone := func(*agent.Config, string) {}
	crash.Test(t, func(dir string, confirm func()) {
		h := &crashHost{t: t, dir: dir}
		h.start(alone)
		h.must("kv put own x")
		peer := &crashHost{t: t, agent: agenttest.Start(t, "peer", func(cfg *agent.Config) { cfg.StartJoin = []string{h.agent.GossipAddr()} })}
		peer.await("kv get own") // a store that has never had a peer would be merged
		peer.must("kv put shared x")
		h.await("kv get shared")
		agenttest.Stop(t, peer.agent)
		agenttest.Stop(t, h.agent)
		confirm()
		other := &crashHost{t: t, agent: agenttest.Start(t, "other", nil)}
		other.must("kv put foreign x")
		h.agent = agenttest.Start(t, "a", func(cfg *agent.Config) {
			cfg.DataDir, cfg.KVConflict, cfg.StartJoin = filepath.Join(dir, "data"), config.ConflictAdopt, []string{other.agent.GossipAddr()}
		})
		h.await("kv get foreign")
		agenttest.Stop(t, h.agent)
		confirm()
	}, func(t *testing.T, im crash.Image) {
		dir, store := filepath.Join(im.Dir, "data", "a"), kv.New(kv.Config{Limit: 1 << 20})
		file, err := kvfile.Open(kvfile.Config{Path: filepath.Join(dir, "kv.db"), Store: store, Log: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		file.Run(ended)
		var aside []byte
		if files, _ := filepath.Glob(filepath.Join(dir, "entries-*.json")); len(files) > 0 {
			aside, _ = os.ReadFile(files[0])
		}
		own, foreign := store.Get("own") != nil, store.Get("foreign") != nil
		exported := json.Valid(aside) && bytes.Contains(aside, []byte(`"own"`))
		if own && foreign || im.Confirmed > 0 && !own && !exported || im.Confirmed > 1 && !foreign {
			t.Errorf("own entry: %t, foreign entry: %t, set aside: %s", own, foreign, aside)
		}
	})
}
