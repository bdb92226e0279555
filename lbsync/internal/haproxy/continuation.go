package haproxy

import (
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// Successor implements adapter.Continuer.
func (a *Adapter) Successor(cfg config.Target) adapter.Adapter {
	next := newAdapter(cfg, a.memory)
	next.Adapter = a.Copy(cfg, next.renderBackends)
	return next
}

// Continue implements adapter.Continuer. So a new route costs no check of the file, and only the read
// of its own backend, and servers on probation stay there.
func (a *Adapter) Continue(earlier adapter.Adapter) {
	old := earlier.(*Adapter)
	own := a.passState
	a.passState = old.passState

	// Forget the backends that the file has lost.
	a.texts = own.texts
	a.described = own.described
	for _, be := range a.cfg.HAProxy.Backends {
		if text, ok := old.texts[be.Name]; ok {
			a.texts[be.Name] = text
		}
		if servers, ok := old.described[be.Name]; ok {
			a.described[be.Name] = servers
		}
	}
	a.allDescribed = a.joinDescribed()
}
