package sockets

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	iphlpapi    = windows.NewLazySystemDLL("iphlpapi.dll")
	getTCPTable = iphlpapi.NewProc("GetExtendedTcpTable")
	getUDPTable = iphlpapi.NewProc("GetExtendedUdpTable")
)

// The classes of tables.
const (
	tcpListeners = 3 // TCP_TABLE_OWNER_PID_LISTENER
	udpSockets   = 1 // UDP_TABLE_OWNER_PID
)

// table is a list of sockets of Windows, with the layout of its rows in bytes.
type table struct {
	get              *windows.LazyProc
	family, class    uintptr
	rowSize          int
	addrAt, addrSize int
	portAt           int
}

var tables = []table{
	{getTCPTable, windows.AF_INET, tcpListeners, 24, 4, 4, 8},    // MIB_TCPROW_OWNER_PID
	{getTCPTable, windows.AF_INET6, tcpListeners, 56, 0, 16, 20}, // MIB_TCP6ROW_OWNER_PID
	{getUDPTable, windows.AF_INET, udpSockets, 12, 0, 4, 4},      // MIB_UDPROW_OWNER_PID
	{getUDPTable, windows.AF_INET6, udpSockets, 28, 0, 16, 20},   // MIB_UDP6ROW_OWNER_PID
}

// list returns the addresses of all TCP listeners and UDP sockets.
func list(context.Context) ([]netip.AddrPort, error) {
	var all []netip.AddrPort
	for _, t := range tables {
		data, err := t.read()
		if err != nil {
			return nil, err
		}

		count := binary.NativeEndian.Uint32(data)
		rows := data[4:]
		for ; count > 0 && len(rows) >= t.rowSize; count-- {
			addr, _ := netip.AddrFromSlice(rows[t.addrAt:][:t.addrSize])
			all = append(all, netip.AddrPortFrom(addr, binary.BigEndian.Uint16(rows[t.portAt:])))
			rows = rows[t.rowSize:]
		}
	}
	return all, nil
}

// read returns the number of rows in four bytes, and then the rows.
func (t table) read() ([]byte, error) {
	if err := t.get.Find(); err != nil {
		return nil, err
	}

	// A call that fails for lack of space sets size. The table can grow again before the next call.
	size := uint32(4096)
	for {
		data := make([]byte, size)
		const unsorted, reserved = 0, 0
		code, _, _ := t.get.Call(uintptr(unsafe.Pointer(&data[0])), uintptr(unsafe.Pointer(&size)),
			unsorted, t.family, t.class, reserved)
		if code == 0 {
			return data, nil
		}
		if windows.Errno(code) != windows.ERROR_INSUFFICIENT_BUFFER {
			return nil, fmt.Errorf("%s: %w", t.get.Name, windows.Errno(code))
		}
	}
}
