package cli

import (
	"path/filepath"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// WithLocalToken adds the token of a service on Windows or macOS, if cfg has the address of that
// service and no other token.
func (c *Env) WithLocalToken(cfg client.Config) client.Config {
	if cfg.AuthKey != "" {
		return cfg
	}
	for _, dir := range c.tokenDirs() {
		paths := osservice.Paths{DataDir: dir}
		if token := paths.Token(cfg.Addr); token != "" {
			cfg.AuthKey = token
			cfg.AuthKeyFile = paths.TokenFileFor(cfg.Addr) // so that a command can follow a restart of the agent
			break
		}
	}
	return cfg
}

// tokenDirs returns the directories that may have a local token; some may be "". The agent is not
// asked, because any user can listen on the port of a stopped agent, and name a file to be sent.
func (c *Env) tokenDirs() []string {
	standard := c.ServicePaths().DataDir
	if standard == "" {
		return nil
	}
	return []string{c.Getenv(osservice.TokenDirVariable), standard, osservice.RegisteredDataDir(), config.DefaultDataDir()}
}

// hasLocalToken reports whether the token of cfg is from the file that WithLocalToken reads.
func hasLocalToken(cfg client.Config) bool {
	paths := osservice.Paths{DataDir: filepath.Dir(cfg.AuthKeyFile)}
	return cfg.AuthKeyFile != "" && cfg.AuthKeyFile == paths.TokenFileFor(cfg.Addr)
}
