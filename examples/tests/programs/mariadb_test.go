//go:build long && unix

package programs_test

import (
	"fmt"
	"os/user"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// TestRecipeMariaDB: the check follows the server, and aborts no connection. MariaDB blocks a host
// for those. Nor does the check of HAProxy abort any.
func TestRecipeMariaDB(t *testing.T) {
	t.Parallel()
	server, client, prepare := need(t, "mariadbd"), need(t, "mariadb"), need(t, "mariadb-install-db")
	ctx, s := within(t), stage(t)
	self, socket := must(user.Current())(t).Username, "--socket="+s.Path("db.sock")
	options := []string{"--no-defaults", "--user=" + self, "--datadir=" + s.Path("db"), "--innodb-log-file-size=4M"}
	if r := must(s.Run(ctx, nil, prepare, append(options, "--skip-test-db")...))(t); r.Code != 0 {
		t.Fatalf("%s: %+v", prepare, r)
	}

	// HAProxy starts first, so its server is down until it has passed more checks than MariaDB tolerates.
	addr := must(loopback.FreeAddr("127.0.0.1"))(t)
	checkLines := regexp.MustCompile(`.*tcp-check.*\n`).FindAllString(block(t, "reference/lbsync/haproxy", "lost.\n\nbackend web"), -1)
	must(s.Write("haproxy.cfg", "listen db\n bind "+must(loopback.FreeAddr("127.0.0.1"))(t)+"\n"+
		strings.Join(checkLines, "")+" server db "+addr+" check inter 1s fastinter 5ms rise 101\n"))(t)
	haproxy := must(s.Start("haproxy", need(t, "haproxy"), "-db", "-f", "haproxy.cfg"))(t)
	logs := func(want string) {
		t.Helper()
		eventually(ctx, t, func() error {
			if !strings.Contains(haproxy.Log(), want) {
				return fmt.Errorf("HAProxy should log %q: %s", want, haproxy.Log())
			}
			return nil
		})
	}
	logs("db/db is DOWN")

	options = append(options, socket, "--bind-address=127.0.0.1", fmt.Sprint("--port=", harness.Port(addr)))
	db := must(s.Start("mariadb", server, options...))(t)
	prints := func(want, program string, args ...string) {
		t.Helper()
		eventually(ctx, t, func() error {
			if r, err := s.Run(ctx, nil, program, args...); err != nil || !strings.Contains(r.Stdout, want) {
				return fmt.Errorf("%s %q should print %q: %+v, %w", program, args, want, r, err)
			}
			return nil
		})
	}
	// The agent of the test runs as its user, whose account loses all rights.
	account := strings.Replace(recipe(t, "databases", "CREATE USER"), "USER gossip", "OR REPLACE USER '"+self+"'", 1)
	prints("created", client, socket, "-u", self, "-e", account+"SELECT 'created'")
	must(s.Write("db.hcl", strings.Replace(recipe(t, "databases", "SELECT 1"), "-u gossip", socket+" -u "+self, 1)))(t)
	agent := startAgent(ctx, t, s, harness.AgentConfig{Name: "db-1", Args: []string{"-config-file=" + s.Path("db.hcl")}})
	list := []string{"service", "ls", "-all", "-rpc-addr=" + agent.RPC, "mariadb"}
	prints("passing", "gossip", list...)
	logs("db/db is UP")
	prints("Aborted_connects\t0", client, socket, "-u", self, "-e", "SHOW GLOBAL STATUS LIKE 'Aborted_connects'")
	db.Kill()
	prints("critical", "gossip", list...)
}
