package sockets

import (
	"net/netip"
	"strconv"
	"strings"
)

// parseNetstat returns the TCP listeners and UDP sockets in the output of 'netstat -an' on macOS.
func parseNetstat(output string) (found []netip.AddrPort) {
	for line := range strings.Lines(output) {
		// The columns are the protocol, two queues, the local and remote address, and for TCP the state.
		row := strings.Fields(line)
		isUDP := len(row) >= 5 && strings.HasPrefix(row[0], "udp")
		isListener := len(row) >= 6 && strings.HasPrefix(row[0], "tcp") && row[5] == "LISTEN"
		if !isUDP && !isListener {
			continue
		}

		// An address has the form 127.0.0.1.80 or *.80.
		local := row[3]
		dot := strings.LastIndexByte(local, '.')
		port, err := strconv.ParseUint(local[dot+1:], 10, 16)
		if dot < 0 || err != nil {
			continue // the socket has no port yet
		}

		// netstat cuts long IPv6 addresses, so each of them counts as all addresses.
		addr, _ := netip.ParseAddr(local[:dot])
		if !addr.Is4() {
			addr = netip.IPv6Unspecified()
		}
		found = append(found, netip.AddrPortFrom(addr, uint16(port)))
	}
	return found
}
