//go:build long

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// storeAgent is an agent process with a client.
type storeAgent struct {
	*harness.Process
	*client.Client
	bind string
}

func startStoreAgent(t *testing.T, dir, name string, args ...string) storeAgent {
	t.Helper()
	line := []string{"agent", "-node", name, "-bind", "127.0.0.1:0", "-rpc-addr", "127.0.0.1:0", "-dns-addr", "127.0.0.1:0", "-data-dir", dir}
	r := harness.Run(t, programIn(dir, os.Environ(), "gossip", append(line, args...)...))
	if err := r.AwaitOutput("Log data will now stream in"); err != nil {
		t.Fatal(err, r.Output())
	}
	addrs := map[string]string{}
	for _, m := range bannerAddr.FindAllStringSubmatch(r.Output(), -1) {
		addrs[m[1]] = m[2]
	}
	cl, err := client.Dial(t.Context(), client.Config{Addr: addrs["RPC"]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return storeAgent{r, cl, addrs["Bind"]}
}

// storeKeys is more than one transaction of kv.db holds.
const storeKeys = 5000

func (a storeAgent) fill(t *testing.T, prefix string) {
	t.Helper()
	var writes []api.KVWrite
	for i := range storeKeys {
		writes = append(writes, api.KVWrite{Key: fmt.Sprint(prefix, i), Value: []byte("x")})
	}
	if _, err := a.KVWrite(t.Context(), writes...); err != nil {
		t.Fatal(err)
	}
}

// counts returns how many entries of staging and of production an agent has, once it can list them.
func (a storeAgent) counts(t *testing.T) (n [2]int) {
	t.Helper()
	for i, prefix := range []string{"Staging/", "production/"} {
		if err := harness.Until("a list", func() bool {
			list, err := a.KVList(t.Context(), prefix, false)
			n[i] = len(list)
			return err == nil
		}); err != nil {
			t.Fatal(err, a.Output())
		}
	}
	return n
}

// A kill at any step of an adoption or a merge leaves the old store or the new one.
func TestKillWhileConflictEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	exists := func(pattern string) func(string, os.FileInfo) bool {
		return func(dir string, _ os.FileInfo) bool {
			found, _ := filepath.Glob(filepath.Join(dir, pattern))
			return len(found) > 0
		}
	}
	steps := map[string]func(dir string, old os.FileInfo) bool{
		"request": exists("kv.db"),
		"export":  exists("*entries-other-cluster*"),
		"copy":    exists("kv.db.new"),
		"change": func(dir string, old os.FileInfo) bool {
			info, err := os.Stat(filepath.Join(dir, "kv.db.new"))
			return err == nil && info.Size() > old.Size()
		},
		"rename": func(dir string, old os.FileInfo) bool {
			info, err := os.Stat(filepath.Join(dir, "kv.db"))
			return err == nil && !os.SameFile(info, old)
		},
	}
	for command, want := range map[string][2]int{"adopt": {0, storeKeys}, "merge": {storeKeys, storeKeys}} {
		for step, reached := range steps {
			if command == "merge" && step == "export" {
				continue
			}
			t.Run(command+" "+step, func(t *testing.T) {
				dir := t.TempDir()
				folder := filepath.Join(dir, "moved")
				seed := startStoreAgent(t, dir, "seed")
				seed.fill(t, "production/")
				moved := startStoreAgent(t, dir, "moved", "-cluster", "staging")
				moved.fill(t, "Staging/") // sorts before the ID
				moved.Kill()
				moved = startStoreAgent(t, dir, "moved", "-join", seed.bind)
				if err := harness.Until("the conflict", func() bool {
					_, err := moved.ClusterMerge(t.Context(), api.ClusterRequest{Check: true})
					return err == nil
				}); err != nil {
					t.Fatal(err)
				}
				old, err := os.Stat(filepath.Join(folder, "kv.db"))
				if err != nil {
					t.Fatal(err)
				}
				ctx, done := context.WithCancel(t.Context())
				go func() {
					defer done()
					if command == "adopt" {
						_, _ = moved.ClusterAdopt(ctx, api.ClusterRequest{})
					} else {
						_, _ = moved.ClusterMerge(ctx, api.ClusterRequest{})
					}
				}()
				for ctx.Err() == nil && !reached(folder, old) { // a pause would miss the step
				}
				moved.Kill()
				there := seed.counts(t)
				seed.Kill()
				if err := os.Remove(filepath.Join(folder, "snapshot")); err != nil { // so that it is ready alone
					t.Fatal(err)
				}
				here := startStoreAgent(t, dir, "moved").counts(t)
				t.Logf("the host has %v, its seed %v", here, there)
				if here != want && (here != [2]int{storeKeys, 0} || step == "rename") {
					t.Errorf("the host has %v entries", here)
				}
				if merged := command == "merge" && here == want; there[1] != storeKeys || there[0] > 0 && !merged {
					t.Errorf("the seed has %v entries", there)
				}
				if here[0] == 0 && !exists("entries-other-cluster-*.json")(folder, old) {
					t.Error("the old entries are in no file")
				}
			})
		}
	}
}
