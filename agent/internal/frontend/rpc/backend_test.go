package rpc_test

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/view"
)

// fakeBackend is an rpc.Backend that returns fixed responses and remembers its calls. Set the fields before serving, or use Fail.
// Commands without a method here panic.
type fakeBackend struct {
	rpc.Backend
	Store       *view.Store
	Stat        api.Stats
	Coords      map[string]api.Coordinate
	KeyResponse api.KeyResponse
	Receipts    api.EventReceiptsResponse
	Story       api.WhyResponse
	Diagnosis   api.DoctorResponse
	Records     []api.QueryRecord // what queries bring: the last after the query's timeout, the others at once
	Block       chan struct{}     // if set, Join waits until it is closed or the context ends

	mu    sync.Mutex
	calls []string
	err   error
}

// newBackend returns a fakeBackend with the given members.
func newBackend(members ...*view.Member) *fakeBackend {
	b := &fakeBackend{
		Store:       view.NewStore("alpha"),
		Stat:        api.Stats{"agent": {"name": "alpha"}, "tags": {}},
		KeyResponse: api.KeyResponse{Messages: map[string]string{}, NumNodes: 1, NumResp: 1},
		Records: []api.QueryRecord{
			{Type: api.QueryRecordAck, From: "alpha"},
			{Type: api.QueryRecordResponse, From: "alpha", Payload: []byte("ok")},
			{Type: api.QueryRecordDone},
		},
	}
	b.Store.Publish(members)
	return b
}

// newMember returns a member of the given name and tags (key, value, key, value, ...) that is alive.
func newMember(name string, addr string, tags ...string) *view.Member {
	m := &view.Member{
		Name: name, Addr: netip.MustParseAddr(addr), Port: 7946, Tags: map[string]string{}, Status: view.StatusAlive,
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5,
	}
	for pair := range slices.Chunk(tags, 2) {
		m.Tags[pair[0]] = pair[1]
	}
	return m
}

// Fail makes all further commands fail with err. nil ends this.
func (b *fakeBackend) Fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
}

// Calls returns the calls so far, such as "Join [10.0.0.1] false".
func (b *fakeBackend) Calls() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.calls)
}

func (b *fakeBackend) call(format string, args ...any) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls = append(b.calls, fmt.Sprintf(format, args...))
	return b.err
}

// View returns Store.
func (b *fakeBackend) View() (*view.Store, error) { return b.Store, nil }

func (b *fakeBackend) SiteView(string) (*view.Store, error) { return b.View() }

func (b *fakeBackend) SeeServices(...string) error { return nil }

func (b *fakeBackend) SeeSiteServices(string, ...string) error { return nil }

func (b *fakeBackend) SeeEvents(string) error { return nil }

// Join records the call, and waits if Block is set.
func (b *fakeBackend) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	if err := b.call("Join %v %v", addrs, replay); err != nil {
		return 0, err
	}
	if b.Block != nil {
		select {
		case <-b.Block:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return len(addrs), nil
}

// Leave remembers the call.
func (b *fakeBackend) Leave(context.Context) error { return b.call("Leave") }

// ForceLeave remembers the call.
func (b *fakeBackend) ForceLeave(_ context.Context, node string, prune bool) error {
	return b.call("ForceLeave %s %v", node, prune)
}

// UserEvent remembers the call.
func (b *fakeBackend) UserEvent(name string, payload []byte, coalesce bool) error {
	return b.call("UserEvent %s %q %v", name, payload, coalesce)
}

// EventReceipts remembers the call and returns Receipts.
func (b *fakeBackend) EventReceipts(_ context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	return b.Receipts, b.call("EventReceipts %s %q %v %v", req.Name, req.Payload, req.Coalesce, req.Wait)
}

// Why remembers the call and returns Story.
func (b *fakeBackend) Why(_ context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	return b.Story, b.call("Why %s %v", req.Node, req.All)
}

// Doctor remembers the call and returns Diagnosis.
func (b *fakeBackend) Doctor(_ context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	return b.Diagnosis, b.call("Doctor %s", req.Node)
}

// UpdateTags remembers the call.
func (b *fakeBackend) UpdateTags(_ context.Context, set map[string]string, del []string) error {
	return b.call("UpdateTags %v %v", set, del)
}

// Query records the call and returns Records.
func (b *fakeBackend) Query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error) {
	if err := b.call("Query %+v", req); err != nil {
		return nil, err
	}
	records := make(chan api.QueryRecord, len(b.Records))
	go func() {
		defer close(records)
		for i, r := range b.Records {
			if i == len(b.Records)-1 && req.Timeout > 0 {
				select {
				case <-time.After(req.Timeout):
				case <-ctx.Done():
				}
			}
			records <- r
		}
	}()
	return records, nil
}

