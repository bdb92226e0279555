package frontend

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/system/localuser"
	"github.com/gossip/gossip/agent/x/errno"
)

// listen opens HOST:PORT or unix://PATH for HTTP or RPC clients.
func (f *Frontend) listen(addr string) (net.Listener, error) {
	if f.cfg.Sockets != nil { // a simulated network
		return f.cfg.Sockets.Listen(addr), nil
	}

	path, unix := strings.CutPrefix(addr, "unix://")
	if !unix {
		return new(net.ListenConfig).Listen(f.life, "tcp", addr)
	}
	return f.listenUnix(path)
}

// listenUnix opens a Unix socket with the mode and group of the settings.
func (f *Frontend) listenUnix(path string) (net.Listener, error) {
	mode, group, err := f.socketAccess()
	if err != nil {
		return nil, err
	}

	// An existing file is replaced only if it is a socket that accepts no connection.
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
		return nil, fmt.Errorf("%s exists and is not a socket", path)
	}
	if conn, err := new(net.Dialer).DialContext(f.life, "unix", path); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", path, errno.AddrInUse)
	}

	// The socket starts in a private folder, so that no client can connect before it has its mode.
	dir, err := os.MkdirTemp(filepath.Dir(path), "")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	private := filepath.Join(dir, "s")
	l, err := new(net.ListenConfig).Listen(f.life, "unix", private)
	if err != nil {
		return nil, err
	}

	if err := f.publishSocket(private, path, mode, group); err != nil {
		_ = l.Close()
		return nil, err
	}
	return socket{l, path}, nil
}

// publishSocket sets the mode of a socket, and its group unless that is -1. Then it moves the
// socket from its private folder to path.
func (f *Frontend) publishSocket(private, path string, mode fs.FileMode, group int) error {
	if err := os.Chmod(private, mode); err != nil {
		return err
	}
	if group >= 0 {
		if err := os.Chown(private, -1, group); err != nil {
			return fmt.Errorf("the user of the agent must be a member of socket_group %q: %w",
				f.cfg.Settings.SocketGroup, err)
		}
	}
	return os.Rename(private, path)
}

// socketAccess returns the mode of Unix sockets, and the ID of their group or -1.
func (f *Frontend) socketAccess() (mode fs.FileMode, group int, err error) {
	mode = 0o600
	group = -1
	if id := f.cfg.Settings.SocketGroup; id != "" {
		if group, err = localuser.GroupID(id); err != nil {
			return 0, 0, fmt.Errorf("socket_group %w", err)
		}
		mode = 0o660
	}

	if f.cfg.Settings.SocketMode != "" {
		bits, err := strconv.ParseUint(f.cfg.Settings.SocketMode, 8, 9)
		if err != nil {
			return 0, 0, fmt.Errorf("socket_mode is %q, but must be an octal mode such as 0660", f.cfg.Settings.SocketMode)
		}
		mode = fs.FileMode(bits)
	}
	return mode, group, nil
}

// socket is a Unix socket that was moved to path.
type socket struct {
	net.Listener
	path string
}

func (s socket) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: "unix://" + s.path} }

func (s socket) Close() error {
	if err := s.Listener.Close(); err != nil {
		return err
	}
	_ = os.Remove(s.path) // else the next start replaces it
	return nil
}

// isLocal reports whether only this host can reach an address.
func isLocal(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}
