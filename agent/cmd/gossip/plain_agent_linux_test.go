package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlainAgentStaysOnItsHost(t *testing.T) {
	t.Parallel()
	one, two := lan(t)
	dir := t.TempDir()
	join := func(ns, addr string) ran { return runProgram(t, "ip", "netns", "exec", ns, "gossip", "join", addr) }
	plain := agentOnHost(t, one, "plain", "-data-dir="+dir)
	agentOnHost(t, two, "stranger", "-data-dir=", "-bind=0.0.0.0")
	awaitIn(t, one, "members", "alive")
	awaitIn(t, two, "members", "10.77.0.2:7946")

	if r := join(two, "10.77.0.1"); r.code != 1 {
		t.Fatalf("another host has joined: %+v", r)
	}
	if r := join(one, "10.77.0.2"); r.code != 1 || !strings.Contains(r.stderr, "gossip init") || !strings.Contains(r.stderr, "-bind") {
		t.Errorf("a join of another host: got %+v", r)
	}
	if members := runIn(t, two, "gossip members"); strings.Contains(members, "plain") {
		t.Errorf("the refused join has reached the other host:\n%s", members)
	}
	runIn(t, one, "gossip reload")

	// An agent of the same host can be a member, but opens no port at the next start.
	agentOnHost(t, one, "second", "-data-dir=", "-bind=0.0.0.0:7947", "-rpc-addr=127.0.0.1:7374")
	awaitIn(t, one, "members -rpc-addr=127.0.0.1:7374", "10.77.0.1:7947")
	runIn(t, one, "gossip join 10.77.0.1:7947")
	awaitSaved(t, dir, "plain", "second")
	plain.Kill()
	plain = agentOnHost(t, one, "plain", "-data-dir="+dir)
	if err := plain.AwaitOutput("Bind addr: '127.0.0.1:7946'"); err != nil {
		t.Error(err)
	}
	awaitIn(t, one, "members -name=plain", "127.0.0.1:7946")
}

// TestSerfSeedKeepsItsMembers starts a seed that has only Serf's file and snapshot, and no key.
func TestSerfSeedKeepsItsMembers(t *testing.T) {
	t.Parallel()
	const members = "alive: seed 10.77.0.1:7946\nalive: web 10.77.0.2:7946\n"
	for name, snapshot := range map[string]string{"stopped": members, "left": members + "leave\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			one, two := lan(t)
			dir := t.TempDir()
			settings := `{"node_name": "seed", "tags": {"role": "db", "port": "5432"}, "snapshot_path": "` + dir + `/snapshot"}`
			for file, text := range map[string]string{"serf.json": settings, "snapshot": snapshot} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			agentOnHost(t, one, "seed", "-config-file="+filepath.Join(dir, "serf.json"))
			agentOnHost(t, two, "web", "-data-dir=", "-retry-join=10.77.0.1", "-retry-interval=1s")
			awaitIn(t, two, "resolve -short db.service", "10.77.0.1")
		})
	}
}
