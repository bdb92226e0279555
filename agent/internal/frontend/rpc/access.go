package rpc

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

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

// identify returns the caller with a token, or without one.
func (c *conn) identify(token string) access.Caller {
	if c.srv.cfg.Access != nil {
		tcp, ok := c.nc.RemoteAddr().(*net.TCPAddr)
		client := access.Client{Token: token, Local: !ok || tcp.IP.IsLoopback(), Peer: &access.Peer{Conn: c.nc}}
		if secure, ok := c.nc.(*tls.Conn); ok {
			client.TLS = new(secure.ConnectionState())
		}
		return c.srv.cfg.Access(client)
	}
	if token != "" {
		return access.Caller{}
	}
	return access.Caller{Name: access.Anonymous, Level: access.Operate}
}

// become makes all further requests those of a caller.
func (c *conn) become(caller access.Caller) {
	caller.Addr = c.name
	c.caller, c.level, c.backend = caller.Name, caller.Level, c.srv.open(caller)
}

// permit rejects the commands of unknown clients. The backend decides about all others.
func (c *conn) permit(command string) api.ProtocolError {
	if c.level > access.None || command == api.CommandAuth || command == api.CommandHandshake {
		return ""
	}
	c.srv.cfg.Logger.Warn("Client sending commands before auth: client: " + c.name)
	c.refused(c.caller, command)
	return api.ErrAuthRequired
}

// refused logs a command of a caller without a level.
func (c *conn) refused(caller, command string) {
	c.srv.cfg.Audit.Refused(access.Caller{Name: cmp.Or(caller, access.Anonymous), Addr: c.name}, "RPC "+command, "needs a valid token")
}

// run carries out a command. A client that may not use it gets Serf's error, because other errors are
// followed by a body for some commands.
func (c *conn) run(cmd command, h api.RequestHeader, body []byte) (answer, error) {
	a, err := cmd.run(c, h, body)
	if access.Denied(a.err) {
		return answer{err: api.ErrAuthRequired}, nil
	}
	return a, err
}
