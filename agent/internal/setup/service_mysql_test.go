package setup

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/config"
)

// packet returns the first packet of a MySQL server.
func packet(payload string) string { return string([]byte{byte(len(payload)), 0, 0, 0}) + payload }

var mysqlHandshake = packet("\x0a8.4.3\x00\x08\x00\x00\x00abcdefgh\x00")

// greeter is a server that sends a text to each client, and then waits.
type greeter struct {
	port uint16
	text atomic.Value
}

func newGreeter(t *testing.T, host, text string) *greeter {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	g := &greeter{port: l.Addr().(*net.TCPAddr).AddrPort().Port()}
	g.text.Store(text)

	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = conn.Write([]byte(g.text.Load().(string)))
				_, _ = conn.Read(make([]byte, 1))
			}()
		}
	}()
	return g
}

func TestInitRefusesATCPCheckOfMySQL(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		greeting string
		client   string // in the suggested check; "" if the command succeeds
	}{
		"MySQL":           {mysqlHandshake, "mysql"},
		"MariaDB":         {packet("\x0a5.5.5-10.11.6-MariaDB\x00\x08\x00\x00\x00abcdefgh\x00"), "mariadb"},
		"no account":      {packet("\xff\x6a\x04Host 'db' is not allowed to connect to this MariaDB server"), "mariadb"},
		"already blocked": {packet("\xff\x69\x04Host 'db' is blocked because of many connection errors"), "mysql"},
		"silent":          {"", ""},
		"SSH":             {"SSH-2.0-OpenSSH_9.2\r\n", ""},
		"HTTP/2":          {"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x05\x00\x00\x40\x00", ""},
		"another packet":  {packet("\x0a\x05hello"), ""},
		"a short packet":  {packet("\xff"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, port := t.TempDir(), newGreeter(t, "127.0.0.1", tt.greeting).port
			changed, err := defineIn(t, dir, ServiceOptions{Name: "db", Port: port})
			if tt.client == "" {
				if changed != 1 || err != nil {
					t.Errorf("got %d changes, %v", changed, err)
				}
				return
			}

			refusal, ok := errors.AsType[*MySQLError](err)
			if files, _ := filepath.Glob(filepath.Join(dir, "*.hcl")); !ok || len(files) > 0 {
				t.Fatalf("got %v, and the files %q", err, files)
			}

			// The agent accepts the suggested file as it is printed.
			_, text, _ := strings.Cut(refusal.Remedy(), "\n\n")
			if err := os.WriteFile(refusal.path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			cfg, _, err := config.LoadOrigins(dir)
			if err != nil {
				t.Fatal(err)
			}
			s := cfg.Services[0]
			if s.Name != "db" || s.Port != port || !strings.HasPrefix(s.Checks[0].Args[2], tt.client+" ") {
				t.Errorf("got %+v", s)
			}
		})
	}
}

func TestOnlyANewTCPCheckOfMySQLIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, second := newGreeter(t, "127.0.0.1", "starting\n"), newGreeter(t, "127.0.0.1", mysqlHandshake)
	for _, step := range []struct {
		what    string
		o       ServiceOptions
		refused bool
	}{
		{"the first run", ServiceOptions{Port: first.port}, false},
		{"a repetition", ServiceOptions{Port: first.port}, false},
		{"only the name", ServiceOptions{}, false},
		{"another change", ServiceOptions{Port: first.port, Smoke: []string{"/"}}, false},
		{"another port", ServiceOptions{Port: second.port}, true},
		{"a dry run", ServiceOptions{Port: second.port, DryRun: true}, true},
		{"an HTTP check", ServiceOptions{Port: first.port, Check: "/"}, false},
		{"back to TCP", ServiceOptions{Port: first.port}, true},
		{"a removal", ServiceOptions{Remove: true}, false},
	} {
		step.o.Name = "db"
		_, err := defineIn(t, dir, step.o)
		if _, refused := errors.AsType[*MySQLError](err); refused != step.refused || (err != nil && !refused) {
			t.Errorf("%s: got %v", step.what, err)
		}
		first.text.Store(mysqlHandshake)
	}
}

func TestMySQLAtTheAddressOfTheAgent(t *testing.T) {
	t.Parallel()
	host := loopback.Host()
	s := &ServiceRun{ServiceOptions: ServiceOptions{Name: "db", Port: newGreeter(t, host, mysqlHandshake).port}}
	s.Agent.Address = host

	planned, _, err := defineService(s.ServiceOptions, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.Plan.Own = planned
	if err := s.refuseMySQL(t.Context()); !errors.As(err, new(*MySQLError)) {
		t.Errorf("got %v", err)
	}
}
