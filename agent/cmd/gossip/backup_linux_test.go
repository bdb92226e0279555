package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/x/invitation"
)

// hookedOutput calls f once, when the command has printed a text.
type hookedOutput struct {
	bytes.Buffer
	at string
	f  func()
}

func (o *hookedOutput) Write(p []byte) (int, error) {
	if f := o.f; f != nil && bytes.Contains(p, []byte(o.at)) {
		o.f = nil
		f()
	}
	return o.Buffer.Write(p)
}

// wantRun runs a command whose questions get the answer y, and checks its exit code and its output.
func (o *hookedOutput) wantRun(t *testing.T, a *agent.Agent, code int, text string, args ...string) {
	t.Helper()
	out := struct{ io.Writer }{o}
	c := &cli.Env{Tasks: tasks, Stdin: strings.NewReader("y\n"), Stdout: out, Stderr: out, Getenv: func(string) string { return "" }}
	if got := c.Run(t.Context(), append(args, "-rpc-addr", a.RPCAddr())); got != code || !strings.Contains(o.String(), text) || o.f != nil {
		t.Fatalf("%s: exit code %d, want %d with %q and %q:\n%s", args, got, code, o.at, text, o)
	}
}

func wantRun(t *testing.T, a *agent.Agent, code int, text string, args ...string) {
	t.Helper()
	new(hookedOutput).wantRun(t, a, code, text, args...)
}

// severalBatches returns entries that need three requests.
func severalBatches() []api.Entry {
	var entries []api.Entry
	for i := range 3 {
		entries = append(entries, api.Entry{Key: fmt.Sprint("k", i), Value: bytes.Repeat([]byte{byte(i)}, 500_000), Flags: 7})
	}
	return entries
}

func backupFile(t *testing.T, f *backup.File) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	text, err := f.Encode()
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRestoreOverwritesOnlyWhatItHasShown(t *testing.T) {
	t.Parallel()
	a, entries := agenttest.Start(t, "a", nil), severalBatches()
	cl, path := dialKV(t, a.RPCAddr()), filepath.Join(t.TempDir(), "backup")
	fillStore(t, cl, entries)
	wantRun(t, a, 0, "3 entries", "backup", path)
	set := func(value string, keys ...string) (list []api.Entry) {
		for _, key := range keys {
			list = append(list, api.Entry{Key: key, Value: []byte(value)})
		}
		fillStore(t, cl, list)
		return list
	}
	old := set("old", "k0", "k1", "k2")

	asked := hookedOutput{at: "Restore?", f: func() { old[1] = set("during the question", "k1")[0] }}
	asked.wantRun(t, a, 1, "Nothing was restored: the cluster has changed since the preview", "restore", path)
	wantStore(t, cl, old)

	writing := hookedOutput{at: "Wrote 1 of 3", f: func() { old[2] = set("during the restore", "k2")[0] }}
	writing.wantRun(t, a, 1, `Error after 2 of 3 entries, at key "k2"`, "restore", path)
	wantStore(t, cl, []api.Entry{entries[0], entries[1], old[2]})

	wantRun(t, a, 0, "Restored 1 entries; 2 are equal", "restore", path)
	wantStore(t, cl, entries)
}

func TestRestoreNeedsRoom(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "a", func(cfg *agent.Config) { cfg.KVLimit = 1 })
	path := backupFile(t, &backup.File{Entries: severalBatches()})
	wantRun(t, a, 1, "raise kv_limit", "restore", path)
	wantStore(t, dialKV(t, a.RPCAddr()), nil)
}

