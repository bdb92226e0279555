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

// Finder remembers each socket, because the tables of the kernel have all sockets of the host. The zero
// value is ready. It is not safe for concurrent use.
type Finder struct {
	known     map[string]socket // by inode; zero for other kinds of sockets
	listening map[uint16]bool   // the ports on which clients arrive
}

// Peers returns the remote addresses of the TCP and UDP sockets of proxies that share a network
// namespace. It returns an error unless it can inspect all of them. It also does if a process has more
// clients than servers, because it can then still connect to any address.
func (f *Finder) Peers(pids []int) (map[netip.AddrPort]bool, error) {
	if len(pids) == 0 {
		*f = Finder{}
		return nil, errors.New("no process is known")
	}
	owners := map[string]int{}
	for _, pid := range pids {
		if err := addInodes(owners, pid); err != nil {
			return nil, err
		}
	}
	peers := map[netip.AddrPort]bool{}
	unserved := map[int]int{}
	for inode, pid := range owners {
		if _, ok := f.known[inode]; !ok {
			if err := f.readTables(pid, owners); err != nil {
				return nil, err
			}
		}
		s := f.known[inode]
		switch {
		case !s.tcp:
		case f.listening[s.localPort]: // a listener counts, too: it can still get a client
			unserved[pid]++
		default:
			unserved[pid]--
		}
		peers[s.peer] = true
	}
	for pid, n := range unserved {
		if n > 0 {
			return nil, fmt.Errorf("process %d has a client without a server", pid)
		}
	}
	delete(peers, netip.AddrPort{})
	return peers, nil
}

// readTables replaces the known sockets with those of owners.
func (f *Finder) readTables(pid int, owners map[string]int) error {
	found := Finder{map[string]socket{}, map[uint16]bool{}}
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
