package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/system/life"
)

const (
	// lostTime is the age of the copy at which the link counts as lost. It outlasts three lost packets in
	// a row, or a new connection.
	lostTime = 3 * time.Second
	// lateTime is by how much a source must be behind another one to be replaced by it.
	lateTime = lostTime / 2
	// behindTime is how long a change may wait for max_rate before the copy counts as stale.
	behindTime = 10 * time.Second

	// Pauses between two steps.
	idlePause    = 250 * time.Millisecond
	writePause   = 10 * time.Millisecond
	limitedPause = 200 * time.Millisecond // fewer and fuller packets
)

// anyNode stands for all nodes in link.overwritten.
const anyNode = ""

// link follows one other site. It keeps connections to agents there, its sources, and reports their
// state in an entry. While this gateway is the writer of the site, it also writes the catalog of
// one source into the store, as the copy of the site.
type link struct {
	cfg  Config
	name string
	life *life.Group
	wake chan struct{} // capacity 1

	// touching guards touched. It is separate from mu, because the store calls overwritten while mu
	// is held.
	touching sync.Mutex
	touched  []string // nodes whose entries have changed in the store since the last step

	mu       sync.Mutex
	site     config.Site
	sources  []*source
	current  *source  // nil if none is usable
	accepted *cluster // by an operator, until a gateway writes
	writer   writer
	report   report

	confirmed time.Time // of the copy in the current source
	writing   bool      // this gateway was the writer in the last step
	notBefore time.Time // writes need a source that was confirmed after this
	// A catch-up is the series of writes that makes the copy complete. The latest one began at this
	// time, and with this version as the newest in the store.
	catchUpStart   time.Time
	catchUpVersion kv.Version
	behind         bool  // the copy is incomplete because max_rate delays its changes
	failure        error // of the last write
}

func startLink(parent context.Context, cfg Config, site config.Site) *link {
	l := &link{
		cfg:    cfg,
		name:   site.Name,
		life:   life.New(parent),
		wake:   make(chan struct{}, 1),
		writer: writer{site: site.Name, store: cfg.Store, queued: map[string]bool{}},
	}
	l.report.restore(cfg.Store.Get(record.LinkKey(site.Name, cfg.Self)))
	l.configure(site)
	l.life.Go(l.run)
	return l
}

func (l *link) stop() { _ = l.life.Stop(context.Background()) } // nothing can fail

// configure applies settings. It keeps the connections that the change does not concern, and tests
// at once whether a new connection to their addresses would work. It connects to all other
// addresses.
func (l *link) configure(site config.Site) {
	token, _ := readToken(site) // each attempt to connect reports the error
	l.update(func() {
		old := l.site
		sameSettings := tlsFiles(old) == tlsFiles(site) && old.TokenFile == site.TokenFile && old.MaxSize == site.MaxSize
		l.site = site
		l.writer.setLimits(site.MaxSize<<20, site.MaxRate)

		var kept []*source
		for _, s := range l.sources {
			unchanged := sameSettings && slices.Contains(site.Addresses, s.addr) && s.token == token
			connected := s.replica != nil
			if !unchanged || !connected {
				s.end()
				continue
			}
			if len(s.retest) == 0 { // cannot block, because mu excludes other senders
				s.retest <- struct{}{}
			}
			kept = append(kept, s)
		}
		l.sources = kept

		for _, addr := range site.Addresses {
			if !slices.ContainsFunc(l.sources, func(s *source) bool { return s.addr == addr }) {
				ctx, end := context.WithCancel(l.life)
				s := &source{addr: addr, end: end, retest: make(chan struct{}, 1)}
				l.sources = append(l.sources, s)
				l.life.Go(func() { l.follow(ctx, s, site) })
			}
		}
	})
}

// update changes the link, and causes a step.
func (l *link) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.signal()
}

func (l *link) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// overwritten notes that the entries of a node, or of anyNode, have changed in the store. If this
// gateway writes, its next step compares them with the source.
func (l *link) overwritten(node string) {
	l.touching.Lock()
	defer l.touching.Unlock()
	if len(l.touched) == 0 || l.touched[len(l.touched)-1] != node {
		l.touched = append(l.touched, node)
	}
	l.signal()
}

func (l *link) takeTouched() (nodes []string) {
	l.touching.Lock()
	defer l.touching.Unlock()
	nodes = l.touched
	l.touched = nil
	return nodes
}

// run takes steps until the link stops: after the pause that a step asks for, and otherwise after
// each change, or after idlePause.
func (l *link) run() {
	idle := time.NewTicker(idlePause)
	defer idle.Stop()
	for {
		if pause := l.step(); pause > 0 {
			if life.Sleep(l.life, pause) != nil {
				return
			}
			continue
		}
		select {
		case <-l.wake:
		case <-idle.C:
		case <-l.life.Done():
			return
		}
	}
}

