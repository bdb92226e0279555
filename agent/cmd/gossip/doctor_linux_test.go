package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestDoctor: two agents in separate namespaces, with one network fault each time.
func TestDoctor(t *testing.T) {
	t.Parallel()
	// A routing rule drops incoming UDP packets, because a firewall would need a kernel module. The
	// rule must come before the one for local addresses, which is the first.
	drop := func(ns string) []string {
		return []string{
			"ip -n " + ns + " rule add pref 10 iif lan0 ipproto udp blackhole",
			"ip -n " + ns + " rule add pref 100 lookup local",
			"ip -n " + ns + " rule del pref 0",
		}
	}
	for _, tt := range []struct {
		name  string
		setup []string
		code  int
		want  []string
	}{
		{"well", nil, 0, []string{"ok       udp      passes both ways", "ok       tcp      connects both ways", "packets of 1472 bytes pass both ways", "No fault found between this agent and two."}},
		{"udpout", drop("TWO"), 1, []string{"fault    udp      packets to it are lost; packets from it arrive", "-> allow UDP port 7946 on 10.77.0.2", "two: packets to it are lost (udp)."}},
		{"udpin", drop("ONE"), 1, []string{"fault    udp      packets to it arrive; packets from it are lost", "allow UDP port 7946 on this host"}},
		{"mtu", []string{"ip -n TWO link set lan0 mtu 1200"}, 1, []string{"ok       udp ", "fault    size     packets up to 1024 bytes arrive there and up to 1472 bytes arrive here", "-> the path MTU is smaller", "two: large packets are lost (size)."}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			one, two := lan(t)
			start := func(ns, name, ip string, args ...string) *harness.Process {
				line := append([]string{"netns", "exec", ns, "gossip", "agent", "-node", name, "-bind", ip, "-profile", "lan"}, args...)
				r := harness.Run(t, programIn(t.TempDir(), os.Environ(), "ip", line...))
				return r
			}
			start(two, "two", "10.77.0.2")
			a := start(one, "one", "10.77.0.1", "-retry-join", "10.77.0.2", "-retry-interval", "1s")
			if err := a.AwaitOutput("EventMemberJoin: two "); err != nil {
				t.Fatal(err)
			}
			for _, step := range tt.setup {
				args := strings.Fields(strings.NewReplacer("ONE", one, "TWO", two).Replace(step))
				if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
					t.Skipf("this system drops no packets: %s: %v: %s", step, err, out)
				}
			}
			var r ran // again and again: a busy host answers late, which is a fault of its own
			err := harness.Until("the finding", func() bool {
				r = runProgram(t, "ip", "netns", "exec", one, "gossip", "doctor", "two")
				return r.code == tt.code && !slices.ContainsFunc(tt.want, func(want string) bool { return !strings.Contains(r.stdout, want) })
			})
			if err != nil {
				t.Errorf("%v; want code %d and %q, got %+v", err, tt.code, tt.want, r)
			}
		})
	}
}

// TestDoctorOneWay: n1 drops all packets from n2, so neither gets an answer from the other. n3 sees both alive.
func TestDoctorOneWay(t *testing.T) {
	t.Parallel()
	names, _ := hosts(t, 3)
	for i, ns := range names {
		harness.Run(t, programIn(t.TempDir(), os.Environ(), "ip", "netns", "exec", ns, "gossip", "agent", "-node", fmt.Sprint("n", i+1),
			"-bind", fmt.Sprintf("10.78.0.%d", i+1), "-profile", "lan", "-retry-join", "10.78.0.3", "-retry-interval", "1s"))
	}
	at := func(i int, args ...string) ran {
		return runProgram(t, "ip", append([]string{"netns", "exec", names[i], "gossip"}, args...)...)
	}
	for i := range names {
		if err := harness.Until("three members", func() bool { return strings.Count(at(i, "members").stdout, "alive") == 3 }); err != nil {
			t.Fatal(err)
		}
	}
	for _, rule := range []string{"add pref 10 iif lan0 from 10.78.0.2 blackhole", "add pref 100 lookup local", "del pref 0"} {
		if out, err := exec.Command("ip", append([]string{"-n", names[0], "rule"}, strings.Fields(rule)...)...).CombinedOutput(); err != nil {
			t.Skipf("this system drops no packets: %s: %v: %s", rule, err, out)
		}
	}
	for i, want := range [][]string{
		{"packets to it arrive; packets from it are lost", "answers through n3", "n2: packets from it are lost (udp, tcp)."},
		{"packets to it are lost; packets from it arrive", "answers through n3", "n1: packets to it are lost (udp, tcp)."},
	} {
		var r ran
		err := harness.Until("the direction", func() bool {
			r = at(i, "doctor", fmt.Sprint("n", 2-i))
			return r.code == 1 && !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(r.stdout, text) })
		})
		if err != nil {
			t.Errorf("n%d: %v; want %q, got %+v", i+1, err, want, r)
		}
	}
}
