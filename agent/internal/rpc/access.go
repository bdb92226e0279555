package rpc

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// levels has what clients need for a command. All other commands need access.Operate. That
// includes monitor, because the log has the commands and the output of handlers.
var levels = map[string]access.Level{
	api.CommandMembers: access.Read, api.CommandMembersFiltered: access.Read, api.CommandStats: access.Read,
	api.CommandGetCoordinate: access.Read, api.CommandStream: access.Read, api.CommandStop: access.Read,
	api.CommandWhy: access.Read, api.CommandDoctor: access.Read, api.CommandServices: access.Read,
	api.CommandKVList: access.Read, api.CommandKVWatch: access.Read, api.CommandKVHistory: access.Read, api.CommandKVStatus: access.Read,

	api.CommandTags: access.Write, api.CommandKVWrite: access.Write, api.CommandServiceRegister: access.Write,
	api.CommandServiceDeregister: access.Write, api.CommandServiceMaintenance: access.Write, api.CommandCheckUpdate: access.Write,
	api.CommandUndamp: access.Write,
}

// needs returns what clients need for a command.
func needs(command string) access.Level {
	if level, ok := levels[command]; ok {
		return level
	}
	return access.Operate
}

// handshakeTLS reports whether the connection is ready for requests. It logs one failure a minute,
// because any host can cause them.
func (c *conn) handshakeTLS() bool {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return true
	}
	err := secure.HandshakeContext(c.ctx)
	if err == nil || errors.Is(err, io.EOF) || c.ctx.Err() != nil { // EOF: a check of the port
		return err == nil
	}
	c.srv.mu.Lock()
	defer c.srv.mu.Unlock()
	if time.Since(c.srv.tlsLogged) >= time.Minute {
		c.srv.tlsLogged = time.Now()
		c.srv.cfg.Logger.Warn("TLS handshake failed", "client", c.name, "err", err)
	}
	return false
}

// allowed returns what the client may do with a token, or without one.
func (c *conn) allowed(token string) access.Level {
	if c.srv.cfg.Access != nil {
		tcp, ok := c.nc.RemoteAddr().(*net.TCPAddr)
		client := access.Client{Token: token, Local: !ok || tcp.IP.IsLoopback()}
		if secure, ok := c.nc.(*tls.Conn); ok {
			client.TLS = new(secure.ConnectionState())
		}
		return c.srv.cfg.Access(client)
	}
	if token != "" {
		return access.None
	}
	return access.Operate
}

// permit returns an error if the client may not use a command. A client with too low a level gets Serf's error, because other errors are
// followed by a body for some commands.
func (c *conn) permit(command string) api.ProtocolError {
	switch {
	case command == api.CommandAuth || command == api.CommandHandshake:
	case c.level == access.None:
		c.srv.cfg.Logger.Warn("Client sending commands before auth: client: " + c.name)
		return api.ErrAuthRequired
	case c.level < needs(command):
		c.srv.cfg.Logger.Warn(fmt.Sprintf("Client has the level %s, and %s needs %s: client: %s", c.level, command, needs(command), c.name))
		return api.ErrAuthRequired
	}
	return ""
}
