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
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/frontend/httpserver"
	"github.com/gossip/gossip/agent/x/suggest"
)

// openAccess loads the access rules and tokens for HTTP and RPC clients, and the TLS certificate.
func (f *Frontend) openAccess() (err error) {
	// The mode and the group of Unix sockets are only validated here.
	if _, _, err := f.socketAccess(); err != nil {
		return err
	}

	cfg, err := f.accessConfig(f.cfg.Settings)
	if err != nil {
		return err
	}
	if f.access, err = access.New(cfg); err != nil {
		return explainTokensFile(err)
	}
	f.exposure = f.exposureOf(cfg)
	if f.cfg.Backend != nil { // there is no backend if the settings are only being checked
		f.cfg.Backend.OnTokens(f.access.Check)
	}

	if f.cfg.Settings.TLSCert == "" {
		return nil
	}
	settings := &f.cfg.Settings
	f.tls, err = httpserver.LoadTLS(settings.TLSCert, settings.TLSKey, settings.TLSClientCA, func(err error) {
		f.log.Error("the previous certificate stays in use", "err", err)
	})
	return err
}

// PrepareAccess checks the settings for access, and returns a function that applies them. That closes
// the connections whose rights change.
func (f *Frontend) PrepareAccess(settings config.Config) (commit func(), err error) {
	cfg, err := f.accessConfig(settings)
	if err != nil {
		return nil, err
	}
	apply, err := f.access.Prepare(cfg)
	if err != nil {
		return nil, explainTokensFile(err)
	}
	return func() {
		apply()
		f.exposure = f.exposureOf(cfg)
		f.reportExposure()
	}, nil
}

func explainTokensFile(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("tokens_file: %w; copy the file from another host, or replace this setting with cluster_tokens = true "+
		"and create the tokens with '%s'", err, suggest.Command("gossip token new"))
}

// accessConfig converts the settings to the rules that give each client its level. It fails if a
// listener for other hosts would have no client with credentials.
func (f *Frontend) accessConfig(s config.Config) (cfg access.Config, err error) {
	// Without any setting for access, RPC is open to every client that can reach it.
	openRPC := !hasTokens(s) && len(s.TLSClientLevels) == 0 && s.DefaultLevel == "" && s.AdminGroup == ""
	cfg = access.Config{
		TokensFile: s.TokensFile,
		Secret:     string(s.RPCAuth),
		LocalToken: f.cfg.LocalToken,
		Names:      map[string]access.Level{},
		AdminGroup: s.AdminGroup,
		OpenRPC:    openRPC,
		Failed: func(err error) {
			if errors.Is(err, fs.ErrNotExist) {
				f.log.Error("the tokens file is missing; its tokens are rejected", "err", err)
				return
			}
			f.log.Error("the tokens cannot be read again; those from before stay valid", "err", err)
		},
	}
	if s.ClusterTokens {
		cfg.Cluster = f.cfg.Backend.Tokens
	}

	// Clients on this host that have no token get default_level. level applies if that is not set.
	level := access.Operate
	if s.RPCAuth != "" {
		level = access.None // this secret protects the agent from other users of the host, too
	}
	if cfg.Default, cfg.DiscoverOnly, err = access.ParseDefault(cmp.Or(s.DefaultLevel, level.String())); err != nil {
		return cfg, err
	}

	if err := f.checkExposure(s); err != nil {
		return cfg, err
	}
	if s.AdminGroup == "" {
		cfg.Admins = f.defaultAdmins(s)
	} else if cfg.Admins, err = f.groupAdmins(s.AdminGroup); err != nil {
		return cfg, err
	}

	for name, text := range s.TLSClientLevels {
		if name == "" || s.TLSClientCA == "" {
			return cfg, errors.New("tls_client_levels requires tls_client_ca, and a name for each level")
		}
		if cfg.Names[name], err = access.ParseLevel(text); err != nil {
			return cfg, fmt.Errorf("tls_client_levels of %q: %w", name, err)
		}
	}
	return cfg, nil
}

func hasTokens(s config.Config) bool { return s.RPCAuth != "" || s.TokensFile != "" || s.ClusterTokens }

// exposureOf describes what clients may do without credentials.
func (f *Frontend) exposureOf(cfg access.Config) backend.Exposure {
	e := backend.Exposure{RPCRestricted: !cfg.OpenRPC}
	if f.reachableByUsers() {
		e.Users = cfg.Default
		e.AdminGroup = cfg.Admins != nil
	}
	return e
}

// reportExposure passes the exposure to the backend, for "gossip doctor". It warns if RPC is open
// to other hosts.
func (f *Frontend) reportExposure() {
	f.cfg.Backend.SetRPC(f.rpcAddr, f.exposure)
	if !f.exposure.RPCRestricted && f.rpcRemote {
		f.cfg.Logs.Logger("agent.ipc").Warn(
			"RPC is open to the network: anyone who can reach this address can control the agent; set rpc_auth, or listen on 127.0.0.1",
			"addr", f.rpcAddr)
	}
}

// reachableByUsers reports whether every user of this host can connect without TLS.
func (f *Frontend) reachableByUsers() bool {
	mode, _, _ := f.socketAccess() // openAccess has reported the error
	socketOpenToAll := mode&0o002 != 0
	return slices.ContainsFunc([]string{f.cfg.Addrs.RPC, f.cfg.Addrs.HTTP}, func(addr string) bool {
		if strings.HasPrefix(addr, "unix://") {
			return socketOpenToAll
		}
		return addr != ""
	})
}

// checkExposure rejects listeners for other hosts if their clients cannot have credentials.
func (f *Frontend) checkExposure(s config.Config) error {
	if hasTokens(s) {
		return nil
	}

	listeners := []struct {
		setting, addr string
		tls           bool
	}{
		{setting: "http_addr", addr: f.cfg.Addrs.HTTP},
		{setting: "https_addr", addr: f.cfg.Addrs.HTTPS, tls: true},
		{setting: "rpc_tls_addr", addr: f.cfg.Addrs.RPCTLS, tls: true},
	}
	for _, l := range listeners {
		usesTCP := l.addr != "" && !strings.HasPrefix(l.addr, "unix://")
		acceptsCertificates := l.tls && len(s.TLSClientLevels) > 0
		if !usesTCP || acceptsCertificates {
			continue
		}
		addr, err := net.ResolveTCPAddr("tcp", l.addr)
		if err != nil {
			return fmt.Errorf("%s: %w", l.setting, err)
		}
		if isLocal(addr) {
			continue
		}

		missing := "tokens_file or cluster_tokens"
		if l.tls {
			missing += " or tls_client_levels"
		}
		return fmt.Errorf("the %s %s is open to the network, and no client has a token: set %s, or listen on 127.0.0.1",
			l.setting, l.addr, missing)
	}
	return nil
}
