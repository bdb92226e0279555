package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/client"
)

// maxIdle is how long a connection waits for its next request. It is short, because a connection does
// not notice that the same apply has replaced the agent's host.
const maxIdle = 2 * time.Second

// sshLogins are those of this process. Terraform starts one process for each provider block and phase.
var sshLogins client.SSHLogins

// LogOut ends the SSH logins of this process. Call it before the process exits.
func LogOut() { sshLogins.Close() }

// connect returns a connection that no other request uses. chosen means that addr is the address in
// use. An agent answers the requests of one connection in order, and an event can wait for minutes.
func (a *Agent) connect(ctx context.Context, addr string, chosen bool) (*client.Client, error) {
	if chosen {
		if c := a.idle.take(); c != nil {
			return c, nil
		}
	}
	return client.Dial(ctx, a.clientConfig(addr))
}

// release keeps a connection for later requests, unless its request has ended with an error. The agent
// may then still work on that request.
func (a *Agent) release(c *client.Client, addr string, requestErr error) {
	if addrs, _ := a.addrs(); requestErr == nil && addr == addrs[0] {
		a.idle.put(c)
		return
	}
	_ = c.Close()
}

// pool has idle connections. The zero value is empty.
type pool struct {
	mu   sync.Mutex
	idle []*idleConn // the newest is last
}

type idleConn struct{ client *client.Client }

// take removes and returns the newest connection that is still open, or nil.
func (p *pool) take() *client.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, conn := range slices.Backward(p.idle) {
		if conn.client.Err() == nil {
			p.idle = slices.Delete(p.idle, i, i+1)
			return conn.client
		}
	}
	return nil
}

// put adds a connection, and closes it unless it is taken within maxIdle.
func (p *pool) put(c *client.Client) {
	conn := &idleConn{c}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, conn)
	time.AfterFunc(maxIdle, func() {
		if p.remove(conn) {
			_ = c.Close()
		}
	})
}

// remove reports whether the pool still had conn.
func (p *pool) remove(conn *idleConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.idle, conn)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	return i >= 0
}
