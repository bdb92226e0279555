package haproxy

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// maxRetransmissions makes Linux give up unacknowledged data after about 51 s. Its default of 15
// takes a quarter of an hour, and it sends no keepalive meanwhile. HAProxy's tcp-ut would do that
// for one backend, but also cuts a session whose server does not read, as when a COPY meets a lock.
const maxRetransmissions = 7

// RetransmissionAdvice returns a sentence if this host would keep the sessions of the backends for
// long after their server has died, or else "". root is the root directory.
func RetransmissionAdvice(root fs.FS, backends ...config.Backend) string {
	var names []string
	for _, b := range backends {
		if b.Mode != config.ModeHTTP {
			names = append(names, b.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}

	text, _ := fs.ReadFile(root, "proc/sys/net/ipv4/tcp_retries2") // only Linux has it
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || limit <= maxRetransmissions {
		return ""
	}
	return fmt.Sprintf("sessions of %s that send data to a dead host can hang for many minutes. To end them within "+
		"a minute, set `net.ipv4.tcp_retries2 = %d` with sysctl; it is %d, and applies to all connections of this host",
		strings.Join(names, ", "), maxRetransmissions, limit)
}
