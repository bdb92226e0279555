package frontend

import (
	"net"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/localuser"
)

// canIdentify is localuser.Works. A test replaces it, because it cannot unload a kernel module.
var canIdentify = localuser.Works

// defaultAdmins returns access.Config.Admins for settings without admin_group. If these say nothing
// about local users, only administrators may start handlers and change entries. Other users still
// register services and update checks, so no service loses its traffic.
//
// It returns nil, so that all users have the same rights, where it cannot recognize administrators.
func (f *Frontend) defaultAdmins(s config.Config) func(net.Conn) (string, bool) {
	chosen := s.DefaultLevel != "" || s.RPCAuth != "" || s.SocketGroup != "" || s.SocketMode != ""
	if chosen || !f.rpcOnLoopback() {
		return nil
	}
	switch {
	case f.cfg.LocalToken != "": // administrators send that token
		return func(net.Conn) (string, bool) { return "", false }
	case canIdentify():
		return f.identify(localuser.NoGroup)
	}
	return nil
}

// rpcOnLoopback reports whether RPC listens on a loopback address of the real network. At any other TCP
// address, local users can connect as if they were on another host.
func (f *Frontend) rpcOnLoopback() bool {
	addr, err := net.ResolveTCPAddr("tcp", f.cfg.Addrs.RPC)
	return err == nil && isLocal(addr) && f.cfg.Sockets == nil
}
