package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// agentOnHost starts an agent in a network namespace, on a host with a name.
func agentOnHost(t *testing.T, ns, hostName string, args ...string) *harness.Process {
	t.Helper()
	const script = `echo "$0" >/proc/sys/kernel/hostname && exec gossip agent "$@"`
	line := []string{"netns", "exec", ns, "unshare", "--uts", "sh", "-c", script, hostName}
	r := harness.Run(t, programIn(t.TempDir(), os.Environ(), "ip", append(line, args...)...))
	return r
}

// runIn runs a command in a network namespace, and returns its output.
func runIn(t *testing.T, ns, command string) string {
	t.Helper()
	r := runProgram(t, "ip", strings.Fields("netns exec "+ns+" "+command)...)
	if r.code != 0 {
		t.Fatalf("%s: %+v", command, r)
	}
	return r.stdout
}

// awaitEnd waits until a program has ended with an exit code, and has printed a text.
func awaitEnd(t *testing.T, r *harness.Process, code int, text string) {
	t.Helper()
	if err := harness.Until("the end", func() bool { _, ended := r.Ended(); return ended }); err != nil {
		t.Fatal(err)
	}
	if got, _ := r.Ended(); got != code || !strings.Contains(r.Output(), text) {
		t.Fatalf("exit code %d, want %d and %q", got, code, text)
	}
}

