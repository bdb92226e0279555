package agentcmd

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// localToken is the local token of one run of a service on Windows or macOS.
type localToken struct {
	paths osservice.Paths
	saved atomic.Bool
}

// addTo gives the host of the agent a new token.
func (t *localToken) addTo(machine *host.Host) {
	token := rand.Text()
	machine.LocalToken = token
	machine.SaveLocalToken = func(rpcAddr string) error {
		t.saved.Store(true)
		return t.paths.SaveToken(token, rpcAddr)
	}
}

// remove removes the token of this run. An agent that has failed to start leaves the file alone,
// because it may be that of a running agent.
func (t *localToken) remove() {
	if t.saved.Load() {
		_ = t.paths.RemoveToken() // the token is no longer valid, and the next start replaces it
	}
}

// withTokenInDataDir gives a local token to a service that its user has created. Such a service can
// write only to its data_dir. Without one, it gets no token, so that administrators keep their rights.
func (p *process) withTokenInDataDir(ctx context.Context) (_ context.Context, remove func()) {
	dir, err := filepath.Abs(p.cfg.DataDir)
	if p.cfg.DataDir == "" || err != nil || os.MkdirAll(dir, 0o700) != nil {
		return ctx, func() {}
	}

	_ = os.Setenv(osservice.TokenDirVariable, dir) // fails only for a path that MkdirAll refuses
	token := &localToken{paths: osservice.Paths{DataDir: dir}}
	machine := host.From(ctx)
	token.addTo(&machine)
	return host.With(ctx, machine), token.remove
}
