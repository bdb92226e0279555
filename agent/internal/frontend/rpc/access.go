package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// handshakeTLS completes the handshake of a TLS connection, and reports whether the connection is ready
// for requests. It logs at most one failure a minute, because any host can cause them.
func (c *conn) handshakeTLS() bool {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return true
	}
	err := secure.HandshakeContext(c.ctx)
	if err == nil {
		return true
	}
	if errors.Is(err, io.EOF) || c.ctx.Err() != nil { // a client has only probed the port, or the connection ends
		return false
	}

	c.srv.mu.Lock()
	defer c.srv.mu.Unlock()
	if time.Since(c.srv.tlsLogged) >= time.Minute {
		c.srv.tlsLogged = time.Now()
		c.srv.cfg.Logger.Warn("TLS handshake failed", "client", c.name, "err", err)
	}
	return false
}

// identify returns the credentials of the connection with a token, which may be "", and the caller
// that they stand for.
func (c *conn) identify(token string) (access.Client, access.Caller) {
	tcp, isTCP := c.nc.RemoteAddr().(*net.TCPAddr)
	local := !isTCP || tcp.IP.IsLoopback()
	client := access.Client{Token: token, RPC: true, Local: local, Peer: &access.Peer{Conn: c.nc}}
	if secure, ok := c.nc.(*tls.Conn); ok {
		client.TLS = new(secure.ConnectionState())
	}

	switch {
	case c.srv.cfg.Access != nil:
		return client, c.srv.cfg.Access(client)
	case token != "": // without access rules, no token is valid
		return client, access.Caller{}
	}
	return client, access.Caller{Name: access.Anonymous, Level: access.Operate}
}

// setCaller makes all further requests those of a caller, until its rights change.
func (c *conn) setCaller(client access.Client, caller access.Caller) {
	if watch := c.srv.cfg.Watch; watch != nil {
		c.unwatch()
		c.unwatch = watch(client, caller, c.revoke)
	}
	caller.Addr = c.name
	c.caller = caller.Name
	c.level = caller.Level
	c.advice = caller.Advice
	c.backend = c.srv.open(caller)
}

// revoke ends the connection and its streams at once. Only a command of changesAccess is still answered.
func (c *conn) revoke() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	if !c.answering {
		c.abort()
	}
}

// changesAccess is like call, for a command that may revoke the rights of its own client. That client
// must still get the result, so its connection stays open until the answer is sent.
func changesAccess[Req, Resp any](method func(Backend, context.Context, Req) (Resp, error)) command {
	return withBody(func(c *conn, _ uint64, req Req) answer {
		c.setAnswering(true)
		return result(method(c.backend, c.srv.ctx, req))
	})
}

func (c *conn) setAnswering(answering bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answering = answering
}

// permit rejects the commands of unknown clients. The backend decides about all others.
func (c *conn) permit(command string) api.ProtocolError {
	if c.level > access.None || command == api.CommandAuth || command == api.CommandHandshake {
		return ""
	}
	c.srv.cfg.Logger.Warn("Client sending commands before auth: client: " + c.name)
	c.auditRefusal(c.caller, command)
	return api.ErrAuthRequired
}

// auditRefusal logs a command of a caller without a level.
func (c *conn) auditRefusal(caller, command string) {
	c.srv.cfg.Audit.Refused(access.Caller{
		Name: cmp.Or(caller, access.Anonymous),
		Addr: c.name,
	}, "RPC "+command, "needs a valid token")
}

// run carries out a command. A client that may not use it gets Serf's error, because other errors are
// followed by a body for some commands.
func (c *conn) run(cmd command, h api.RequestHeader, body []byte) (answer, error) {
	a, err := cmd.run(c, h, body)
	if access.Denied(a.err) {
		return answer{err: api.ErrAuthRequired, detail: c.advice}, nil
	}
	return a, err
}
