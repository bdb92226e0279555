package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// dnsAgent is an agent that answers DNS.
type dnsAgent struct {
	process        *harness.Process
	rpc, bind, dns string
}

func startDNSAgent(t *testing.T, name string, args ...string) dnsAgent {
	t.Helper()
	line := []string{"agent", "-node", name, "-bind", "127.0.0.1:0", "-rpc-addr", "127.0.0.1:0", "-dns-addr", "127.0.0.1:0", "-profile", "local"}
	a := dnsAgent{process: startUntil(t, "Log data will now stream in", "gossip", append(line, args...)...)}
	for _, m := range bannerAddr.FindAllStringSubmatch(a.process.Output(), -1) {
		switch m[1] {
		case "RPC":
			a.rpc = m[2]
		case "Bind":
			a.bind = m[2]
		case "DNS":
			a.dns = m[2]
		}
	}
	return a
}

// startUntil runs a program until the test ends. It waits until the program prints that it is
// ready.
func startUntil(t *testing.T, ready, program string, args ...string) *harness.Process {
	t.Helper()
	r := harness.Run(t, programIn(t.TempDir(), os.Environ(), program, args...))
	err := r.AwaitOutput(ready)
	if _, ended := r.Ended(); err != nil || ended {
		t.Fatalf("%s does not run: %v\n%s", program, err, r.Output())
	}
	return r
}

// TestFailOver: resolvers, HAProxy and 'gossip dns' use two agents. When one agent dies, they
// continue with the other one.
func TestFailOver(t *testing.T) {
	findProgram(t, "unbound", "dnsmasq", "haproxy", "dig")
	one := startDNSAgent(t, "one")
	two := startDNSAgent(t, "two", "-join", one.bind)
	web := startDNSAgent(t, "web", "-join", one.bind, "-tag", "svc:web=80")
	port := func(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }
	// ask queries a server for the ports of the service, with retries. An error is an empty result.
	ask := func(addr string) string {
		out := runProgram(t, "dig", "@127.0.0.1", "-p", port(addr), "+short", "+tries=6", "+time=5", "_web._tcp.service.gossip", "SRV").stdout
		var ports []string
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) == 4 && f[3] == "web.node.gossip." {
				ports = append(ports, f[2])
			}
		}
		return strings.Join(ports, " ")
	}
	for _, a := range []dnsAgent{one, two, web} {
		if err := harness.Until("the service at "+a.dns, func() bool { return ask(a.dns) == "80" }); err != nil {
			t.Fatal(err)
		}
	}

	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	clients := map[string]string{} // DNS server of each client, by name of the client
	clients["unbound"] = loopback.Addr(t)
	startUntil(t, "start of service", "unbound", "-d", "-c", write("unbound.conf", fmt.Sprintf(`server:
  interface: 127.0.0.1
  port: %s
  chroot: ""
  username: ""
  directory: %q
  pidfile: ""
  use-syslog: no
  verbosity: 1
  do-not-query-localhost: no
  domain-insecure: "gossip."
remote-control:
  control-enable: no
forward-zone:
  name: "gossip."
  forward-addr: 127.0.0.1@%s
  forward-addr: 127.0.0.1@%s
`, port(clients["unbound"]), dir, port(one.dns), port(two.dns))))
	clients["dnsmasq"] = loopback.Addr(t)
	startUntil(t, "using nameserver", "dnsmasq", "-k", "--log-facility=-", "--user=root", "--listen-address=127.0.0.1", "--bind-interfaces", "--no-hosts",
		"--no-resolv", "--all-servers", "--pid-file=", "--conf-file=/dev/null", "--port="+port(clients["dnsmasq"]),
		"--server=/gossip/127.0.0.1#"+port(one.dns), "--server=/gossip/127.0.0.1#"+port(two.dns))
	for _, a := range []dnsAgent{one, two} {
		r := startUntil(t, "Serving DNS at", "gossip", "dns", "serve", "-rpc-addr", a.rpc, "-dns-addr", "127.0.0.1:0")
		clients["gossip dns at "+a.rpc] = servingAddr.FindStringSubmatch(r.Output())[1]
	}
	stale := clients["gossip dns at "+one.rpc]
	for name, addr := range clients {
		if err := harness.Until("the service from "+name, func() bool { return ask(addr) == "80" }); err != nil {
			t.Fatal(err)
		}
	}
	socket := haproxySocket(t, write, one.dns, two.dns)
	if err := harness.Until("HAProxy's server", func() bool { return strings.Contains(ports(socket), " 80 ") }); err != nil {
		t.Fatal(err, ports(socket))
	}

	one.process.Kill()
	for range 5 {
		for name, addr := range clients {
			if got := ask(addr); got != "80" {
				t.Errorf("%s, after one agent died: got %q", name, got)
			}
		}
	}
	if !strings.Contains(ports(socket), " 80 ") {
		t.Errorf("HAProxy lost its server: %s", ports(socket))
	}
	// Only the other agent reports changes now.
	if out := runProgram(t, "gossip", "tags", "-rpc-addr", web.rpc, "-set", "svc:web=81"); out.code != 0 {
		t.Fatal(out.stderr)
	}
	for name, addr := range clients {
		want := "81"
		if addr == stale {
			want = "80" // its agent is gone; a resolver that knows both asks the other as well
		}
		if err := harness.Until("news from "+name, func() bool { return ask(addr) == want }); err != nil {
			t.Error(err)
		}
	}
	if err := harness.Until("news at HAProxy", func() bool { return strings.Contains(ports(socket), " 81 ") }); err != nil {
		t.Error(err, ports(socket))
	}
}

// haproxySocket runs HAProxy with two agents as name servers, and returns the path of its Runtime
// API.
func haproxySocket(t *testing.T, write func(name, text string) string, one, two string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "failover") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	file := write("haproxy.cfg", fmt.Sprintf(`global
  stats socket %s level admin
defaults
  mode tcp
  timeout connect 1s
  timeout client 1s
  timeout server 1s
resolvers gossip
  nameserver one %s
  nameserver two %s
  accepted_payload_size 8192
  timeout resolve 200ms
  hold obsolete 1s
  hold nx 30s
  hold refused 30s
  hold timeout 30s
  hold other 30s
backend web
  server-template web 3 _web._tcp.service.gossip resolvers gossip resolve-prefer ipv4 init-addr none
`, socket, one, two))
	harness.Run(t, exec.Command("haproxy", "-db", "-f", file))
	return socket
}

// ports returns the servers of HAProxy, one per line: address and port, with spaces around them.
func ports(socket string) string {
	conn, err := net.DialTimeout("unix", socket, 5*time.Second)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(conn, "show servers state web\n"); err != nil {
		return ""
	}
	text, _ := io.ReadAll(conn)
	var out strings.Builder
	for line := range strings.Lines(string(text)) {
		// be_id be_name srv_id srv_name srv_addr ... srv_port is the 19th
		if f := strings.Fields(line); len(f) > 18 && !strings.HasPrefix(f[0], "#") && !strings.Contains(f[3], "-any") {
			fmt.Fprintf(&out, " %s %s \n", f[4], f[18])
		}
	}
	return out.String()
}
