package entries

import (
	"context"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Protect sets or removes the mark of a key. It waits until that is saved on this host.
func (s *Store) Protect(ctx context.Context, req api.KVProtectRequest) (changed bool, err error) {
	if err := s.admission.awaitUsable(ctx); err != nil {
		return false, err
	}
	if err := s.canDecide(api.KVWrite{Key: kv.ProtectPrefix + req.Key, Delete: req.Remove}); err != nil {
		return false, err
	}
	if err := s.awaitTurn(ctx, []kv.Write{{Key: req.Key}}); err != nil {
		return false, err
	}
	entries, err := s.admission.change(func() ([]*kv.Entry, error) {
		return s.kv.Protect(s.cfg.Now(), req.Key, !req.Remove)
	})
	if err != nil {
		return false, err
	}
	return len(entries) > 0, s.spreadAndSave(ctx, entries)
}

// Protected reports whether only rollouts may change a key.
func (s *Store) Protected(key string) bool { return s.kv.Protected(key) }

// ProtectedKeys lists the keys with the mark.
func (s *Store) ProtectedKeys(req api.KVProtectedRequest) ([]string, error) {
	if err := s.checkNoneMissing(); err != nil && !req.Stale {
		return nil, err
	}
	return s.kv.ProtectedKeys(req.Prefix), nil
}

// explainProtection returns the error for clients, with the command to use.
func explainProtection(err *kv.ProtectedError) error {
	command := suggest.Command("gossip rollout start", phrase.Argument(err.Keys[0], "KEY"), "VALUE -service NAME")
	if parts := strings.Split(err.Keys[0], "/"); len(parts) == 3 && api.DeployKey(parts[1]) == err.Keys[0] {
		command = suggest.Command("gossip deploy", phrase.Argument(parts[1], "NAME"), "RELEASE")
	}
	return fmt.Errorf("%w: %s; nothing was changed; use '%s'; "+
		"an operator can change all members at once with the option -force of 'gossip kv'",
		api.ErrProtected, phrase.Quoted(err.Keys), command)
}
