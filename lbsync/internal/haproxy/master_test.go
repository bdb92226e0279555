package haproxy

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

func TestReloadDuringAnotherReload(t *testing.T) {
	t.Parallel()
	addr := lbtest.FreeAddr(t, "127.0.0.1")
	if err := Reload(t.Context(), addr); !errors.Is(err, reload.ErrNotRunning) {
		t.Fatalf("without a master: %v", err)
	}
	time.AfterFunc(20*time.Millisecond, func() {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return // Reload fails then
		}
		defer l.Close()
		for reply := "#<PID> <type> <reloads> <uptime> <version>\n1 master 1 [failed: 0] 0d 2.8\n# workers\n2 worker 0 0d 2.8\n\n"; reply != "Success=1\n"; {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if line, _ := io.ReadAll(conn); strings.Contains(string(line), "reload") {
				reply = "Success=1\n"
			}
			_, _ = io.WriteString(conn, reply)
			conn.Close()
		}
	})
	if err := Reload(t.Context(), addr); err != nil {
		t.Error(err)
	}
}
