package sockets

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// stateListen is the state of a TCP listener in /proc/net.
const stateListen = "0A"

// list returns the addresses of all TCP listeners and UDP sockets. It reads /proc/net, because
// sock_diag(7) needs kernel modules that a host may lack.
func list(context.Context) ([]netip.AddrPort, error) {
	var all []netip.AddrPort
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		found, err := readTable(table)
		lacksIPv6 := errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(table, "6")
		if err != nil && !lacksIPv6 {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func readTable(table string) ([]netip.AddrPort, error) {
	f, err := os.Open("/proc/self/net/" + table)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	var found []netip.AddrPort
	rows := bufio.NewScanner(f)
	rows.Scan() // the heading
	for rows.Scan() {
		// The columns begin with a number, the local address, the remote address and the state.
		row := strings.Fields(rows.Text())
		if len(row) < 4 {
			return nil, fmt.Errorf("%s has the short row %q", f.Name(), rows.Text())
		}
		if strings.HasPrefix(table, "tcp") && row[3] != stateListen {
			break // listeners come first, and the connections of a busy host take seconds to read
		}

		addr, err := parseKernelAddr(row[1])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
		found = append(found, addr)
	}
	return found, rows.Err()
}

// parseKernelAddr reads an address such as 0100007F:0050. The IP address consists of words of 32
// bits in the byte order of the host.
func parseKernelAddr(text string) (netip.AddrPort, error) {
	ipText, portText, _ := strings.Cut(text, ":")
	ip, ipErr := hex.DecodeString(ipText)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	for word := ip; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}

	addr, ok := netip.AddrFromSlice(ip)
	if !ok || ipErr != nil || portErr != nil {
		return netip.AddrPort{}, fmt.Errorf("invalid address %q", text)
	}
	return netip.AddrPortFrom(addr, uint16(port)), nil
}
