package frontend

import (
	"context"
	"crypto/tls"
	"fmt"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/x/errno"
)

// StartRPC starts the RPC listener, and the one with TLS if it is set. The agent quits when a
// listener fails, or when a client has made it leave the cluster.
func (f *Frontend) StartRPC() error {
	log := f.cfg.Logs.Logger("agent.ipc")
	l, err := f.listen(f.cfg.Addrs.RPC)
	if errno.IsAddrTaken(err) {
		return fmt.Errorf("cannot listen for RPC on %s: the address is taken (%w); choose another with -rpc-addr",
			f.cfg.Addrs.RPC, err)
	}
	if err != nil {
		return fmt.Errorf("cannot listen for RPC: %w; choose another address with -rpc-addr", err)
	}
	f.rpcAddr = l.Addr().String()
	f.rpcRemote = !isLocal(l.Addr())
	f.reportExposure()
	if f.cfg.SaveLocalToken != nil {
		if err := f.cfg.SaveLocalToken(f.rpcAddr); err != nil { // a full disk must not keep the agent down
			f.cfg.Backend.ReportUnsavedToken(err)
		}
	}

	open := func(c access.Caller) rpc.Backend { return f.cfg.Open(c) }
	audit := access.Audit{Log: f.cfg.Logs.Logger("access")}
	server := rpc.New(rpc.Config{Access: f.access.Caller, Watch: f.access.Watch, Audit: audit, Logger: log}, open)
	f.life.Go(func() {
		if err := server.Serve(l); err != nil {
			f.cfg.Quit(fmt.Errorf("RPC listener failed: %w", err))
		}
	})

	if f.cfg.Addrs.RPCTLS != "" {
		secure, err := f.openListener("RPC-TLS", f.cfg.Addrs.RPCTLS)
		if err != nil {
			server.Close()
			return err
		}
		f.rpcTLSAddr = secure.Addr().String()
		f.life.Go(func() {
			if err := server.Serve(tls.NewListener(secure, f.tls)); err != nil {
				f.cfg.Quit(fmt.Errorf("RPC listener with TLS failed: %w", err))
			}
		})
	}

	// The embedding program has its own server, so that other clients cannot use up its connections.
	embedder := func(access.Client) access.Caller { return Embedder }
	f.inProcess = rpc.New(rpc.Config{Access: embedder, Audit: audit, Logger: log}, open)

	f.life.Go(func() {
		select {
		case <-server.Left():
			f.cfg.Quit(nil)
		case <-f.inProcess.Left():
			f.cfg.Quit(nil)
		case <-f.life.Done():
		}
	})
	f.life.OnStop("RPC", func(context.Context) error {
		server.Close()
		f.inProcess.Close()
		return nil
	})
	return nil
}

// RPCAddr returns the address of the RPC listener, or "" before it has started.
func (f *Frontend) RPCAddr() string { return f.rpcAddr }

// RPCTLSAddr returns the address of the RPC listener with TLS, or "".
func (f *Frontend) RPCTLSAddr() string { return f.rpcTLSAddr }
