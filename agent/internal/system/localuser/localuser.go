// Package localuser finds the user of this host at the other end of a connection.
package localuser

import (
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
)

// NoGroup is a group without members.
const NoGroup = -1

// GroupID returns the number of a group that is given by its name or number.
func GroupID(group string) (int, error) {
	id := group
	if g, err := user.LookupGroup(group); err == nil {
		id = g.Gid
	}
	n, err := strconv.Atoi(id)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is not in /etc/group; create the group, or use its number", group)
	}
	return n, nil
}

// User is the user at the other end of a connection.
type User struct {
	ID      int
	Name    string
	Trusted bool // it is root, the user of this program, or a member of the group
}

// Identify returns the user at the other end of a Unix socket or a loopback connection.
func Identify(conn net.Conn, group int) (User, error) {
	// Unwrap the connection, for example from TLS.
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	uid, err := peerID(conn)
	if err != nil {
		return User{}, err
	}

	found := User{ID: uid, Name: strconv.Itoa(uid), Trusted: uid == 0 || uid == os.Geteuid()}
	if u, err := user.LookupId(found.Name); err == nil {
		groups, _ := u.GroupIds() // without them, only the primary group counts
		groups = append(groups, u.Gid)
		found.Name = u.Username
		found.Trusted = found.Trusted || slices.Contains(groups, strconv.Itoa(group))
	}
	return found, nil
}
