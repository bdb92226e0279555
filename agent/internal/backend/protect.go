package backend

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
)

// KVProtect sets or removes the mark of a key. The mark prevents accidents, so a caller that may
// write the key may also remove it.
func (s Session) KVProtect(ctx context.Context, req api.KVProtectRequest) (resp api.KVProtectResponse, err error) {
	if err := s.allow(access.Change, access.Entries, req.Key); err != nil {
		return resp, err
	}
	operation := "kv-protect"
	if req.Remove {
		operation = "kv-unprotect"
	}
	resp.Changed, err = s.b.cfg.Entries.Protect(ctx, req)
	if err := s.changed(operation, err, req.Key); err != nil {
		return api.KVProtectResponse{}, err
	}
	if e := s.b.cfg.Entries.Stored(req.Key); !req.Remove && (e == nil || e.Deleted) {
		resp.Warnings = append(resp.Warnings, fmt.Sprintf("%q has no value on this agent; only a rollout can create it", req.Key))
	}
	resp.Warnings = append(resp.Warnings, s.b.confirmMark(ctx, req.Key)...)
	return resp, nil
}

// KVProtected lists the protected keys.
func (s Session) KVProtected(_ context.Context, req api.KVProtectedRequest) (api.KVProtectedResponse, error) {
	if err := s.allowSome(access.See, access.Entries, req.Prefix); err != nil {
		return api.KVProtectedResponse{}, err
	}
	keys, err := s.b.cfg.Entries.ProtectedKeys(req)
	return api.KVProtectedResponse{Keys: slices.DeleteFunc(keys, func(key string) bool {
		return !s.sees(access.Entries, key)
	})}, err
}

// markWait is how long the members may take to learn of a mark.
const markWait = 2 * time.Second

// confirmMark waits until the live members agree with this agent about the mark of a key. It returns
// warnings about the others.
func (b *Backend) confirmMark(ctx context.Context, key string) (warnings []string) {
	snap := b.cfg.View.Load()
	var members []*replica
	for _, m := range snap.Members {
		if m.Status == view.StatusAlive && m.Name != b.cfg.Self {
			members = append(members, &replica{KVMember: api.KVMember{Name: m.Name}})
		}
	}
	req := api.KVStatusRequest{Key: kv.ProtectPrefix + key}
	peer.AskAll(ctx, members, peer.Survey{Timeout: markWait, Again: backOff}, func(ctx context.Context, _ int, m *replica) bool {
		return b.askEntry(ctx, req, m) || m.ignoresMarks
	})
	var earlier, behind []string
	for _, m := range members {
		if m.ignoresMarks {
			earlier = append(earlier, m.Name)
		} else if m.Status != api.KVSame && m.Status != api.KVUnknown { // these have no store
			behind = append(behind, m.Name)
		}
	}
	if len(earlier) > 0 && b.cfg.Entries.Protected(key) {
		warnings = append(warnings, ignoredMarksWarning(earlier))
	}
	if len(behind) > 0 {
		warnings = append(warnings, "these members have not confirmed the change of the mark, which applies there when it arrives: "+
			phrase.Some(behind))
	}
	if why := snap.Confidence.Distrust(); why != "" {
		warnings = append(warnings, "the change of the mark may not have reached the other members: "+why)
	}
	return warnings
}

// describeKeys adds the protection and the rollout of their keys to entries.
func (b *Backend) describeKeys(list []api.Entry) {
	if len(list) == 0 {
		return
	}
	rollouts := b.cfg.Rollouts.Keys()
	for i, e := range list {
		list[i].Protected = b.cfg.Entries.Protected(e.Key)
		list[i].Rollout = rollouts[e.Key]
	}
}

// addRollout completes the status of a key. While members may have different values, it is not OK.
func (s Session) addRollout(ctx context.Context, key string, resp *api.KVStatusResponse) error {
	id := s.b.cfg.Rollouts.Keys()[key]
	resp.Protected = s.b.cfg.Entries.Protected(key)
	if resp.Entry != nil {
		resp.Entry.Protected = resp.Protected
		resp.Entry.Rollout = id
	}
	if id == "" {
		return nil
	}
	r, err := s.b.cfg.Rollouts.Status(ctx, api.RolloutStatusRequest{ID: id}, s.rolloutViewer())
	if err != nil {
		return err
	}
	resp.OK, resp.Rollout = false, new(s.visibleRollout(r))
	holders := s.b.cfg.Rollouts.Holders(id)
	for i, m := range resp.Members {
		resp.Members[i].Candidate = holders[m.Name]
	}
	return nil
}

// plainKeys returns those of the members' failing keys that exist, and are neither protected nor
// rolled out. An agent may have shortened a key.
func (b *Backend) plainKeys(members iter.Seq[api.KVMember]) map[string]bool {
	rollouts := b.cfg.Rollouts.Keys()
	plain := map[string]bool{}
	for m := range members {
		_, rolledOut := rollouts[m.FailingKey]
		plain[m.FailingKey] = !rolledOut && !b.cfg.Entries.Protected(m.FailingKey) && b.cfg.Entries.Stored(m.FailingKey) != nil
	}
	return plain
}
