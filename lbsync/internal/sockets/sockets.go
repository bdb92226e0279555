// Package sockets finds the connections of other processes on Linux.
package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
)

// socket is an entry of the kernel's tables.
type socket struct {
	peer           netip.AddrPort
	localPort      uint16
	tcp, listening bool
}

// Finder finds the servers to which the old workers of a load balancer are still connected. It
// caches each socket, because a lookup reads the kernel's tables with all sockets of the host. The
// zero value is ready. It is not safe for concurrent use.
type Finder struct {
	known     map[string]socket // by inode; zero for other kinds of sockets
	listening map[uint16]bool   // the ports on which clients arrive
}

// Peers returns the remote addresses of the TCP and UDP sockets of proxy processes that share a
// network namespace. It fails if it cannot inspect one of the processes. It also fails if a process
// has more connections from clients than to servers: for the remaining clients, it may still
// connect to an address that the result lacks.
func (f *Finder) Peers(pids []int) (map[netip.AddrPort]bool, error) {
	if len(pids) == 0 {
		*f = Finder{}
		return nil, errors.New("no process is known")
	}

	owners := map[string]int{} // process by the inode of each socket
	for _, pid := range pids {
		if err := addInodes(owners, pid); err != nil {
			return nil, err
		}
	}

	peers := map[netip.AddrPort]bool{}
	unserved := map[int]int{} // by process: its clients minus its connections to servers
	for inode, pid := range owners {
		if _, ok := f.known[inode]; !ok { // a new socket: refresh f.known and f.listening
			if err := f.readTables(pid, owners); err != nil {
				return nil, err
			}
		}

		s := f.known[inode]
		switch {
		case !s.tcp:
			// Only TCP sockets are counted as clients or servers.
		case f.listening[s.localPort]: // a client, or a listener that can still get one
			unserved[pid]++
		default: // a connection to a server
			unserved[pid]--
		}
		peers[s.peer] = true
	}

	for pid, n := range unserved {
		if n > 0 {
			return nil, fmt.Errorf("process %d has a client without a server", pid)
		}
	}
	delete(peers, netip.AddrPort{}) // from sockets that are neither TCP nor UDP
	return peers, nil
}

// readTables replaces the cache with the sockets in owners, from the network namespace of pid.
// After an error, the cache stays as it is.
func (f *Finder) readTables(pid int, owners map[string]int) error {
	found := Finder{known: map[string]socket{}, listening: map[uint16]bool{}}
	for inode := range owners {
		found.known[inode] = socket{}
	}

	err := eachSocket(pid, func(inode string, s socket) {
		if s.listening {
			found.listening[s.localPort] = true
		}
		if _, ok := owners[inode]; ok {
			found.known[inode] = s
		}
	})
	if err == nil {
		*f = found
	}
	return err
}

// addInodes adds the inode of each open socket of a process to owners.
func addInodes(owners map[string]int, pid int) error {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	files, err := os.ReadDir(dir)
	for _, file := range files {
		link, err := os.Readlink(dir + file.Name())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if inode, ok := strings.CutPrefix(link, "socket:["); ok {
			owners[strings.TrimSuffix(inode, "]")] = pid
		}
	}
	return err
}
