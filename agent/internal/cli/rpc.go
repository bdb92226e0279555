package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

// This file connects a command to its agent, and adds the remedy to "Error connecting",
// "Authentication required" and "Invalid authentication token". They are tested in agent.txtar and
// usage.txtar in agent/cmd/gossip/testdata.

// Request has the flags of a command that sends a request to the agent and prints the response.
type Request struct {
	*RPCOptions
	Format *Format
}

// RequestFlags defines -rpc-addr, -rpc-auth and -format.
func (c *Env) RequestFlags(fs *flag.FlagSet) Request { return Request{c.RPCFlags(fs), FormatFlag(fs)} }

// Run connects to the agent, calls f and prints what it returns, as JSON or as text. Errors begin
// with fault. If f returns ErrSilent, the exit code is 1 after the output.
func (r Request) Run(ctx context.Context, fault string, f func(*client.Client) (value any, text string, err error)) error {
	return r.With(ctx, func(cl *client.Client) error {
		value, text, err := f(cl)
		switch {
		case errors.Is(err, client.ErrUnsupported):
			return Failed(fault, fmt.Errorf("%w: it runs Serf; nothing was changed", err))
		case err != nil && !errors.Is(err, ErrSilent):
			return Failed(fault, err)
		}

		if printErr := r.Env.Print(*r.Format, value, text); printErr != nil {
			return printErr
		}
		return err
	})
}

// RPCOptions have the address of the agent and the token.
type RPCOptions struct {
	Env        *Env
	Addr, auth string
	tokenFile  string
}

// RPCFlags defines -rpc-addr, -rpc-auth and -token-file. Their defaults come from the environment.
func (c *Env) RPCFlags(fs *flag.FlagSet) *RPCOptions {
	o := &RPCOptions{Env: c}
	fs.StringVar(&o.Addr, "rpc-addr", "", "`HOST:PORT`: RPC address, also ssh://HOST, tls://HOST:PORT or unix://PATH "+
		"(default $GOSSIP_RPC_ADDR, $SERF_RPC_ADDR, else "+api.DefaultAddr+")")
	fs.StringVar(&o.auth, "rpc-auth", "",
		"`TOKEN`: token for the RPC of the agent (default $GOSSIP_RPC_AUTH, else $SERF_RPC_AUTH)")
	fs.StringVar(&o.tokenFile, "token-file", "",
		"`FILE`: file with the token, which keeps it out of the process list (default $GOSSIP_TOKEN_FILE)")
	fs.StringVar(&o.tokenFile, "rpc-auth-file", "", "`FILE`: same as -token-file")
	return o
}

// NamedAddr returns the address that a flag or the environment names, or "".
func (o *RPCOptions) NamedAddr() string {
	return cmp.Or(o.Addr, o.Env.Getenv("GOSSIP_RPC_ADDR"), o.Env.Getenv("SERF_RPC_ADDR"))
}

// Config returns the address of the agent and the credentials. These may have the local token, which
// is only for that address: to connect to another one, use GivenConfig.
func (o *RPCOptions) Config() (client.Config, error) {
	cfg, err := o.GivenConfig()
	if err != nil {
		return cfg, err
	}
	return o.Env.WithLocalToken(cfg), nil
}

// GivenConfig returns the address and the credentials that the user has given. Flags override the
// environment.
func (o *RPCOptions) GivenConfig() (client.Config, error) {
	env := o.Env.Getenv
	cfg := client.Config{
		Addr:    cmp.Or(o.NamedAddr(), api.DefaultAddr),
		AuthKey: cmp.Or(o.auth, env("GOSSIP_RPC_AUTH"), env("SERF_RPC_AUTH")),
	}

	// A token file overrides the token of the environment, but not -rpc-auth.
	if path := cmp.Or(o.tokenFile, env("GOSSIP_TOKEN_FILE")); path != "" && o.auth == "" {
		token, err := textfile.ReadFile(path)
		cfg.AuthKey = strings.TrimSpace(string(token))
		if cfg.AuthKey == "" {
			if err == nil {
				err = fmt.Errorf("%s is empty", path)
			}
			return cfg, fmt.Errorf("cannot read the token: %w", err)
		}

		// A regular file can be read again. A pipe cannot, so its token is kept for the next call.
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			cfg.AuthKeyFile = path
		} else {
			o.auth = cfg.AuthKey
		}
	}

	if strings.HasPrefix(cfg.Addr, "tls://") {
		cfg.TLS = client.TLSFiles{
			CA:   env("GOSSIP_CA_FILE"),
			Cert: env("GOSSIP_CLIENT_CERT_FILE"),
			Key:  env("GOSSIP_CLIENT_KEY_FILE"),
		}
	}

	// Report an invalid SSH address or invalid TLS files before any connection.
	if OverSSH(cfg.Addr) {
		_, _, _, err := client.ParseSSHAddr(cfg.Addr)
		return cfg, err
	}
	_, err := cfg.TLS.Load(cfg.Addr)
	return cfg, err
}

// OverSSH reports whether an RPC address leads through SSH.
func OverSSH(addr string) bool { return strings.HasPrefix(addr, "ssh://") }

// serfDialFault is Serf's text, which client libraries match. A terminal shows dialFault instead.
const (
	serfDialFault = "Error connecting to Serf agent"
	dialFault     = "Error connecting to the agent"
)

