package session

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/client"
)

// ParseAddress parses the RPC address of an agent: host:port, tcp://host:port, tls://host:port,
// ssh://[user@]host[:port] or unix:///path. It returns the address without tcp://.
func ParseAddress(text string) (string, error) {
	addr := text
	prefix := ""
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		switch scheme {
		case "tcp":
			addr = strings.TrimSuffix(rest, "/")
		case "tls":
			addr = strings.TrimSuffix(rest, "/")
			prefix = tlsScheme
		case "ssh":
			if _, _, _, err := client.ParseSSHAddr(text); err != nil {
				return "", err
			}
			return text, nil
		case "unix":
			if !strings.HasPrefix(rest, "/") {
				return "", fmt.Errorf("%q: the path of a socket must be absolute, such as "+
					"unix:///run/gossip.sock", text)
			}
			return text, nil
		default:
			return "", fmt.Errorf("%q: unknown scheme %q; write host:port, tcp://host:port, tls://host:port, "+
				"ssh://[user@]host[:port] or unix:///path", text, scheme)
		}
	}

	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("%q is not host:port, such as 127.0.0.1:7373 or [::1]:7373", text)
	}
	if host == "" || strings.ContainsAny(host, " \t/") {
		return "", fmt.Errorf("%q has no host; write host:port, such as 127.0.0.1:7373", text)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%q: port %q is not a number from 1 to 65535", text, port)
	}
	return prefix + net.JoinHostPort(host, port), nil
}
