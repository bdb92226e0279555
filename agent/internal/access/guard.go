package access

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Guard knows the levels of clients, and ends the connections whose level changes. Safe for
// concurrent use.
type Guard struct {
	policy atomic.Pointer[policy] // replaced under mu

	mu        sync.Mutex
	lastRead  time.Time // when the file was last read
	failure   string    // the last reported error
	watches   map[*watch]struct{}
	withToken int // number of watches whose client has a token
	// timer runs while withToken > 0, because tokens expire, and their file changes.
	timer *time.Timer
}

// watch is an open connection or request.
type watch struct {
	client  Client
	caller  Caller
	changed func()
}

// checkInterval is the minimum time between two reads of the file.
const checkInterval = time.Second

// New reads the tokens file.
func New(cfg Config) (*Guard, error) {
	g := &Guard{watches: map[*watch]struct{}{}}
	commit, err := g.Prepare(cfg)
	if err != nil {
		return nil, err
	}
	commit()
	return g, nil
}

// Prepare reads the tokens file, and returns a function that applies cfg, also to open connections.
func (g *Guard) Prepare(cfg Config) (commit func(), err error) {
	next := &policy{Config: cfg}
	read := time.Now()
	if cfg.TokensFile != "" {
		if next.file, err = ReadFile(cfg.TokensFile); err != nil {
			return nil, err
		}
	}
	return func() {
		g.mu.Lock()
		g.policy.Store(next)
		g.lastRead = read
		g.failure = ""
		g.mu.Unlock()
		g.Check()
	}, nil
}

// Caller identifies a client by its token, else by its certificate, else as anonymous. An
// invalid token has the level None, so that mistakes are noticed. An agent without tokens ignores
// them, because many clients of Consul always send one.
func (g *Guard) Caller(c Client) Caller {
	if c.Token != "" {
		g.mu.Lock()
		if time.Since(g.lastRead) >= checkInterval {
			g.readFile()
		}
		g.mu.Unlock()
	}
	return g.policy.Load().caller(c)
}

// readFile reads the tokens file again, if there is one. A missing file revokes its tokens. After
// any other error, the previous tokens stay valid. The caller holds mu.
func (g *Guard) readFile() {
	p := *g.policy.Load()
	if p.TokensFile == "" {
		return
	}

	g.lastRead = time.Now()
	tokens, err := ReadFile(p.TokensFile)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		p.file = tokens
		g.policy.Store(&p)
	}

	// Report an error only once while it lasts.
	switch {
	case err == nil:
		g.failure = ""
	case err.Error() != g.failure && p.Failed != nil:
		g.failure = err.Error()
		p.Failed(err)
	}
}

// Watch is for an open connection, whose client may lose its rights. caller is what Caller has
// returned for the client. If the rights change before stop is called, Watch calls changed once:
// within a second, or at the next Check. changed must not block or call the Guard.
func (g *Guard) Watch(client Client, caller Caller, changed func()) (stop func()) {
	w := &watch{client, caller, changed}
	g.mu.Lock()
	g.watches[w] = struct{}{}
	if client.Token != "" {
		// A token can expire or be removed from the file. A timer looks for that, but only while
		// some watched client has a token. So the first such client starts the timer.
		g.withToken++
		if g.timer == nil {
			g.timer = time.AfterFunc(checkInterval, g.tick)
		} else if g.withToken == 1 {
			g.timer.Reset(checkInterval)
		}
	}
	g.mu.Unlock()

	g.check(w) // a change may have come after Caller
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.remove(w)
	}
}

// remove ends a watch, and reports whether it was still active. The caller holds mu.
func (g *Guard) remove(w *watch) bool {
	if _, active := g.watches[w]; !active {
		return false
	}
	delete(g.watches, w)
	if w.client.Token != "" {
		g.withToken--
		if g.withToken == 0 {
			g.timer.Stop()
		}
	}
	return true
}

// Check ends the watches whose rights have changed.
func (g *Guard) Check() {
	g.mu.Lock()
	watches := slices.Collect(maps.Keys(g.watches))
	g.mu.Unlock()
	for _, w := range watches {
		g.check(w)
	}
}

// check ends a watch if the rights of its client have changed. It identifies the client without
// the lock, because finding its user is slow.
func (g *Guard) check(w *watch) {
	current := g.policy.Load().caller(w.client)
	if sameRights(current, w.caller) {
		return
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.remove(w) {
		w.changed()
	}
}

func sameRights(a, b Caller) bool {
	if a.Level != b.Level || a.Unprivileged != b.Unprivileged || a.DiscoverOnly != b.DiscoverOnly {
		return false
	}
	return a.Scope == b.Scope || a.Scope.Key() == b.Scope.Key()
}

// tick finds the open connections whose token has expired or was removed from the file.
func (g *Guard) tick() {
	g.mu.Lock()
	if g.withToken > 0 {
		g.readFile()
		g.timer.Reset(checkInterval)
	}
	g.mu.Unlock()
	g.Check()
}
