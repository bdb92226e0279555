package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// agentIn starts an agent in a network namespace, whose resolver is at 127.0.0.1 there.
func agentIn(t *testing.T, ns string, args ...string) *harness.Process {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "resolv.conf"), []byte("nameserver 127.0.0.1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	// "ip netns exec" makes a mount namespace, too.
	line := []string{"netns", "exec", ns, "sh", "-c", `mount --bind resolv.conf /etc/resolv.conf && exec gossip agent "$@"`, "sh"}
	r := harness.Run(t, programIn(dir, os.Environ(), "ip", append(line, args...)...))
	return r
}

// awaitIn repeats a command in a network namespace until it prints want.
func awaitIn(t *testing.T, ns, command, want string) {
	t.Helper()
	var r ran
	if err := harness.Until(want, func() bool {
		r = runProgram(t, "ip", strings.Fields("netns exec "+ns+" gossip "+command)...)
		return strings.Contains(r.stdout, want)
	}); err != nil {
		t.Fatalf("%s: %v; got %+v", command, err, r)
	}
}

// TestOnlyIPv6: the only IPv4 address of host one is that of Docker's bridge.
func TestOnlyIPv6(t *testing.T) {
	t.Parallel()
	one, two := lan(t, "ip -n ONE addr del 10.77.0.1/24 dev lan0",
		"ip -n ONE addr add 2a00:1::1/64 dev lan0", "ip -n TWO addr add 2a00:1::2/64 dev lan0",
		"ip -n ONE link add docker0 up type bridge", "ip -n ONE addr add 172.17.0.1/16 dev docker0")
	alone := agentIn(t, one, "-node=one", "-bind=0.0.0.0")
	if err := harness.Until("the refusal", func() bool { _, ended := alone.Ended(); return ended }); err != nil ||
		!strings.Contains(alone.Output(), "-advertise, such as 2a00:1::1") {
		t.Fatalf("without a seed, want a refusal: %v", err)
	}
	agentIn(t, two, "-node=two", "-bind=0.0.0.0")
	agentIn(t, one, "-node=one", "-retry-join=exec=echo 2a00:1::2", "-retry-interval=1s")
	awaitIn(t, two, "members", "[2a00:1::1]:7946")
	awaitIn(t, two, "doctor two", "This agent: families: announces an IPv4 address, but one announces IPv6.")
}

// TestSeedsFromDNS: another agent is the DNS server, and lists three silent addresses and a live one.
func TestSeedsFromDNS(t *testing.T) {
	t.Parallel()
	one, two := lan(t)
	var services strings.Builder
	for _, host := range []int{2, 7, 8, 9} {
		fmt.Fprintf(&services, "service {\n id = \"s%[1]d\"\n name = \"seed\"\n address = \"10.77.0.%[1]d\"\n port = 7946\n}\n", host)
	}
	file := filepath.Join(t.TempDir(), "seeds.hcl")
	if err := os.WriteFile(file, []byte(services.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	agentIn(t, one, "-node=dns", "-bind=127.0.0.1:1", "-dns-addr=127.0.0.1:53", "-config-file="+file)
	agentIn(t, two, "-node=two", "-bind=0.0.0.0")
	awaitIn(t, one, "service ls -all", "s9")
	awaitIn(t, two, "members", "two")
	for i, seed := range []string{"srv=_seed._tcp.service.gossip", "seed.service.gossip"} {
		name := fmt.Sprint("new", i)
		agentIn(t, one, "-node="+name, fmt.Sprint("-bind=10.77.0.1:", 7946+i), "-rpc-addr=127.0.0.1:0", "-dns-addr=", "-http-addr=",
			"-retry-interval=1s", "-retry-join="+seed+[]string{"", ":7946"}[i])
		awaitIn(t, two, "members", name)
	}
}

// TestStartBeforeDHCP: the agent does not keep the address of the only interface that had one.
func TestStartBeforeDHCP(t *testing.T) {
	t.Parallel()
	for _, link := range []string{"docker0", "wg0"} {
		t.Run(link, func(t *testing.T) {
			t.Parallel()
			one, _ := lan(t, "ip -n ONE addr del 10.77.0.1/24 dev lan0",
				"ip -n ONE link add "+link+" up type bridge", "ip -n ONE addr add 172.17.0.1/16 dev "+link)
			early := agentIn(t, one, "-node=one", "-retry-join=10.77.0.2")
			awaitIn(t, one, "members", "172.17.0.1:7946")
			runProgram(t, "ip", "-n", one, "addr", "add", "10.77.0.1/24", "dev", "lan0")
			runProgram(t, "ip", "-n", one, "route", "add", "default", "via", "10.77.0.2")
			if err := harness.Until("the exit", func() bool { _, ended := early.Ended(); return ended }); err != nil ||
				!strings.Contains(early.Output(), "did not have 10.77.0.1 yet") {
				t.Fatalf("want an exit that names the new address: %v", err)
			}
			agentIn(t, one, "-node=one", "-retry-join=10.77.0.2")
			awaitIn(t, one, "members", "10.77.0.1:7946")
		})
	}
}

// TestSeedInAnotherNetwork: without a default route, as without the program ip, the agent announces
// its address in the larger network. It warns once, unless the operator has named that address.
func TestSeedInAnotherNetwork(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]int{"-bind=0.0.0.0": 1, "-advertise=10.8.0.1": 0} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			one, two := lan(t, "ip -n ONE link add storage up type bridge", "ip -n ONE addr add 10.8.0.1/20 dev storage")
			agentIn(t, two, "-node=two", "-bind=0.0.0.0")
			agent := agentIn(t, one, "-node=one", flag, "-retry-join=10.77.0.2", "-retry-interval=1s")
			awaitIn(t, two, "members", "10.8.0.1:7946")
			awaitIn(t, one, "join 10.77.0.2", "Successfully joined")

			warnings := func() int { return strings.Count(agent.Output(), "-advertise 10.77.0.1") }
			if err := harness.Until("the warning", func() bool { return warnings() == want }); err != nil {
				t.Fatalf("got %d warnings, want %d", warnings(), want)
			}
		})
	}
}
