//go:build unix

package programs_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// secret is the secret of all TSIG keys in the tests.
const secret = "bm90IHNlY3JldCBhdCBhbGwsIGZvciB0ZXN0cyBvbmx5ISE="

// secondary is a DNS server that follows an agent.
type secondary struct {
	name, program, config string
	args                  []string
	addr                  string
	process               *harness.Process
}

// secondaries are the servers of examples/dns-secondary, each with its own port.
func secondaries(t *testing.T) []*secondary {
	t.Helper()
	list := []*secondary{
		{name: "bind", program: "named", config: "named.conf", args: []string{"-g", "-c", "named.conf"}},
		{name: "knot", program: "knotd", config: "knot.conf", args: []string{"-c", "knot.conf"}},
		{name: "nsd", program: "nsd", config: "nsd.conf", args: []string{"-d", "-c", "nsd.conf"}},
	}
	for _, s := range list {
		s.program = need(t, s.program)
		s.addr = must(loopback.FreeAddr("127.0.0.1"))(t)
	}
	return list
}

// example reads a file of an example, and replaces its fixed addresses and paths.
func example(t *testing.T, file string, oldnew ...string) string {
	t.Helper()
	text := string(must(os.ReadFile(file))(t))
	for i := 0; i < len(oldnew); i += 2 {
		if !strings.Contains(text, oldnew[i]) {
			t.Fatalf("%s has no %q any more", file, oldnew[i])
		}
	}
	return strings.NewReplacer(oldnew...).Replace(text)
}

// keyFile is a file with the keys of these names.
func keyFile(names ...string) string {
	var text strings.Builder
	for _, name := range names {
		fmt.Fprintf(&text, "key %q { algorithm hmac-sha256; secret %q; };\n", name, secret)
	}
	return text.String()
}

// start runs the secondary in its own directory, which keeps the transferred zone.
func (s *secondary) start(t *testing.T, stage *harness.Stage, agent string) {
	t.Helper()
	port := strconv.Itoa(harness.Port(s.addr))
	text := example(t, "dns-secondary/"+s.config, "8600", strconv.Itoa(harness.Port(agent)), "5300", port)
	text = strings.NewReplacer("key secondary", "key "+s.name, "SECRET", secret).Replace(text)
	if s.name != "bind" {
		text = strings.ReplaceAll(text, "secondary", s.name)
	}
	path := must(stage.Write(filepath.Join(s.name, s.config), text))(t)
	must(stage.Write(filepath.Join(s.name, "tsig.key"), keyFile(s.name)))(t)
	// The servers use paths relative to their working directory.
	command := fmt.Sprintf(`cd %q && exec %q "$@"`, filepath.Dir(path), s.program)
	s.process = must(stage.Start(s.name, "/bin/sh", append([]string{"-c", command, s.name}, s.args...)...))(t)
}

// transfer returns all records of a server's zone, in order. It contains the SOA record once.
func transfer(ctx context.Context, t *testing.T, stage *harness.Stage, addr, key string) ([]string, error) {
	t.Helper()
	args := []string{"@" + harness.Host(addr), "-p", strconv.Itoa(harness.Port(addr)), "+noall", "+answer", "+time=5", "+tries=1", "gossip", "AXFR"}
	if key != "" {
		args = append(args, "-y", "hmac-sha256:"+key+":"+secret)
	}
	out, err := stage.Run(ctx, nil, need(t, "dig"), args...)
	if err != nil {
		return nil, err
	}
	var records []string
	for line := range strings.Lines(out.Stdout) {
		if fields := strings.Fields(line); len(fields) > 4 && !strings.HasPrefix(line, ";") {
			records = append(records, strings.Join(fields, " "))
		}
	}
	if len(records) == 0 {
		return nil, fmt.Errorf("no transfer from %s: %s", addr, out.Stdout)
	}
	slices.Sort(records)
	return slices.Compact(records), nil
}

// same waits until a secondary has the same zone as the agent.
func (s *secondary) same(ctx context.Context, t *testing.T, stage *harness.Stage, agent string) []string {
	t.Helper()
	var want []string
	eventually(ctx, t, func() (err error) {
		if want, err = transfer(ctx, t, stage, agent, s.name); err != nil {
			return err
		}
		got, err := transfer(ctx, t, stage, s.addr, "")
		if err != nil {
			return err
		}
		for _, r := range want {
			if !slices.Contains(got, r) {
				return fmt.Errorf("%s: missing: %s", s.name, r)
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("%s: %d records, want %d", s.name, len(got), len(want))
		}
		return nil
	})
	return want
}

// transfers returns the number of transfers of one kind to the secondary, from the agent's log.
func (s *secondary) transfers(log, kind string) int {
	n := 0
	for line := range strings.Lines(log) {
		if strings.Contains(line, "zone transfer") && strings.Contains(line, "key="+s.name+".") && strings.Contains(line, "kind="+kind) {
			n++
		}
	}
	return n
}

// TestExampleSecondary runs the example as its README says.
func TestExampleSecondary(t *testing.T) {
	t.Parallel()
	for _, server := range []string{"bind", "knot", "nsd"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			need(t, map[string]string{"bind": "named", "knot": "knotd", "nsd": "nsd"}[server])
			runExample(t, "dns-secondary", server, "web.service.gossip")
		})
	}
}

// runExample runs the script of an example as described in its README. It waits until the other
// server returns the service with port 8080, and then with the changed port. Then it stops the
// script.
func runExample(t *testing.T, folder, server, service string) {
	t.Helper()
	ctx, stage := within(t), stage(t)
	dig := need(t, "dig")
	// The README uses a relative path of the program.
	program := must(filepath.Rel(must(filepath.Abs(folder))(t), stage.Program("gossip")))(t)
	ports := map[string]string{"GOSSIP": program, "TMPDIR": stage.Dir}
	for _, name := range []string{"AGENT_PORT", "RPC_PORT", "GOSSIP_PORT", "PORT"} {
		ports[name] = strconv.Itoa(harness.Port(must(loopback.FreeAddr("127.0.0.1"))(t)))
	}
	cmd := exec.CommandContext(ctx, "./run", server)
	cmd.Dir = folder
	log := must(os.Create(stage.Path("run.log")))(t)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = os.Environ()
	for name, value := range ports {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // a signal ends it, and it is the answers that count
		close(exited)
	}()
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended by itself
		<-exited
		if left := must(filepath.Glob(stage.Path("tmp.*")))(t); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	}()
	answers := func(port string) {
		t.Helper()
		eventually(ctx, t, func() error {
			out, err := stage.Run(ctx, nil, dig, "@127.0.0.1", "-p", ports["PORT"], "+short", "+time=1", "+tries=1", service, "SRV")
			if err == nil && !strings.Contains(out.Stdout, " "+port+" ") {
				err = fmt.Errorf("%s answers %q, not yet port %s", server, out.Stdout, port)
			}
			return err
		})
	}
	answers("8080")
	out := must(stage.Run(ctx, nil, "gossip", "tags", "-rpc-addr=127.0.0.1:"+ports["RPC_PORT"], "-set", "port=8081"))(t)
	if out.Code != 0 {
		t.Fatalf("tags: %+v", out)
	}
	answers("8081")
}
