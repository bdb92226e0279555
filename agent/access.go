package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/httpserver"
)

// openAccess reads the tokens of HTTP and RPC clients, and the certificate for them.
func (a *Agent) openAccess() (err error) {
	level := access.Operate
	if a.cfg.RPCAuth != "" {
		level = access.None // this secret protects the agent from other users of the host, too
	}
	if level, err = access.ParseLevel(cmp.Or(a.cfg.DefaultLevel, level.String())); err != nil {
		return err
	}
	if _, _, err := a.socketAccess(); err != nil {
		return err
	}
	if err := a.checkExposure(); err != nil {
		return err
	}
	names := map[string]access.Level{}
	for name, text := range a.cfg.TLSClientLevels {
		if name == "" || a.cfg.TLSClientCA == "" {
			return errors.New("tls_client_levels requires tls_client_ca, and a name for each level")
		}
		if names[name], err = access.ParseLevel(text); err != nil {
			return fmt.Errorf("tls_client_levels of %q: %w", name, err)
		}
	}
	a.access, err = access.New(access.Config{
		TokensFile: a.cfg.TokensFile, Secret: string(a.cfg.RPCAuth), Names: names, Default: level,
		Failed: func(err error) {
			if errors.Is(err, fs.ErrNotExist) {
				a.log.Error("the tokens file is missing; its tokens are rejected", "err", err)
				return
			}
			a.log.Error("the tokens cannot be read again; those from before stay valid", "err", err)
		},
	})
	if err != nil || a.cfg.TLSCert == "" {
		return err
	}
	a.tls, err = httpserver.LoadTLS(a.cfg.TLSCert, a.cfg.TLSKey, a.cfg.TLSClientCA, func(err error) {
		a.log.Error("the previous certificate stays in use", "err", err)
	})
	return err
}

// checkExposure rejects listeners for other hosts if their clients cannot have credentials.
func (a *Agent) checkExposure() error {
	if a.cfg.RPCAuth != "" || a.cfg.TokensFile != "" {
		return nil
	}
	for _, l := range []struct {
		setting, addr string
		tls           bool
	}{{"http_addr", a.addrs.HTTP, false}, {"https_addr", a.addrs.HTTPS, true}, {"rpc_tls_addr", a.addrs.RPCTLS, true}} {
		if l.addr == "" || strings.HasPrefix(l.addr, "unix://") || l.tls && len(a.cfg.TLSClientLevels) > 0 {
			continue
		}
		addr, err := net.ResolveTCPAddr("tcp", l.addr)
		if err != nil {
			return fmt.Errorf("%s: %w", l.setting, err)
		}
		if isLocal(addr) {
			continue
		}
		missing := "tokens_file"
		if l.tls {
			missing += " or tls_client_levels"
		}
		return fmt.Errorf("the %s %s is open to the network, and no client has a token: set %s, or listen on 127.0.0.1", l.setting, l.addr, missing)
	}
	return nil
}

// rpcRestricted reports whether any setting restricts clients. If not, every RPC client may do
// everything, as with Serf.
func (a *Agent) rpcRestricted() bool {
	return a.cfg.RPCAuth != "" || a.cfg.TokensFile != "" || len(a.cfg.TLSClientLevels) > 0 || a.cfg.DefaultLevel != ""
}

// rpcLevel returns what an RPC client may do.
func (a *Agent) rpcLevel(c access.Client) access.Level {
	switch {
	case a.rpcRestricted():
		return a.access.Level(c)
	case c.Token != "":
		return access.None
	default:
		return access.Operate
	}
}
