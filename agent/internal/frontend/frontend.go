// Package frontend has the listeners for RPC and HTTP. It identifies each client, and the packages of
// the protocols translate its requests into calls of a backend.Session.
package frontend

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/frontend/webapi"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// Config sets up a Frontend.
type Config struct {
	Settings config.Config
	Addrs    config.Addresses
	Sockets  host.Sockets // nil: those of the machine
	Backend  *backend.Backend
	Open     func(access.Caller) Session // Backend.As, with the operations of deploys
	Version  string
	Logs     *logs.Log
	// LocalToken and SaveLocalToken are those of host.Host.
	LocalToken     string
	SaveLocalToken func(rpcAddr string) error
	// Quit is called when a listener fails, or with nil when a client has made the agent leave.
	Quit func(reason error)
}

// Session is what RPC and the web page need of a caller's session.
type Session interface {
	rpc.Backend
	webapi.Backend
}

// Frontend serves the clients of an agent. The zero value has no listeners.
type Frontend struct {
	cfg       Config
	log       hclog.Logger
	life      *life.Group
	access    *access.Guard
	tls       *tls.Config // nil: no TLS
	exposure  backend.Exposure
	rpcRemote bool // other hosts can reach RPC

	inProcess *rpc.Server // for DialRPC; nil before StartRPC

	rpcAddr, rpcTLSAddr string
	httpAddr            atomic.Pointer[net.Addr] // nil: no HTTP
	httpsAddr           net.Addr                 // nil: no HTTPS
}

// New reads the tokens and certificates. Nothing listens yet.
func New(ctx context.Context, cfg Config) (*Frontend, error) {
	f := &Frontend{cfg: cfg, log: cfg.Logs.Logger("agent"), life: life.New(ctx)}
	if err := f.openAccess(); err != nil {
		return nil, err
	}
	return f, nil
}

// Stop closes the listeners and their connections.
func (f *Frontend) Stop(ctx context.Context) error { return f.life.Stop(ctx) }
