package webapi

import (
	"context"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// feed follows the members for all streams that get the same messages. So each change is decided and
// encoded once, and the members are asked for their versions once, however many pages are open.
type feed struct {
	feedKey
	versions versions
	stop     func() // returns when the goroutines have ended
	streams  int    // guarded by feeds.mu

	mu      sync.Mutex
	traffic *traffic
	next    *update // not ready yet
}

// feedKey is what the streams of a feed have in common. Callers with one scope have the same store.
type feedKey struct {
	store        *view.Store
	withVersions bool
	form         form
}

// update is an element of the list of changes. Only the streams that have yet to send it keep it.
type update struct {
	ready   chan struct{} // closed when the other fields are set
	change  View
	message message
	next    *update
}

// feeds has the feeds with an open stream. The zero value has none.
type feeds struct {
	mu      sync.Mutex
	running map[feedKey]*feed
}

// members sends a "view" with all members, and then a "change" whenever members or their versions
// have changed. After an interruption, a client gets a new "view".
func (all *feeds) members(key feedKey, backend Backend) source {
	return func(ctx context.Context, send func(message) bool) {
		f := all.join(key, backend)
		defer all.leave(f)

		m, next := f.view()
		for send(m) {
			select {
			case <-next.ready:
				m, next = f.since(next)
			case <-ctx.Done():
				return
			}
		}
	}
}

// join returns the feed for a key. A new feed asks for versions as the caller of backend. The answer
// is the same for all callers that may read members.
func (all *feeds) join(key feedKey, backend Backend) *feed {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.running == nil {
		all.running = map[feedKey]*feed{}
	}
	if all.running[key] == nil {
		all.running[key] = startFeed(key, backend)
	}
	f := all.running[key]
	f.streams++
	return f
}

func (all *feeds) leave(f *feed) {
	all.mu.Lock()
	f.streams--
	unused := f.streams == 0
	if unused {
		delete(all.running, f.feedKey)
	}
	all.mu.Unlock()

	if unused {
		f.stop()
	}
}

func startFeed(key feedKey, backend Backend) *feed {
	snap, newer := key.store.Watch()
	f := &feed{
		feedKey:  key,
		versions: versions{changed: make(chan struct{}, 1)},
		traffic:  newTraffic(snap, nil),
		next:     &update{ready: make(chan struct{})},
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f.run(ctx, newer) })
	if key.withVersions {
		running.Go(func() { f.versions.follow(ctx, key.store, backend) })
	}
	f.stop = func() {
		cancel()
		running.Wait()
	}
	return f
}

func (f *feed) run(ctx context.Context, newer <-chan struct{}) {
	for {
		newVersions := false
		select {
		case <-newer:
		case <-f.versions.changed:
			newVersions = true
		case <-ctx.Done():
			return
		}

		// Pause, so that changes in quick succession become one message.
		if life.Sleep(ctx, minInterval) != nil {
			return
		}

		began := time.Now()
		f.mu.Lock()
		if newVersions {
			f.traffic.setVersions(f.versions.load())
		}
		newer = f.publish()
		f.mu.Unlock()
		if life.Sleep(ctx, restAfter(time.Since(began))) != nil {
			return
		}
	}
}

// restAfter returns how long a source rests after some work. Work that grows with the cluster, such
// as the decision for a service with thousands of instances, then takes about 0.25% of a core.
func restAfter(work time.Duration) time.Duration { return min(400*work, maxRest) }

// publish passes the changes up to the newest snapshot to the streams, if there are any. It returns
// a channel that is closed at the next snapshot. The caller holds mu.
func (f *feed) publish() <-chan struct{} {
	snap, newer := f.store.Watch()
	if snap == f.traffic.snap && len(f.traffic.changed) == 0 {
		return newer
	}
	f.traffic.advance(snap)

	u := f.next
	f.next = &update{ready: make(chan struct{})}
	u.next = f.next
	u.change = f.traffic.takeChange(f.form)
	u.message = changeMessage(u.change)
	u.message.text, _ = u.message.encode() // after an error, each stream tries again, and ends
	close(u.ready)
	return newer
}

func changeMessage(v View) message { return message{kind: "change", id: v.Revision, data: v} }

// view returns the first message of a stream, and the update that follows it.
func (f *feed) view() (message, *update) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publish() // the client may expect a change that it has just made
	v := f.traffic.view()
	return message{kind: "view", id: v.Revision, data: v}, f.next
}

// since returns one message for a ready update and all later ones, and the update that follows it.
// So a client that reads slowly gets fewer messages, and keeps no growing list in memory.
func (f *feed) since(u *update) (message, *update) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if u.next == f.next {
		return u.message, f.next
	}

	var missed []View
	for ; u != f.next; u = u.next {
		missed = append(missed, u.change)
	}
	return changeMessage(f.traffic.combine(missed)), f.next
}
