//go:build long

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// setUpHost has directories of its own in place of those of the package, and needs no systemd.
type setUpHost struct {
	restartable
	bind, rpc string
}

func newSetUpHost(t *testing.T, name, bind string) *setUpHost {
	t.Helper()
	h := &setUpHost{restartable: restartable{name: name, dir: t.TempDir()}, bind: bind, rpc: loopback.Addr(t)}
	h.args = []string{"agent", "-config-dir", filepath.Join(h.dir, "etc")}
	// With the profile wan, a busy host is not taken for a failed one.
	settings := fmt.Sprintf("rpc_addr = %q\ndns_addr = \"\"\nhttp_addr = \"\"\nprofile = \"wan\"\nadmin_group = \"%d\"\n", h.rpc, os.Getegid())
	err := os.Mkdir(h.args[2], 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(h.args[2], "host.hcl"), []byte(settings), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// options are those of the commands that set the host up.
func (h *setUpHost) options() string {
	return fmt.Sprintf(" -no-start -config-dir %s/etc -data-dir %[1]s/data -node %s -bind %s", h.dir, h.name, h.bind)
}

func (h *setUpHost) boot(t *testing.T, wait func(api.BackupResponse, *api.Confidence) bool) {
	t.Helper()
	h.start(t)
	t.Cleanup(func() { h.Kill() })
	cl := dialKV(t, h.rpc)
	if err := harness.Until(h.name+" has started", func() bool {
		state, _ := cl.Backup(t.Context(), api.BackupRequest{})
		_, confidence, err := cl.View(t.Context())
		return err == nil && wait(state, confidence)
	}); err != nil {
		t.Fatal(err, h.Output())
	}
}

// TestBackupAndRestore destroys all hosts, and rebuilds the cluster with the command of backup.md.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("copies 30 MiB")
	}
	page, err := os.ReadFile("../../../docs/reference/agent/backup.md")
	if err != nil {
		t.Skip("the manual is not part of the module:", err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Rebuild the cluster\n")
	section, _, _ = strings.Cut(section, "\n#")
	blocks := regexp.MustCompile("(?s)```sh\n *(?:sudo )?(.*?)\n? *```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 1 {
		t.Fatalf("the rebuild has %d blocks of commands, want 1", len(blocks))
	}
	const (
		save        = "gossip backup gossip.backup"
		initTest    = "gossip init test"
		restoreTest = "gossip restore -other-cluster gossip.backup"
	)
	restore, dir := blocks[0][1], t.TempDir()
	on := func(h *setUpHost, script string, code int, want string) string {
		t.Helper()
		r := runProgram(t, "sh", "-ec", `cd "$0"; export GOSSIP_RPC_ADDR="$1"`+"\n"+script, dir, h.rpc)
		if r.code != code || !strings.Contains(r.stdout+r.stderr, want) {
			t.Fatalf("%s: want %d and %q, got %+v", script, code, want, r)
		}
		return strings.TrimSpace(r.stdout)
	}
	ready := func(_ api.BackupResponse, c *api.Confidence) bool { return c.Synced }

	old := newSetUpHost(t, "old", loopback.Addr(t))
	on(old, "gossip init prod"+old.options(), 0, "")
	old.boot(t, ready)
	cl := dialKV(t, old.rpc)
	invited := on(old, "gossip invite", 0, "")
	on(old, "gossip token new ci >token; gossip keys -install $(gossip keygen); "+save, 0, "1 token, 2 gossip keys")
	want := randomEntries(t, cl, 1, 30<<20+200_000, anySize)
	fillStore(t, cl, want)
	on(old, "gossip backup full", 0, "") // reading it takes seconds, so the steps without entries use the first file

	spare := newSetUpHost(t, "spare", loopback.Addr(t))
	on(spare, restoreTest+" -yes"+spare.options(), 1, "run 'sudo gossip init NAME' first")
	on(spare, initTest+spare.options(), 0, "")
	spare.boot(t, ready)
	on(spare, "echo y | "+restoreTest, 0, "it is of another cluster")
	on(spare, "gossip members -token-file token", 1, "token")
	spare.stop(t, syscall.SIGKILL)

	// Neither a cluster that runs nor an agent that is stopped leads to a second cluster.
	first := newSetUpHost(t, "first", loopback.Addr(t))
	on(first, restore+" -yes"+first.options(), 1, "a member of the cluster answers at "+old.bind)
	old.stop(t, syscall.SIGKILL)
	on(old, restore+" -yes -found"+old.options(), 1, "start it, and run the command again")
	on(old, restore+" -yes -found", 1, "Error connecting")
	on(first, restore+" -check"+first.options(), 0, `It will rebuild the cluster "prod" from the backup`)
	on(first, restore+first.options(), 1, "answer y")
	if _, err := os.Stat(filepath.Join(first.dir, "data")); err == nil {
		t.Fatal("a refused restore has written files")
	}

	first.bind = old.bind
	on(first, "echo y | "+restore+first.options(), 0, "gossip restore -found")
	first.boot(t, func(state api.BackupResponse, _ *api.Confidence) bool { return state.Waiting })
	on(first, "gossip kv get key", 1, "it was invited")
	on(first, "mv full gossip.backup; unset GOSSIP_RPC_ADDR; "+restore+" -yes -found -config-dir "+first.args[2], 0, fmt.Sprintf("Restored %d entries and 1 token", len(want)))
	on(first, "gossip backup again", 0, "1 token, 2 gossip keys")

	second := newSetUpHost(t, "second", loopback.Addr(t))
	on(second, "gossip join "+invited+second.options(), 0, "")
	second.boot(t, ready)
	wantStore(t, dialKV(t, second.rpc), want)
	on(second, "gossip members -token-file token", 0, "first")
}