// awaitSaved waits until the snapshot of an agent has live members, so that a kill does not lose them.
func awaitSaved(t *testing.T, dataDir, node string, members ...string) {
	t.Helper()
	for _, name := range members {
		if err := harness.Until(name+" in the snapshot of "+node, func() bool {
			text, _ := os.ReadFile(filepath.Join(dataDir, node, "snapshot"))
			return strings.Contains(string(text), "alive: "+name+" ")
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestNewHostName(t *testing.T) {
	t.Parallel()
	one, two := lan(t)
	dir, peerDir := t.TempDir(), t.TempDir()
	data, peerData := "-data-dir="+dir, "-data-dir="+peerDir
	peer := agentOnHost(t, two, "peer", peerData, "-bind=0.0.0.0")
	r := agentOnHost(t, one, "ip-1", data, "-retry-join=10.77.0.2", "-retry-interval=1s")
	awaitIn(t, one, "members", "peer")
	awaitIn(t, one, "kv verify", "2 of 2")
	for _, command := range []string{
		"kv put app/db primary", "tags -set zone=a", "service register -name=web -port=80", "service maintenance web on",
	} {
		runIn(t, one, "gossip "+command)
	}
	awaitSaved(t, dir, "ip-1", "ip-1", "peer")
	awaitSaved(t, peerDir, "peer", "ip-1")
	peer.Kill()
	for _, name := range []string{"ip-2", "ip-1", "ip-3"} {
		r.Kill()
		r = agentOnHost(t, one, name, data)
		awaitIn(t, one, "members -name="+name, "zone=a")
		awaitIn(t, one, "kv export -stale", "app/db")
		awaitIn(t, one, "service ls", "maintenance")
	}
	agentOnHost(t, two, "peer", peerData)
	for _, ns := range []string{one, two} {
		awaitIn(t, ns, "members -status=alive", "ip-3")
		awaitIn(t, ns, "members -status=alive", "peer")
	}

	awaitSaved(t, dir, "ip-3", "ip-3")
	r.Kill()
	agentOnHost(t, one, "ip-4", data)
	awaitIn(t, two, "members -status=alive", "ip-4")
	if err := harness.Until("the old name to go", func() bool {
		return !strings.Contains(runIn(t, one, "gossip members")+runIn(t, two, "gossip members"), "ip-3")
	}); err != nil {
		t.Fatal(err)
	}
}

func TestNewNodeName(t *testing.T) {
	t.Parallel()
	one, _ := lan(t)
	dir := t.TempDir()
	r := agentOnHost(t, one, "host", "-data-dir="+dir, "-node=a")
	awaitIn(t, one, "members", "alive")
	runIn(t, one, "gossip service maintenance on")
	r.Kill()
	agentOnHost(t, one, "host", "-data-dir="+dir, "-node=b")
	awaitIn(t, one, "doctor", "This agent: data: no agent uses the data in "+dir+"/a")
}

// TestSecondAddress: the old address of a restarted agent still leads to it.
func TestSecondAddress(t *testing.T) {
	t.Parallel()
	one, two := lan(t, "ip -n ONE addr add 10.77.0.11/24 dev lan0")
	patient := filepath.Join(t.TempDir(), "patient.json") // a slow restart must not look like a crash
	if err := os.WriteFile(patient, []byte(`{"restart_grace": "0s", "profile": "wan"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	agentOnHost(t, two, "two", "-data-dir=", "-bind=0.0.0.0", "-config-file="+patient)
	r := agentOnHost(t, one, "one", "-data-dir=", "-retry-join=10.77.0.2", "-retry-interval=1s", "-advertise=10.77.0.1")
	awaitIn(t, two, "members", "10.77.0.1:7946")
	for _, addr := range []string{"10.77.0.11", "10.77.0.1"} {
		r.Kill()
		r = agentOnHost(t, one, "one", "-data-dir=", "-join=10.77.0.2", "-advertise="+addr)
		awaitIn(t, two, "members -status=alive", addr+":7946")
		if _, ended := r.Ended(); ended || strings.Contains(r.Output(), "name conflict resolution") {
			t.Fatal("the agent called a vote against itself")
		}
	}
}

func TestLostVote(t *testing.T) {
	t.Parallel()
	one, two := lan(t)
	agentOnHost(t, two, "twin", "-data-dir=", "-bind=0.0.0.0")
	awaitIn(t, two, "members", "alive")
	agentOnHost(t, two, "voter", "-data-dir=", "-bind=10.77.0.2:7947", "-rpc-addr=127.0.0.1:0", "-join=10.77.0.2:7946")
	awaitIn(t, two, "members", "voter")
	r := agentOnHost(t, one, "twin", "-data-dir=", "-join=10.77.0.2:7947")
	awaitEnd(t, r, 0, `==> Error: another agent has this node name: "twin"`)
}

func TestAddressChanges(t *testing.T) {
	t.Parallel()
	one, _ := lan(t)
	start := func(port string, args ...string) *harness.Process {
		r := agentOnHost(t, one, "one", append(args, "-data-dir=", "-rpc-addr=127.0.0.1:"+port)...)
		awaitIn(t, one, "members -rpc-addr=127.0.0.1:"+port, "alive")
		return r
	}
	following := []*harness.Process{
		start("7301", "-bind=0.0.0.0"),
		start("7302", "-bind=0.0.0.0:7002", "-iface=lan0", "-advertise=192.0.2.1:7002"),
		start("7303", "-bind=0.0.0.0:7003", `-advertise={{ GetPrivateIP }}:7003`),
	}
	fixed := []*harness.Process{
		start("7304", "-bind=0.0.0.0:7004", "-advertise=192.0.2.1:7004"),
		start("7305", "-bind=0.0.0.0:7005", "-advertise=10.77.0.1:7005"),
		start("7306", "-bind=10.77.0.1:7006"),
	}
	const gone = "This agent: address: this host no longer has the address 10.77.0.1"
	runIn(t, one, "ip addr del 10.77.0.1/24 dev lan0")
	awaitIn(t, one, "doctor -rpc-addr=127.0.0.1:7301", gone)
	runIn(t, one, "ip addr add 10.77.0.21/24 dev lan0")
	for _, r := range following {
		awaitEnd(t, r, 1, "The address of this host has changed from 10.77.0.1 to 10.77.0.21")
	}
	awaitIn(t, one, "doctor -rpc-addr=127.0.0.1:7306", gone)
	for i, r := range fixed {
		if _, ended := r.Ended(); ended {
			t.Errorf("agent %d with a fixed address has ended", i)
		}
	}
}