// serfCommands are the commands that Serf has, too. Into a pipe, they print serfDialFault even if
// the agent was reached and has refused the token.
var serfCommands = strings.Fields("event force-leave info join keys leave members monitor query reachability rtt tags")

func refusesToken(err error) bool {
	return errors.Is(err, client.ErrAuth) || errors.Is(err, api.ErrTokenUnchecked)
}

// WithoutSerf is OneLine for readers that do not expect Serf's text.
func WithoutSerf(err error) string {
	if refusesToken(err) {
		return strings.Replace(output.OneLine(err), serfDialFault, "Error", 1)
	}
	return strings.Replace(output.OneLine(err), serfDialFault, dialFault, 1)
}

// dialAgent connects to the agent. Its errors name a remedy.
func dialAgent(ctx context.Context, cfg client.Config) (*client.Client, error) {
	cl, err := client.Dial(ctx, cfg)
	switch {
	case err == nil:
		return cl, nil
	case errors.Is(err, client.ErrAuth):
		err = WithAuthHint(err, cfg)
	case errors.Is(err, api.ErrTokenUnchecked):
		// This error names its remedy already.
	case errors.As(err, new(*net.AddrError)):
		err = fmt.Errorf("%w (write -rpc-addr or GOSSIP_RPC_ADDR as HOST:PORT)", err)
	case OverSSH(cfg.Addr):
		err = fmt.Errorf("%w (check that ssh can log in there and forward TCP, and that the agent listens on %s)",
			err, api.DefaultAddr)
	case strings.HasPrefix(cfg.Addr, "tls://"):
		err = fmt.Errorf("%w (check rpc_tls_addr of the agent, "+
			"GOSSIP_CA_FILE, GOSSIP_CLIENT_CERT_FILE and GOSSIP_CLIENT_KEY_FILE)", err)
	default:
		err = fmt.Errorf("%w (is a gossip or Serf agent running there? "+
			"Set another address with -rpc-addr or GOSSIP_RPC_ADDR)", err)
	}
	return nil, Failed(serfDialFault, err)
}

// With is WithAgent for the agent that the flags and the environment name.
func (o *RPCOptions) With(ctx context.Context, f func(*client.Client) error) error {
	cfg, err := o.Config()
	if err != nil {
		return err
	}
	return WithAgent(ctx, cfg, f)
}

// WithAgent connects, calls f and closes the connection. If a token is missing, the agent rejects
// not the connection but the first command, so such an error of f also gets a hint.
func WithAgent(ctx context.Context, cfg client.Config, f func(*client.Client) error) error {
	cl, err := dialAgent(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }()

	err = f(cl)
	if errors.Is(err, client.ErrAuth) {
		return WithAuthHint(err, cfg)
	}
	return err
}

// WithAgentFor is WithAgent with a time limit. Over SSH, the limit begins only after the login,
// which may prompt the user.
func WithAgentFor(
	ctx context.Context, cfg client.Config, limit time.Duration, f func(context.Context, *client.Client) error,
) error {
	if !OverSSH(cfg.Addr) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	return WithAgent(ctx, cfg, func(cl *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return f(ctx, cl)
	})
}

// WithAuthHint adds the cause to a refusal. The protocol has only Serf's two texts, which scripts match.
func WithAuthHint(err error, cfg client.Config) error {
	var hint string
	switch {
	case cfg.AuthKey == "" && AgentExplains(err): // sudo would not help
		hint = "give the token with -token-file, -rpc-auth or GOSSIP_RPC_AUTH"
	case cfg.AuthKey == "" && OverSSH(cfg.Addr):
		hint = "give a token whose level allows this, with -token-file or GOSSIP_TOKEN_FILE, or log in as a member of admin_group"
	case cfg.AuthKey == "":
		hint = HintsFor(runtime.GOOS).adminGroup +
			"give a token whose level allows this, with -token-file, -rpc-auth or GOSSIP_RPC_AUTH"
	case !errors.Is(err, api.ErrInvalidToken):
		hint = "the token is valid, but its level or scope does not allow this; '" +
			suggest.Command("gossip token ls") + "' shows both. " +
			"If they do allow it, check that this agent has cluster_tokens = true"
	case AgentExplains(err): // it has expired
		hint = "create another with '" + suggest.Command("gossip token new") + "'"
	case hasLocalToken(cfg):
		hint = "the service gossip has left this token behind; restart the service, or delete " + cfg.AuthKeyFile
	default:
		hint = "the agent does not know this token, which may be revoked; check -token-file, -rpc-auth or GOSSIP_RPC_AUTH"
	}
	return fmt.Errorf("%w (%s)", err, hint)
}

// AgentExplains reports whether the agent has added the cause to a refusal.
func AgentExplains(err error) bool {
	refusal, ok := errors.AsType[*client.RemoteError](err)
	return ok && refusal.Detail != ""
}

// NoteScope prints a note if a list lacks the "services" or "keys" outside the scope of the token.
func (c *Env) NoteScope(ctx context.Context, cl *client.Client, kind string) {
	status, _ := agentstatus.Read(ctx, cl) // the request of the command reports a failure
	if names := status.Scope[kind]; names != "" {
		c.Notef("the token may read only these %s: %s", kind, output.Clean(names))
	}
}