// step chooses a source, writes a batch if it is this gateway's turn, and reports the result. After
// writes, it returns the pause before the next step.
func (l *link) step() (pause time.Duration) {
	state := l.cfg.Directory.Load()
	site := state.Site(l.name)
	if site == nil {
		site = &sites.Site{}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	next := &l.report.next
	l.choose(now, site)

	// Report since when this gateway can provide the copy: it is synced with its own cluster, the
	// catalog fits the size limit, and a source has answered recently. On all agents, the gateway with
	// the earliest such time counts as the writer of the copy.
	connected := state.Local.Confidence.Synced && l.writer.fits(now) && now.Sub(l.confirmed) < lostTime
	switch {
	case !connected:
		next.Since = 0
		next.Complete = false
		next.CatchUp = record.Writes{}
		l.behind = false
	case next.Since == 0:
		next.Since = max(1, l.cfg.Now().UnixMilli())
		defer l.signal() // the next step shows whether this gateway writes
	}

	// site.Writer may be based on a report from an earlier run of this gateway. So write only after
	// the present connection has been reported.
	published := l.report.sent.Since == next.Since
	isWriter := connected && site.Writer == l.cfg.Self && published
	touched := l.takeTouched()

	if isWriter {
		pause = l.stepAsWriter(now, site, touched)
	} else {
		l.writing = false
		l.writer.clear()
		next.Complete = connected && site.State == api.SiteUp
		l.behind = false
	}

	l.publish(now, site)
	return pause
}

// stepAsWriter is the part of step for the gateway that writes the copy. touched has the nodes that
// have changed in the store, and so must be compared with the source again. The caller holds mu.
func (l *link) stepAsWriter(now time.Time, site *sites.Site, touched []string) (pause time.Duration) {
	// If the list of exported services has changed, publish it before the copy changes. Otherwise a
	// service that has stopped being exported would seem to have lost all its instances.
	if l.exportsChanged() {
		l.publish(now, site)
	}
	if !l.writing { // this gateway has just become the writer
		l.resync(now, site)
		l.beginCatchUp(now)
	}
	l.writing = true

	if slices.Contains(touched, anyNode) {
		l.writer.enqueueAll()
	}
	nodes := slices.DeleteFunc(touched, func(node string) bool { return node == anyNode })
	const growth = 0 // the source has not changed
	l.writer.enqueue(nodes, growth)

	pause = l.write(now)
	l.deleteLinks(site.Gone)
	return pause
}

// resync compares the whole copy with a source that has not written it. That source may be behind the
// copy, so writes wait until it is confirmed for a time after the copy's last change.
func (l *link) resync(now time.Time, site *sites.Site) {
	l.writer.enqueueAll()
	if site.State == api.SiteUp {
		l.notBefore = now
	} else {
		l.notBefore = site.Confirmed
	}
}

func (l *link) beginCatchUp(now time.Time) {
	l.catchUpStart = now
	l.catchUpVersion = l.cfg.Store.Stats().Newest
}

// write writes a batch of changes, and updates in the report whether the copy is complete. It
// returns the pause before the next batch, or 0 if there is nothing to write now.
func (l *link) write(now time.Time) (pause time.Duration) {
	w := &l.writer
	next := &l.report.next

	// Wait for a source that is as new as the copy. If the sources keep changing, that can take so
	// long that the copy is not complete any more.
	if l.current == nil || l.current.confirmed.Before(l.notBefore) {
		if now.Sub(w.oldest(now)) >= behindTime {
			next.Complete = false
		}
		return 0
	}

	written, limited, err := w.write(now)
	l.failure = err
	if err != nil {
		w.enqueueAll() // the failed batch has left the queue
	}
	l.updateComplete(now, err)

	switch {
	case limited || err != nil:
		return limitedPause
	case written > 0:
		return writePause
	}
	return 0
}

// updateComplete notes in the next report whether the copy is complete, after the write of a batch
// has ended with err.
func (l *link) updateComplete(now time.Time, err error) {
	w := &l.writer
	next := &l.report.next

	// An incomplete copy has caught up when the queue of changes is empty. For a busy site that may
	// never happen. So it is enough that the oldest queued change came after the start of the
	// catch-up, and has not waited for long.
	oldest := w.oldest(now)
	delay := now.Sub(oldest)
	onlyRecentChanges := oldest.After(l.catchUpStart.Add(writePause)) && delay < behindTime/2
	caughtUp := err == nil && (len(w.queue) == 0 || onlyRecentChanges)
	switch {
	case next.Complete && (err != nil || delay >= behindTime):
		// The copy has fallen behind.
		next.Complete = false
		next.CatchUp = record.Writes{}
		l.behind = err == nil
		l.beginCatchUp(now)
	case !next.Complete && caughtUp:
		// Other agents need the number of writes to tell when they have the whole copy.
		next.Complete = true
		next.CatchUp = record.CountWrites(l.cfg.Store, l.name, l.catchUpVersion)
		l.behind = false
	case !next.Complete && delay >= behindTime:
		// The catch-up is slow. 'gossip sites' shows that as a problem.
		l.behind = true
	}
}

// deleteLinks deletes the links of gateways that are gone. One that returns writes its link again.
func (l *link) deleteLinks(gateways []string) {
	for _, name := range gateways {
		if err := l.cfg.Store.WriteReserved(kv.Write{Key: record.LinkKey(l.name, name), Delete: true}); err != nil {
			l.failure = err
		}
	}
}
