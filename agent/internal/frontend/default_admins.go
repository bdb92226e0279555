package frontend

import (
	"net"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/localuser"
)

// canIdentify is localuser.Works. A test replaces it, because it cannot unload a kernel module.
var canIdentify = localuser.Works

// defaultAdmins returns access.Config.Admins for settings without admin_group.
//
// Any local user can reach the agent's ports, and an event or an entry starts handlers on all hosts.
// So by default, only administrators may send those. Other users can still register services and
// update checks, so no service loses its traffic.
//
// The result nil means that the agent does not tell users apart: all get default_level.
func (f *Frontend) defaultAdmins(s config.Config) access.Identify {
	// The operator has chosen what local users may do.
	if s.DefaultLevel != "" || s.RPCAuth != "" || s.SocketGroup != "" || s.SocketMode != "" {
		return nil
	}

	// A limit would have no effect if users can avoid it.
	if !f.rpcOnLoopback() {
		return nil
	}

	// The service on Windows and macOS recognizes administrators by its local token, which only they can
	// read. So each client that comes without a token is an ordinary user.
	if f.cfg.LocalToken != "" {
		return func(net.Conn) access.User { return access.User{} }
	}

	// If the kernel names no user, a limit would also lock out root.
	if !canIdentify() {
		return nil
	}

	return f.identifyByKernel(localuser.NoGroup)
}

// rpcOnLoopback reports whether RPC listens on a loopback address of the real network. At any other TCP
// address, local users can connect as if they were on another host.
func (f *Frontend) rpcOnLoopback() bool {
	addr, err := net.ResolveTCPAddr("tcp", f.cfg.Addrs.RPC)
	return err == nil && isLocal(addr) && f.cfg.Sockets == nil
}
