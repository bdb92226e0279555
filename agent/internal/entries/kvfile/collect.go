package kvfile

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// collect delays the next save, so that it covers more changes. It returns at once when a client
// waits for the save. If only instances of other members have changed, they wait for another
// change, and for at most LateDelay in total. All other delays are those of a batch.
func (f *File) collect(ctx context.Context) {
	f.writing.Lock()
	b := newBatch(time.Until(f.storms.pauseEnd))
	f.writing.Unlock()

	var userChange <-chan struct{}
	if b.storm {
		userChange = f.cfg.Store.WhenUnsaved(kv.UrgencyHigh)
	} else if written, late := f.beginLateSave(); late {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, LateDelay) // also limits the delays below
		defer cancel()

		select {
		case <-f.cfg.Store.WhenUnsaved(kv.UrgencyNormal): // that change gets its usual delay
		case <-written: // Save has taken the changes, or has failed and needs a retry
			return
		case <-f.hurry:
			return
		case <-ctx.Done():
			return
		}
	}

	for b.delay > 0 {
		before := f.cfg.Store.Changes()
		select {
		case <-time.After(b.delay):
			b = b.next(activity{
				changes:       f.cfg.Store.Changes() - before,
				onlyInstances: b.storm && f.cfg.Store.OnlyInstancesUnsaved(), // visits each key
				loading:       f.loading(),
			})
		case <-userChange:
			userChange = nil
			b = b.next(activity{userChange: true})
		case <-f.hurry:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (f *File) loading() bool { return f.cfg.Loading != nil && f.cfg.Loading() }

// beginLateSave reports whether the next save may wait for LateDelay, and if so records its
// start. written is closed after the next attempt to write.
func (f *File) beginLateSave() (written <-chan struct{}, late bool) {
	f.writing.Lock()
	defer f.writing.Unlock()

	// The first save of a file also records the cluster of the store. And until a failed save has been
	// repeated, clients get its error.
	f.mu.Lock()
	fileWorks := f.db != nil && f.err == nil
	written = f.written
	f.mu.Unlock()

	late = fileWorks && !f.loading() && f.cfg.Store.UnsavedUrgency() == kv.UrgencyLow
	if late {
		f.storms.lateSince = time.Now()
	}
	return written, late
}
