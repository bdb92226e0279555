package frontend

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/config"
)

func TestWhenLocalUsersDifferByDefault(t *testing.T) { // not parallel: it replaces canIdentify
	defer func(works func() bool) { canIdentify = works }(canIdentify)
	const loopback = "127.0.0.1:7373"
	certificates := config.Config{TLSClientCA: "ca", TLSClientLevels: map[string]string{"a": "read"}}

	for name, tt := range map[string]struct {
		rpc         string
		settings    config.Config
		blindKernel bool
		localToken  string
		differ      bool
	}{
		"no settings":      {rpc: loopback, differ: true},
		"IPv6":             {rpc: "[::1]:7373", differ: true},
		"without tcp_diag": {rpc: loopback, blindKernel: true},
		"remote clients":   {rpc: "0.0.0.0:7373"},
		"a Unix socket":    {rpc: "unix:///run/rpc.sock"},
		"default_level":    {rpc: loopback, settings: config.Config{DefaultLevel: "operate"}},
		"rpc_auth":         {rpc: loopback, settings: config.Config{RPCAuth: "s"}},
		"socket_group":     {rpc: loopback, settings: config.Config{SocketGroup: "g"}},

		"tokens":                   {rpc: loopback, settings: config.Config{TokensFile: "t"}, differ: true},
		"certificates":             {rpc: loopback, settings: certificates, differ: true},
		"tokens and default_level": {rpc: loopback, settings: config.Config{TokensFile: "t", DefaultLevel: "operate"}},
		"tokens without tcp_diag":  {rpc: loopback, settings: config.Config{TokensFile: "t"}, blindKernel: true},

		"a service":                    {rpc: loopback, blindKernel: true, localToken: "t", differ: true},
		"a service with tokens":        {rpc: loopback, blindKernel: true, localToken: "t", settings: config.Config{TokensFile: "t"}, differ: true},
		"a service with default_level": {rpc: loopback, blindKernel: true, localToken: "t", settings: config.Config{DefaultLevel: "operate"}},
		"a service for other hosts":    {rpc: "0.0.0.0:7373", blindKernel: true, localToken: "t"},
	} {
		canIdentify = func() bool { return !tt.blindKernel }
		f := &Frontend{cfg: Config{Addrs: config.Addresses{RPC: tt.rpc}, LocalToken: tt.localToken}}
		if cfg, err := f.accessConfig(tt.settings); err != nil || (cfg.Admins != nil) != tt.differ {
			t.Errorf("%s: got %+v, %v", name, cfg, err)
		}
	}
}
