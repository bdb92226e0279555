package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frontend/httpserver"
	"github.com/gossip/gossip/agent/internal/system/localuser"
)

// openAccess reads the tokens of HTTP and RPC clients, and the certificate for them.
func (f *Frontend) openAccess() (err error) {
	level := access.Operate
	if f.cfg.Settings.RPCAuth != "" {
		level = access.None // this secret protects the agent from other users of the host, too
	}
	if level, err = access.ParseLevel(cmp.Or(f.cfg.Settings.DefaultLevel, level.String())); err != nil {
		return err
	}
	if _, _, err := f.socketAccess(); err != nil {
		return err
	}
	if err := f.checkExposure(); err != nil {
		return err
	}
	admins, err := f.admins()
	if err != nil {
		return err
	}
	f.openToUsers = admins == nil && level >= access.Write && f.reachableByUsers()
	names := map[string]access.Level{}
	for name, text := range f.cfg.Settings.TLSClientLevels {
		if name == "" || f.cfg.Settings.TLSClientCA == "" {
			return errors.New("tls_client_levels requires tls_client_ca, and a name for each level")
		}
		if names[name], err = access.ParseLevel(text); err != nil {
			return fmt.Errorf("tls_client_levels of %q: %w", name, err)
		}
	}
	f.access, err = access.New(access.Config{
		TokensFile: f.cfg.Settings.TokensFile, Secret: string(f.cfg.Settings.RPCAuth), Names: names, Default: level, Admins: admins,
		Failed: func(err error) {
			if errors.Is(err, fs.ErrNotExist) {
				f.log.Error("the tokens file is missing; its tokens are rejected", "err", err)
				return
			}
			f.log.Error("the tokens cannot be read again; those from before stay valid", "err", err)
		},
	})
	if err != nil || f.cfg.Settings.TLSCert == "" {
		return err
	}
	f.tls, err = httpserver.LoadTLS(f.cfg.Settings.TLSCert, f.cfg.Settings.TLSKey, f.cfg.Settings.TLSClientCA, func(err error) {
		f.log.Error("the previous certificate stays in use", "err", err)
	})
	return err
}

// admins returns access.Config.Admins.
func (f *Frontend) admins() (func(net.Conn) (string, bool), error) {
	if f.cfg.Settings.AdminGroup == "" {
		return nil, nil //nolint:nilnil // users do not differ
	}
	if !localuser.Supported {
		return nil, errors.New("admin_group works only on Linux; set default_level, and use tokens")
	}
	group, err := localuser.GroupID(f.cfg.Settings.AdminGroup)
	if err != nil {
		return nil, fmt.Errorf("admin_group %w", err)
	}
	return func(conn net.Conn) (string, bool) {
		name, admin, err := localuser.Identify(conn, group)
		if err != nil {
			f.log.Warn("the user of a client is unknown, so it is outside admin_group", "client", conn.RemoteAddr(), "err", err)
		}
		return name, admin
	}, nil
}

// reachableByUsers reports whether every user of this host can connect without TLS.
func (f *Frontend) reachableByUsers() bool {
	mode, _, _ := f.socketAccess() // openAccess has reported the error
	return slices.ContainsFunc([]string{f.cfg.Addrs.RPC, f.cfg.Addrs.HTTP}, func(addr string) bool {
		return addr != "" && (!strings.HasPrefix(addr, "unix://") || mode&0o002 != 0)
	})
}

// checkExposure rejects listeners for other hosts if their clients cannot have credentials.
func (f *Frontend) checkExposure() error {
	if f.cfg.Settings.RPCAuth != "" || f.cfg.Settings.TokensFile != "" {
		return nil
	}
	for _, l := range []struct {
		setting, addr string
		tls           bool
	}{{"http_addr", f.cfg.Addrs.HTTP, false}, {"https_addr", f.cfg.Addrs.HTTPS, true}, {"rpc_tls_addr", f.cfg.Addrs.RPCTLS, true}} {
		if l.addr == "" || strings.HasPrefix(l.addr, "unix://") || l.tls && len(f.cfg.Settings.TLSClientLevels) > 0 {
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
func (f *Frontend) rpcRestricted() bool {
	return f.cfg.Settings.RPCAuth != "" || f.cfg.Settings.TokensFile != "" || len(f.cfg.Settings.TLSClientLevels) > 0 || f.cfg.Settings.DefaultLevel != "" ||
		f.cfg.Settings.AdminGroup != ""
}

// rpcCaller identifies an RPC client.
func (f *Frontend) rpcCaller(c access.Client) access.Caller {
	switch {
	case f.rpcRestricted():
		return f.access.Caller(c)
	case c.Token != "":
		return access.Caller{}
	default:
		return access.Caller{Name: access.Anonymous, Level: access.Operate}
	}
}
