package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/backup"
	"github.com/gossip/gossip/agent/x/invitation"
)

// startWaiting starts an invited agent that reaches no other one.
func startWaiting(t *testing.T, name, invited string) *agent.Agent {
	t.Helper()
	a := agenttest.Start(t, name, func(cfg *agent.Config) {
		cfg.Invitation, cfg.DataDir, cfg.ClusterTokens = agent.Secret(invited), t.TempDir(), true
	})
	cl := dialKV(t, a.RPCAddr())
	agenttest.Poll(t, "the wait for a founding", func() bool {
		state, _ := cl.Backup(t.Context(), api.BackupRequest{})
		return state.Waiting
	}, func() string { return fmt.Sprint(agenttest.Confidence(a)) })
	return a
}

// outputOf runs commands that must succeed.
func outputOf(t *testing.T, a *agent.Agent, lines ...string) string {
	t.Helper()
	var out hookedOutput
	for _, line := range lines {
		out.wantRun(t, a, 0, "", strings.Fields(line)...)
	}
	return out.String()
}

func TestRebuiltCopyMeetsItsOriginal(t *testing.T) {
	t.Parallel()
	for _, versions := range []bool{true, false} { // release 0.4.0 saves none
		t.Run(fmt.Sprint("versions ", versions), func(t *testing.T) {
			t.Parallel()
			inv, err := invitation.New("prod", []string{"127.0.0.1:1"})
			if err != nil {
				t.Fatal(err)
			}
			invited, _ := inv.Encode()
			original, path := startWaiting(t, "original", invited), filepath.Join(t.TempDir(), "backup")
			const external = "service register -name=db -port=5432 -external="
			outputOf(t, original, "cluster found -force",
				"kv put same 1", "kv put changed 1", "kv put deleted 1", "kv put -protect release v1", "kv put -protect freed 1", "kv protect unused",
				"failover set same -to us", "failover set changed -to us", "failover set deleted -to us",
				external+"same -address=192.0.2.1", external+"changed -address=192.0.2.2", external+"deleted -address=192.0.2.3",
				"token new same", "token new replaced", "token new revoked", "token new former", "token rm former",
				"backup "+path)
			views := []string{"kv export", "token ls"}
			if versions { // then no handler of the original runs
				views = append(views, "kv ls -format json", "kv ls -format json _protect/", "token ls -format json")
			} else {
				text, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				f, err := backup.Parse(text)
				if err != nil {
					t.Fatal(err)
				}
				f.Versions = nil
				path = backupFile(t, f)
			}
			saved := outputOf(t, original, views...)
			outputOf(t, original,
				"kv put changed 2", "kv rm deleted", "kv put added 1", "kv put -force release v2", "kv unprotect freed", "kv unprotect unused",
				"failover set changed -to ap", "failover rm deleted", external+"changed -address=192.0.2.4", "service rm -external=deleted db",
				"token rm replaced", "token new -level write replaced", "token rm revoked", "token new former")
			want := outputOf(t, original, views...)

			rebuilt := startWaiting(t, "rebuilt", invited)
			outputOf(t, rebuilt, "restore -yes -found "+path)
			if got := outputOf(t, rebuilt, views...); got != saved {
				t.Fatalf("the copy has:\n%s\nwant:\n%s", got, saved)
			}
			outputOf(t, original, "join "+rebuilt.GossipAddr(), "kv verify -wait 1m")
			for _, a := range []*agent.Agent{original, rebuilt} {
				if got := outputOf(t, a, views...); got != want {
					t.Errorf("after the meeting:\n%s\nwant:\n%s", got, want)
				}
			}

			// The same state results if the original reaches the new agent before the restore.
			wantRun(t, rebuilt, 1, "the cluster is not lost", "restore", "-yes", "-force", "-found", path)
			wantRun(t, rebuilt, 0, "2", "kv", "get", "changed")
			outputOf(t, rebuilt, "restore -yes -force "+path)
			if got := outputOf(t, original, "kv get changed", "kv get deleted"); strings.Join(strings.Fields(got), "") != "11" {
				t.Errorf("after a restore into the running cluster: %q", got)
			}
		})
	}
}

// The old host has missed the deletions, and has a write of its own from after them.
func TestOldHostBringsNoDeletedKeyBack(t *testing.T) {
	t.Parallel()
	inv, err := invitation.New("prod", []string{"127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	invited, _ := inv.Encode()
	early, late := filepath.Join(t.TempDir(), "early"), filepath.Join(t.TempDir(), "late")

	old := startWaiting(t, "old", invited)
	outputOf(t, old, "cluster found -force", "kv put kept 1", "kv put deleted 1", "kv put again 1", "kv protect freed",
		"failover set web -to us", "backup "+early)
	lost := startWaiting(t, "lost", invited)
	outputOf(t, lost, "restore -yes -found "+early, "kv rm deleted", "kv rm again", "kv unprotect freed", "failover rm web",
		"backup "+late)

	// A running cluster takes no deletions from a backup.
	outputOf(t, old, "restore -yes "+late, "kv get deleted")

	rebuilt := startWaiting(t, "rebuilt", invited)
	outputOf(t, rebuilt, "restore -yes -found "+late)
	outputOf(t, old, "kv put again 2", "join "+rebuilt.GossipAddr(), "kv verify -wait 1m")
	for _, a := range []*agent.Agent{old, rebuilt} {
		got := outputOf(t, a, "kv export")
		if strings.Count(got, `"key"`) != 2 || outputOf(t, a, "kv get kept", "kv get again") != "12" {
			t.Errorf("want only kept=1 and again=2, got:\n%s", got)
		}
	}
}

func TestTokenListShowsOrigin(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte("local read "+strings.Repeat("a", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	agents := agenttest.Cluster(t, "m", 2, func(_ int, cfg *agent.Config) { cfg.ClusterTokens, cfg.TokensFile = true, tokens })
	outputOf(t, agents[1], "kv put -wait a 1", "token new ci")
	var list api.TokenListResponse
	if err := json.Unmarshal([]byte(outputOf(t, agents[0], "token ls -format json")), &list); err != nil {
		t.Fatal(err)
	}
	creator, _ := dialKV(t, agents[1].RPCAddr()).Backup(t.Context(), api.BackupRequest{})
	ci := list.Cluster[0]
	if ci.CreatedBy != creator.Node || time.Since(ci.Created).Abs() > 10*time.Minute {
		t.Errorf("got %+v", ci)
	}
	want := fmt.Sprintf("NAME LEVEL SOURCE CREATED CREATED BY EXPIRES SCOPE ci read cluster %s %s never all local read file - - never all",
		ci.Created.Format(time.RFC3339), creator.Node)
	if got := onTerminal(t, "token", "ls", "-rpc-addr", agents[0].RPCAddr()); strings.Join(strings.Fields(got), " ") != want {
		t.Errorf("got:\n%s\nwant: %s", got, want)
	}
}