// Keys remembers the call and returns the field of this name.
func (b *fakeBackend) Keys(_ context.Context, command, key string) (api.KeyResponse, error) {
	return b.KeyResponse, b.call("%s %s", command, key)
}

// Coordinate returns a value of Coords.
func (b *fakeBackend) Coordinate(node string) (api.CoordinateResponse, error) {
	c, ok := b.Coords[node]
	return api.CoordinateResponse{Coord: c, Ok: ok}, nil
}

// Stats returns Stat.
func (b *fakeBackend) Stats() (api.Stats, error) { return b.Stat, nil }

// fakeSession is a fakeBackend for one caller. Commands that need no cluster are the real ones.
type fakeSession struct {
	*fakeBackend
	real   backend.Session
	caller access.Caller
	ring   *logs.Ring
}

func sessions(b *fakeBackend, events *event.Log, ring *logs.Ring) func(access.Caller) rpc.Backend {
	real := backend.New(context.Background(), backend.Config{Events: events, Logs: logs.New(logs.Options{})})
	return func(c access.Caller) rpc.Backend { return fakeSession{b, real.As(c), c, ring} }
}

func (s fakeSession) Log() (*logs.Ring, error)                     { return s.ring, nil }
func (s fakeSession) Subscribe() (*event.Cursor, error)            { return s.real.Subscribe() }
func (s fakeSession) Respond(q *event.Query, payload []byte) error { return s.real.Respond(q, payload) }

func (s fakeSession) Join(ctx context.Context, req api.JoinRequest) (api.JoinResponse, error) {
	if len(req.Existing) == 0 {
		return s.real.Join(ctx, req)
	}
	n, err := s.fakeBackend.Join(ctx, req.Existing, req.Replay)
	return api.JoinResponse{Num: int32(n)}, err
}

func (s fakeSession) UpdateTags(ctx context.Context, set map[string]string, del []string) error {
	return cmp.Or(access.Allow(s.caller, access.Change, access.Tags, ""), s.fakeBackend.UpdateTags(ctx, set, del))
}

func (s fakeSession) Keys(ctx context.Context, command, key string) (api.KeyResponse, error) {
	resp, err := s.fakeBackend.Keys(ctx, command, key)
	return resp, cmp.Or(access.Allow(s.caller, access.Change, access.Keys, ""), err)
}

// testServer is a server with its backend.
type testServer struct {
	*rpc.Server
	Events  *event.Log
	Log     *logs.Log // monitors read its ring, and the server logs there
	Backend *fakeBackend

	listener *listener
}

// serve serves in memory until the test ends.
func serve(t testing.TB, cfg rpc.Config, b *fakeBackend) *testServer {
	t.Helper()
	s := &testServer{Events: event.NewLog(0), Log: logs.New(logs.Options{}), Backend: b, listener: newListener()}
	if cfg.Logger == nil {
		cfg.Logger = s.Log.Logger("agent.ipc")
	}
	s.Server = rpc.New(cfg, sessions(b, s.Events, s.Log.Ring()))
	served := make(chan error, 1)
	go func() { served <- s.Serve(s.listener) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return s
}

// Dial connects to the server. It fits client.Config.Dialer.
func (s *testServer) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return s.listener.Dial(ctx)
}

// DialFrom connects as a client with the given IP address.
func (s *testServer) DialFrom(ctx context.Context, ip string) (net.Conn, error) {
	return s.listener.dial(ctx, func(c net.Conn) net.Conn {
		return remote{c, net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 1))}
	})
}

// remote is a connection with another remote address.
type remote struct {
	net.Conn
	addr net.Addr
}

func (r remote) RemoteAddr() net.Addr { return r.addr }

// listener is a net.Listener in memory.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// newListener returns a listener.
func newListener() *listener {
	return &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial returns the other end of a connection that Accept returned.
func (l *listener) Dial(ctx context.Context) (net.Conn, error) {
	return l.dial(ctx, func(c net.Conn) net.Conn { return c })
}

func (l *listener) dial(ctx context.Context, wrap func(net.Conn) net.Conn) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case l.conns <- wrap(there):
		return here, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return &net.UnixAddr{Net: "memory", Name: "memory"} }
