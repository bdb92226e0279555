package setup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// MySQL and MariaDB block a host after 100 connections in a row that do not log in. A TCP check
// reaches that number within minutes, and still passes afterwards. So 'service init' refuses one.

const (
	// greetingWait is how long a port may stay silent. Most protocols wait for the client.
	greetingWait = time.Second
	// maxGreeting limits the first packet of a server, in bytes. Real ones have about 100.
	maxGreeting = 1024
)

// MySQLError refuses a TCP check of a port that greets as MySQL or MariaDB.
type MySQLError struct {
	name    string // of the service
	port    uint16
	path    string // of a file for its definition
	mariaDB bool
}

func (e *MySQLError) Error() string {
	product := "MySQL"
	if e.mariaDB {
		product = "MariaDB"
	}
	return fmt.Sprintf("port %d answers as %s, which blocks a host for TCP checks, because they do not log in",
		e.port, product)
}

// Remedy returns the steps for a check that logs in, on several lines.
func (e *MySQLError) Remedy() string {
	client := "mysql"
	if e.mariaDB {
		client = "mariadb"
	}
	args := fmt.Sprintf(`["sh", "-c", "%s -u gossip -e 'SELECT 1' || exit 2"]`, client)
	if runtime.GOOS == "windows" {
		args = fmt.Sprintf(`["cmd", "/C", %q, "-u", "gossip", "-e", "SELECT 1", "||", "exit", "2"]`, client)
	}

	return fmt.Sprintf(`Use a check that logs in. Create the database account gossip@localhost for the agent's user, without
privileges. Then save this as %s, and reload the agent:

service {
  name = %q
  port = %d
  check {
    args     = %s
    interval = %q
  }
}
`, e.path, e.name, e.port, args, checkInterval)
}

// refuseMySQL returns a *MySQLError if the plan adds a TCP check of such a server. A check that the
// service already has is accepted, so that the command can be repeated.
func (s *ServiceRun) refuseMySQL(ctx context.Context) error {
	planned := s.Plan.Own
	before, _ := s.definitions()
	port := checkedTCPPort(planned)
	if port == "" || port == checkedTCPPort(before) {
		return nil
	}

	// Loopback counts, too. The agent's address is unknown while the agent is stopped, a new server
	// often listens only on loopback, and other clients are greeted only after a lookup in DNS.
	hosts := slices.Compact([]string{"127.0.0.1", cmp.Or(s.Agent.Address, "127.0.0.1")})
	ctx, cancel := context.WithTimeout(ctx, greetingWait)
	defer cancel()
	greetings := make(chan []byte, len(hosts))
	for _, host := range hosts {
		go func() { greetings <- fetchGreeting(ctx, net.JoinHostPort(host, port)) }()
	}

	for range hosts {
		if greeting := <-greetings; greeting != nil {
			return &MySQLError{
				name:    s.Name,
				port:    planned.Port,
				path:    filepath.Join(s.ConfigDir, s.Name+".hcl"),
				mariaDB: bytes.Contains(greeting, []byte("MariaDB")),
			}
		}
	}
	return nil
}

// checkedTCPPort returns the port of the TCP check that this command has given a service, or "". s may
// be nil.
func checkedTCPPort(s *definition.Service) string {
	if s == nil || len(s.Checks) == 0 {
		return ""
	}
	return s.Checks[0].TCP
}

// fetchGreeting connects to an address, sends nothing, and returns the result of readGreeting.
func fetchGreeting(ctx context.Context, addr string) []byte {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	return readGreeting(conn)
}

// readGreeting returns the payload of the first packet of a MySQL server, or nil for any other data.
func readGreeting(r io.Reader) []byte {
	// The header has three bytes of length, and then a sequence number. That is 0 in the first packet,
	// so all four bytes can be read as the length.
	var length uint32
	if err := binary.Read(r, binary.LittleEndian, &length); err != nil || length < 3 || length > maxGreeting {
		return nil
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(r, payload); err != nil {
		return nil
	}

	// A handshake has the version of the protocol, and then that of the server as text. A host that has
	// no account, or is already blocked, gets an error with a code from 1000 instead.
	const protocolVersion, errorMark = 10, 0xff
	isHandshake := payload[0] == protocolVersion && payload[1] >= '1' && payload[1] <= '9'
	code := binary.LittleEndian.Uint16(payload[1:])
	isError := payload[0] == errorMark && code >= 1000 && code < 5000
	if !isHandshake && !isError {
		return nil
	}
	return payload
}
