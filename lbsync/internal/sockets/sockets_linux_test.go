package sockets

import (
	"math"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
)

// processWith starts a process that has the sockets, and returns its ID.
func processWith(t *testing.T, sockets []any) int {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo; exec sleep 60")
	for _, s := range sockets {
		file, err := s.(interface{ File() (*os.File, error) }).File()
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	_, _ = out.Read(make([]byte, 1)) // until then, it can have other sockets of the test
	return cmd.Process.Pid
}

func TestPeers(t *testing.T) {
	var f Finder
	for _, at := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(at, func(t *testing.T) {
			l, err := net.Listen("tcp", at)
			if err != nil {
				t.Skip(err)
			}
			defer l.Close()
			check := func(conn net.Conn, err error) net.Conn {
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { conn.Close() })
				return conn
			}
			server, udp := check(net.Dial("tcp", l.Addr().String())), check(net.Dial("udp", l.Addr().String()))
			client := check(l.Accept())
			for name, c := range map[string]struct {
				processes          [][]any
				connected, unknown bool
			}{
				"nothing":                     {processes: [][]any{{}}},
				"UDP":                         {processes: [][]any{{udp}}, connected: true},
				"a client and its server":     {processes: [][]any{{}, {client, server}}, connected: true},
				"a client alone":              {processes: [][]any{{client, udp}}, unknown: true},
				"a server of another process": {processes: [][]any{{client}, {server}}, unknown: true},
				"a listener":                  {processes: [][]any{{l}}, unknown: true},
			} {
				var pids []int
				for _, sockets := range c.processes {
					pids = append(pids, processWith(t, sockets))
				}
				if peers, err := f.Peers(pids); (err != nil) != c.unknown || peers[netip.MustParseAddrPort(l.Addr().String())] != c.connected {
					t.Errorf("%s: got %v, %v", name, peers, err)
				}
			}
		})
	}
	for _, pids := range [][]int{nil, {os.Getpid(), math.MaxInt32}} {
		if peers, err := f.Peers(pids); peers != nil || err == nil {
			t.Errorf("processes %v: got %v, %v", pids, peers, err)
		}
	}
}
