package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/sites/gateway"
	"github.com/gossip/gossip/agent/service"
)

// Reloader is the program around an agent, which knows where the configuration comes from.
type Reloader interface {
	// Reload reads the configuration and passes it to Agent.Reload. It must return when ctx ends.
	Reload(ctx context.Context) (api.ReloadResponse, error)
}

func reloadHook(r Reloader) func(context.Context) (api.ReloadResponse, error) {
	if r == nil {
		return nil
	}
	return r.Reload
}

// Reload applies the settings that can change while the agent runs: log level, event handlers,
// services, tags, sites, the access of clients, and the keys and access rules of DNS. Tags that were
// changed at run time stay. Changes of other settings are only logged. It returns the settings in
// use, because the caller handles signals by them.
//
// After an error nothing has changed, except if valid tags could not be saved or announced. Then all
// other settings are applied, and the error says so.
func (a *Agent) Reload(cfg config.Config) (config.Config, error) {
	a.reload.Lock()
	defer a.reload.Unlock()

	cfg = cfg.Clone()
	warnings, err := cfg.Complete()
	if err != nil {
		return a.settings, err
	}
	cfg, _, err = config.Accept(cfg)
	if err != nil {
		return a.settings, err
	}
	for _, w := range warnings {
		a.log.Warn(w)
	}

	// Take the reloadable settings from cfg, and validate all of them before applying any.
	next := a.settings.Reload(cfg)
	level, err := logs.ParseLevel(next.LogLevel)
	if err != nil {
		return a.settings, err
	}
	entrySpecs, events, err := handler.SplitEntries(next.EventHandlers)
	if err != nil {
		return a.settings, err
	}
	eventSpecs, err := handler.ParseAll(events)
	if err != nil {
		return a.settings, err
	}
	reloadDNS, err := a.prepareDNS(next)
	if err != nil {
		return a.settings, err
	}
	reloadAccess, err := a.frontend.PrepareAccess(next)
	if err != nil {
		return a.settings, err
	}
	if err := gateway.CheckFiles(next.Sites); err != nil {
		return a.settings, err
	}
	if err := a.cluster.Tags().Check(next.Tags); err != nil {
		return a.settings, fmt.Errorf("failed to update tags: %w", err)
	}

	// A deployed service that the reload adds must get no traffic until its release is installed,
	// so hold it before it is registered. The wait for the install is deferred to the end of Reload,
	// when the new handlers run.
	var before []service.Instance
	for _, s := range a.services.Services() {
		before = append(before, s.Instance)
	}
	awaitInstalls := a.holdUninstalled(next, before)
	defer awaitInstalls()

	// This is the last step that can refuse, and the first that changes something.
	if err := a.services.Configure(next.Services, next.Checks); err != nil {
		return a.settings, err
	}

	// Kept lists the changed settings that keep their old values until a restart. A new key in the
	// keyring file needs a restart, too.
	needRestart := a.backend.WithKeyring(a.settings.Kept(cfg))
	if len(needRestart) > 0 {
		a.log.Warn("some changed settings require a restart", "settings", strings.Join(needRestart, ", "))
	}

	// Apply the remaining settings.
	a.logs.SetLevel(level)
	a.handlers.Replace(eventSpecs)
	a.followInstalls(entrySpecs)
	a.kv.SetHandlers(entrySpecs)
	if a.awaitsEntryHandlers(next) && !a.awaitsHandlers {
		// This reload turns the wait for entry handlers on. The next start must then know
		// how long the agent was away, and MarkCaughtUp keeps the record for that.
		a.awaitsHandlers = true
		a.life.Go(func() { a.kv.MarkCaughtUp(a.life) })
	}
	reloadDNS()
	a.gateway.Configure(next.Sites)
	reloadAccess()
	a.backend.SetCredentials(credentialFiles(next))

	a.backend.SetPending(a.settings.Kept(cfg))
	a.settings = next

	if err := a.cluster.Tags().Configure(next.Tags); err != nil {
		return next, fmt.Errorf("failed to update tags: %w (%w)", err, config.ErrOthersApplied)
	}
	a.log.Info("configuration reloaded")
	return next, nil
}

// credentialFiles returns the paths of the tokens, certificates and keys that cfg puts to use. The
// certificate of DNS is listed only if it differs from that of the agent.
func credentialFiles(cfg config.Config) access.Files {
	files := access.Files{Tokens: cfg.TokensFile, Cert: cfg.TLSCert, Key: cfg.TLSKey, ClusterTokens: cfg.ClusterTokens}
	if cfg.TLSCert != "" {
		files.ClientCA = cfg.TLSClientCA
	}
	if cfg.DNS.TLSAddr != "" && cfg.DNS.TLSCert != cfg.TLSCert {
		files.DNSCert = cfg.DNS.TLSCert
		files.DNSKey = cfg.DNS.TLSKey
	}
	return files
}

// prepareDNS reads the new DNS settings and returns a function that applies them.
func (a *Agent) prepareDNS(next config.Config) (commit func(), err error) {
	if a.dns == nil {
		return func() {}, nil
	}
	cfg, err := dnsbridge.Settings(next, a.opts.Version)
	if err != nil {
		return nil, err
	}
	return a.dns.Prepare(cfg)
}
