package frontend

import (
	"errors"
	"fmt"
	"net"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/localuser"
)

// groupAdmins returns access.Config.Admins for settings with admin_group.
func (f *Frontend) groupAdmins(groupName string) (access.Identify, error) {
	if !localuser.Supported {
		return nil, errors.New("admin_group works only on Linux; set default_level, and use tokens")
	}
	group, err := localuser.GroupID(groupName)
	if err != nil {
		return nil, fmt.Errorf("admin_group %w", err)
	}
	return f.identifyByKernel(group), nil
}

// identifyByKernel asks the kernel for the user of each connection. Root, the agent's user and the
// members of the group are administrators.
func (f *Frontend) identifyByKernel(group int) access.Identify {
	return func(conn net.Conn) access.User {
		user, err := localuser.Identify(conn, group)
		if err != nil {
			f.log.Warn("the user of a client is unknown, so it is outside admin_group", "client", conn.RemoteAddr(), "err", err)
		}
		return access.User{Name: user.Name, Admin: user.Trusted, Advice: namespaceAdvice(user)}
	}
}

// namespaceAdvice replaces the advice to use sudo for a user who may be root already.
func namespaceAdvice(user localuser.User) string {
	ns := localuser.OwnNamespace()
	if !ns.MayBeOuterRoot(user.ID) {
		return ""
	}
	return fmt.Sprintf("the agent runs in a user namespace, so it cannot recognize the root of this host; "+
		"connect as the agent's user (UID %d), or with a token from the agent's tokens_file", ns.OuterID)
}