func TestBackupAndRestoreFailWithoutTheMembersOrTheDisk(t *testing.T) {
	t.Parallel()
	agents := agenttest.Cluster(t, "m", 2, func(_ int, cfg *agent.Config) { cfg.KVLimit = 8 })
	a, dir := agents[0], t.TempDir()
	path := filepath.Join(dir, "backup")
	fillStore(t, dialKV(t, a.RPCAddr()), severalBatches()[:1])
	wantRun(t, a, 0, "1 entry", "backup", path)
	last, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	wantLast := func() {
		t.Helper()
		files, _ := os.ReadDir(dir)
		if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, last) || len(files) != 1 {
			t.Fatalf("the last backup has changed: %v, %v", err, files)
		}
	}
	wantRun(t, a, 0, "Wrote", "kv", "put", "new", "1")
	r := runProgram(t, "sh", "-c", `ulimit -f 8; exec gossip backup -rpc-addr "$0" "$1"`, a.RPCAddr(), path)
	if r.code != 1 || !strings.Contains(r.stderr, "Nothing was saved: cannot write") {
		t.Fatalf("without room on the disk: %+v", r)
	}
	wantLast()

	// This member cannot hold all entries, so it never has the same.
	small := agenttest.Start(t, "small", func(cfg *agent.Config) { cfg.KVLimit, cfg.StartJoin = 1, []string{a.GossipAddr()} })
	agenttest.WaitMembers(t, a, 3, api.StatusAlive)
	large := severalBatches()
	for _, e := range severalBatches() {
		e.Key += "-more"
		large = append(large, e)
	}
	wantRun(t, a, 1, "The entries are saved, but may not have reached all members", "restore", "-wait=1ms", "-other-cluster", backupFile(t, &backup.File{Entries: large}))
	wantRun(t, small, 1, "Nothing was saved: the agent may lack data", "backup", "-wait=1ms", path)
	wantLast()
}

func TestRestoreFoundsOnRequestAndShowsNoHalfStore(t *testing.T) {
	t.Parallel()
	inv, err := invitation.New("prod", []string{"127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	text, err := inv.Encode()
	file := filepath.Join(t.TempDir(), "invitation")
	if err != nil || os.WriteFile(file, []byte(text), 0o600) != nil {
		t.Fatal("cannot save the invitation", err)
	}
	ran := filepath.Join(t.TempDir(), "ran")
	start := func(name string, seeds ...string) *agent.Agent {
		return agenttest.Start(t, name, func(cfg *agent.Config) {
			cfg.InvitationFile, cfg.DataDir, cfg.RetryJoin, cfg.ClusterTokens = file, t.TempDir(), seeds, true
			cfg.EventHandlers = []string{"entry:k=touch " + ran}
		})
	}
	a := start("a")
	b := start("b", a.GossipAddr())
	agenttest.WaitMembers(t, a, 2, api.StatusAlive)
	agenttest.Poll(t, "the wait for a founding", func() bool {
		state, _ := dialKV(t, a.RPCAddr()).Backup(t.Context(), api.BackupRequest{})
		return state.Waiting
	}, func() string { return fmt.Sprint(agenttest.Confidence(a)) })
	entries := severalBatches()
	entries[2].Protected = true
	path := backupFile(t, &backup.File{
		Cluster: "prod", Store: inv.Store, Keys: [][]byte{inv.Key}, Entries: entries, FileTokens: []string{"ci read " + strings.Repeat("a", 64)},
	})

	wantRun(t, a, 1, "Nothing was saved", "backup", path)
	wantRun(t, a, 1, "add -found", "restore", "-yes", path)
	wantRun(t, a, 1, "whole backup", "restore", "-found", "-key=k0", path)
	wantRun(t, a, 0, "for k0, k1, k2  on a, b", "restore", "-check", path)
	wantRun(t, a, 1, "accepts no writes", "kv", "put", "k", "v")
	halfway := hookedOutput{at: "Wrote 1 of 5", f: func() {
		for _, member := range []*agent.Agent{a, b} {
			wantRun(t, member, 1, "it was invited", "kv", "get", "k2")
		}
		if _, err := os.Stat(ran); err == nil {
			t.Error("a handler has run before the founding")
		}
	}}
	halfway.wantRun(t, a, 0, "Restored 3 entries and 1 token", "restore", "-found", path)
	if strings.Contains(halfway.String(), "arning: this write") {
		t.Error(halfway.String())
	}
	agenttest.Poll(t, "a ready member", func() bool { return agenttest.Confidence(b).Synced }, func() string { return fmt.Sprint(agenttest.Confidence(b)) })
	wantStore(t, dialKV(t, b.RPCAddr()), entries)
	wantRun(t, b, 0, "Restored 0 entries", "restore", "-found", path)
}
