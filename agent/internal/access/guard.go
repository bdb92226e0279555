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
	read      time.Time // when the file was last read
	failure   string    // the last reported error
	watches   map[*watch]struct{}
	withToken int         // of the watches
	timer     *time.Timer // runs while there are such watches: tokens expire, and the file changes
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
		g.read = read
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
		if time.Since(g.read) >= checkInterval {
			g.readFile()
		}
		g.mu.Unlock()
	}
	return g.policy.Load().caller(c)
}

// readFile reads the file again, if there is one. The caller holds mu.
func (g *Guard) readFile() {
	p := *g.policy.Load()
	if p.TokensFile == "" {
		return
	}
	g.read = time.Now()
	tokens, err := ReadFile(p.TokensFile)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		p.file = tokens
		g.policy.Store(&p)
	}
	switch {
	case err == nil:
		g.failure = ""
	case err.Error() != g.failure && p.Failed != nil:
		g.failure = err.Error()
		p.Failed(err)
	}
}

// Watch calls changed when a client no longer has the rights that Caller has returned, unless stop
// was called. That takes up to a second without Check. changed must not block or call the Guard.
func (g *Guard) Watch(client Client, caller Caller, changed func()) (stop func()) {
	w := &watch{client, caller, changed}
	g.mu.Lock()
	g.watches[w] = struct{}{}
	if client.Token != "" {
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

// remove reports whether the watch was active. The caller holds mu.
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

// check identifies the client without the lock, because finding its user is slow.
func (g *Guard) check(w *watch) {
	now := g.policy.Load().caller(w.client)
	was := w.caller
	if now.Level == was.Level && now.Unprivileged == was.Unprivileged && (now.Scope == was.Scope || now.Scope.Key() == was.Scope.Key()) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.remove(w) {
		w.changed()
	}
}

func (g *Guard) tick() {
	g.mu.Lock()
	if g.withToken > 0 {
		g.readFile()
		g.timer.Reset(checkInterval)
	}
	g.mu.Unlock()
	g.Check()
}
