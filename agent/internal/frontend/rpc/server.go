// Package rpc serves Serf's RPC protocol (Serf reference section 4) with the extensions of package
// api. Requests become calls of a Backend.
// The package reads views, and does not know the core.
//
// Each connection has one goroutine that handles its requests in order, and one for each stream and
// query. If a client does not read, its connection is closed after the write time limit.
//
// The server differs from Serf in some points that clients do not notice: it reads the bodies of
// rejected requests, groups regular expressions before it anchors them, answers invalid requests
// before it closes the connection, and has limits (Config).
package rpc

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/descriptors"
)

// Config sets up a Server. Zero values mean the defaults.
type Config struct {
	// Access identifies a client. nil allows everything without a token, and accepts no
	// token.
	Access func(access.Client) access.Caller
	// Watch is that of access.Guard. A connection is closed when its rights change. Optional.
	Watch func(access.Client, access.Caller, func()) (stop func())
	// MaxConns and MaxPerClient limit the connections of all clients and of one IP address. At a
	// limit, the longest idle connection is closed to make room. If none is idle, the new connection
	// is refused. Defaults: 1024 or what the limit of open files allows, and half of MaxConns.
	MaxConns, MaxPerClient int
	// Reserve is the number of connections above both limits. Clients that wait for changes cannot use
	// them up, so that results of checks and commands of operators get through. Default: 64 or what the
	// limit of open files allows, but none if MaxConns is set.
	Reserve int
	// RequestTimeout is the time limit for the handshake and authentication, and then for each
	// request from its first byte to its last. Default 10 s.
	RequestTimeout time.Duration
	// WriteTimeout is the time limit for a client to read 256 KiB of an answer. Default 10 s.
	WriteTimeout time.Duration
	// MaxBody is the maximum size of a request's body in bytes. Default 1 MiB.
	MaxBody int
	// Audit logs the refusals of clients without a level. The backend logs all others.
	Audit access.Audit
	// Logger is the logger agent.ipc. Default: none.
	Logger hclog.Logger
}

// Server serves RPC on any number of listeners.
type Server struct {
	cfg     Config
	open    func(access.Caller) Backend
	members memberCache

	left     chan struct{}
	leftOnce sync.Once

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // Serve calls and connections

	mu        sync.Mutex
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}

	refusing       int       // connections that wait for their refusal
	evicted        int       // idle connections closed since evictionLogged
	evictionLogged time.Time // when the log last had a message about them
	tlsLogged      time.Time // when the log last had a failed TLS handshake
}

// New returns a server. open returns the operations for a client.
func New(cfg Config, open func(access.Caller) Backend) *Server {
	if cfg.MaxConns <= 0 {
		cfg.MaxConns = descriptors.RPC.Cap(1024)
		cfg.Reserve = cmp.Or(cfg.Reserve, descriptors.RPCReserve.Cap(64))
	}
	if cfg.MaxPerClient <= 0 {
		cfg.MaxPerClient = (cfg.MaxConns + 1) / 2
	}
	if cfg.RequestTimeout <= 0 {
		cfg.RequestTimeout = 10 * time.Second
	}
	if cfg.WriteTimeout <= 0 {
		cfg.WriteTimeout = 10 * time.Second
	}
	if cfg.MaxBody <= 0 {
		cfg.MaxBody = 1 << 20
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}

	s := &Server{
		cfg:       cfg,
		open:      open,
		left:      make(chan struct{}),
		listeners: make(map[net.Listener]struct{}),
		conns:     make(map[*conn]struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Left is closed after a client has requested a leave, the leave has ended, and the client has its
// answer. Then the agent must exit, even if the leave failed, as in Serf.
func (s *Server) Left() <-chan struct{} { return s.left }

// Serve accepts connections until Close, and then returns nil. It returns an error if the listener
// fails. It closes the listener.
func (s *Server) Serve(l net.Listener) error {
	if !s.track(l) {
		return l.Close()
	}
	defer s.untrack(l)

	const maxPause = time.Second
	pause := time.Duration(0)
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			pause = 0
			s.ServeConn(nc)
			continue
		case s.ctx.Err() != nil:
			return nil
		case !temporary(err):
			return err
		}

		// The process may be out of file descriptors. Free one, and retry with a growing pause.
		s.mu.Lock()
		s.closeIdle(s.perClient())
		s.mu.Unlock()
		pause = min(max(2*pause, 5*time.Millisecond), maxPause)
		s.cfg.Logger.Error("Failed to accept client: "+err.Error(), "retry_in", pause)
		select {
		case <-time.After(pause):
		case <-s.ctx.Done(): // the next Accept fails, and ends the loop
		}
	}
}

// temporary reports whether an error of accept may not last, such as a lack of file descriptors.
func temporary(err error) bool {
	var ne interface{ Temporary() bool }
	return errors.As(err, &ne) && ne.Temporary()
}

// track registers a listener with its Serve unless the server is closed.
func (s *Server) track(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.wg.Add(1)
	s.listeners[l] = struct{}{}
	return true
}

func (s *Server) untrack(l net.Listener) {
	s.mu.Lock()
	delete(s.listeners, l)
	s.mu.Unlock()
	_ = l.Close() // it may be closed already
	s.wg.Done()
}

// ServeConn starts the goroutine of a new connection. If there is no room, the client gets an error
// that names the limits. If too many clients wait for that error already, the connection is closed.
func (s *Server) ServeConn(nc net.Conn) {
	metrics.IncrCounter([]string{"agent", "ipc", "accept"}, 1)
	c := newConn(s, nc)

	s.mu.Lock()
	if s.ctx.Err() != nil { // the server is closed
		s.mu.Unlock()
		c.abort()
		return
	}
	if admitted := s.admit(c); admitted {
		s.wg.Add(1)
		s.mu.Unlock()
		go s.serveAdmitted(c)
		return
	}

	sendRefusal := s.refusing < descriptors.RPCRefused.Cap(maxRefusing)
	if sendRefusal {
		s.refusing++
		s.wg.Add(1)
	}
	s.mu.Unlock()

	s.logRefusal(c)
	if sendRefusal {
		go s.refuse(c)
	} else {
		c.abort()
	}
}

// serveAdmitted serves a connection until it ends, and then frees its place.
func (s *Server) serveAdmitted(c *conn) {
	defer s.wg.Done()
	c.serve()
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
}

// Close closes all listeners, connections and streams, and waits for their goroutines. The context
// of requests in progress ends, and they are answered if the client reads. It may be called more
// than once, but not by the Backend within a request.
func (s *Server) Close() {
	s.mu.Lock()
	s.cancel()
	for l := range s.listeners {
		_ = l.Close() // ends Serve
	}
	for c := range s.conns {
		c.shutdown()
	}
	s.mu.Unlock()
	s.wg.Wait()
}
