package agent

import (
	"context"

	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/tags"
)

func (a *Agent) openTags() (err error) {
	a.tags, err = tags.New(tags.Config{
		Tags: a.cfg.Tags, File: a.cfg.TagsFile, Protocol: uint8(a.cfg.Protocol), Announce: a.announceTags, Log: a.log,
	})
	return err
}

func (a *Agent) restoreTags() error {
	a.onStop("tags", func(context.Context) error {
		a.tags.Close()
		return nil
	})
	return a.tags.Restore(a.dataDir)
}

// UpdateTags changes the tags of this agent and announces them. Tags are deleted first, then set.
// Nothing changes if the tags are too long (512 bytes encoded) or the tags file cannot be written.
// If data_dir cannot be written, the change takes effect, and the error says that it is not saved.
// It waits until the change is being sent, at most the broadcast timeout.
func (a *Agent) UpdateTags(_ context.Context, set map[string]string, del []string) error {
	return a.tags.Update(set, del)
}

func (a *Agent) announceTags(tags map[string]string, meta []byte) error {
	// Not the context of the caller: once the file is written, the change must be completed.
	if err := a.core.Do(context.Background(), state.LocalTags{Tags: tags}, 0); err != nil {
		return err
	}
	return a.gossip.UpdateMeta(meta, a.cfg.BroadcastTimeout)
}

// Tags returns the tags of this agent. They must not be modified.
func (a *Agent) Tags() map[string]string { return a.tags.Current() }
