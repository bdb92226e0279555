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

// link follows one site.
type link struct {
	cfg  Config
	name string
	life *life.Group
	wake chan struct{} // capacity 1

	touching sync.Mutex // never held with mu, because the store calls overwritten while mu is
	touched  []string

	mu       sync.Mutex
	site     config.Site
	sources  []*source
	current  *source  // nil if none is usable
	accepted *cluster // by an operator, until a gateway writes
	writer   writer
	report   report

	confirmed time.Time // of the copy in the current source
	writing   bool
	notBefore time.Time // writes need a source that was confirmed after this
	// The catch-up has begun at this time, and with this version in the store.
	begun        time.Time
	begunVersion kv.Version
	behind       bool
	failure      error // of the last write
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

// configure applies settings. It keeps the connections that they do not concern, and tries a new
// connection to each address at once.
func (l *link) configure(site config.Site) {
	token, _ := readToken(site) // each attempt to connect reports the error
	l.update(func() {
		old := l.site
		same := tlsFiles(old) == tlsFiles(site) && old.TokenFile == site.TokenFile && old.MaxSize == site.MaxSize
		l.site = site
		l.writer.setLimits(site.MaxSize<<20, site.MaxRate)
		l.sources = slices.DeleteFunc(l.sources, func(s *source) bool {
			obsolete := !same || !slices.Contains(site.Addresses, s.addr) || s.replica == nil || s.token != token
			if obsolete {
				s.end()
			} else if len(s.retest) == 0 { // mu excludes other senders
				s.retest <- struct{}{}
			}
			return obsolete
		})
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

// overwritten notes that the entries of a node have changed in the store; with "", those of any node.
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
	link := &l.report.next
	l.choose(now, site)
	connected := state.Local.Confidence.Synced && l.writer.fits(now) && now.Sub(l.confirmed) < lostTime
	switch {
	case !connected:
		link.Since = 0
		link.Complete = false
		link.CatchUp = record.Writes{}
		l.behind = false
	case link.Since == 0:
		link.Since = max(1, l.cfg.Now().UnixMilli())
		defer l.signal() // the next step shows whether this gateway writes
	}
	// The link of an earlier run can name this gateway as the writer.
	writing, touched := connected && site.Writer == l.cfg.Self && l.report.sent.Since == link.Since, l.takeTouched()
	if writing && l.exportsChanged() { // first, so that no reader takes a service that is no longer exported for empty
		l.publish(now, site)
	}
	if writing && !l.writing {
		l.resync(now, site)
		l.beginCatchUp(now)
	}
	l.writing = writing
	if writing {
		if slices.Contains(touched, "") {
			l.writer.changedAll()
		}
		l.writer.changed(slices.DeleteFunc(touched, func(node string) bool { return node == "" }), 0)
		pause = l.write(now)
		l.deleteLinks(site.Gone)
	} else {
		l.writer.clear()
		link.Complete = connected && site.State == api.SiteUp
		l.behind = false
	}
	l.publish(now, site)
	return pause
}

// resync compares the whole copy with a source that has not written it. That source may be behind the
// copy, so writes wait until it is confirmed for a time after the copy's last change.
func (l *link) resync(now time.Time, site *sites.Site) {
	l.writer.changedAll()
	if site.State == api.SiteUp {
		l.notBefore = now
	} else {
		l.notBefore = site.Confirmed
	}
}

func (l *link) beginCatchUp(now time.Time) {
	l.begun, l.begunVersion = now, l.cfg.Store.Stats().Newest
}

// write writes a batch, and decides whether the copy is complete.
func (l *link) write(now time.Time) (pause time.Duration) {
	w := &l.writer
	link := &l.report.next
	if l.current == nil || l.current.confirmed.Before(l.notBefore) {
		link.Complete = link.Complete && now.Sub(w.oldest(now)) < behindTime // if the sources keep changing
		return 0
	}
	written, limited, err := w.write(now)
	l.failure = err
	if err != nil {
		w.changedAll()
	}
	switch oldest := w.oldest(now); {
	case link.Complete && (err != nil || now.Sub(oldest) >= behindTime):
		link.Complete = false
		link.CatchUp = record.Writes{}
		l.behind = err == nil
		l.beginCatchUp(now)
	case !link.Complete && err == nil && (len(w.queue) == 0 || oldest.After(l.begun.Add(writePause)) && now.Sub(oldest) < behindTime/2):
		link.Complete, link.CatchUp, l.behind = true, record.CountWrites(l.cfg.Store, l.name, l.begunVersion), false
	case !link.Complete:
		l.behind = l.behind || now.Sub(oldest) >= behindTime
	}
	switch {
	case limited || err != nil:
		return limitedPause
	case written > 0:
		return writePause
	}
	return 0
}

// deleteLinks deletes the links of gateways that are gone. One that returns writes its link again.
func (l *link) deleteLinks(gateways []string) {
	for _, name := range gateways {
		if err := l.cfg.Store.WriteReserved(kv.Write{Key: record.LinkKey(l.name, name), Delete: true}); err != nil {
			l.failure = err
		}
	}
}
