package provider

import (
	"bufio"
	"cmp"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
)

// fakeAgent is an agent for tests. It serves Serf's RPC protocol (Serf reference section 4) on a
// loopback port, with members that the test sets. It records requests, and fails when the test asks
// for it. It does not gossip. Its methods are safe for concurrent use.
type fakeAgent struct {
	name  string
	token string

	mu       sync.Mutex
	listener net.Listener
	addr     string
	conns    map[net.Conn]bool
	done     sync.WaitGroup

	members  []api.Member
	order    *rand.Rand      // of the members in a response
	dead     map[string]bool // peers that cannot be joined
	requests fakeRequests
	calls    map[string]int
	failures map[string]string // command to error text
	drops    map[string]int    // command to the number of connections to close instead of a response
	after    map[string]func() // command to a function for a certain call
	afterN   map[string]int    // the number of that call

	ours      bool              // behave like a gossip agent, not like Serf
	store     string            // the ID of the store, if it is not fakeStore
	keys      map[string]int    // base64 key to the number of nodes that have it; nil if encryption is off
	primary   string            // base64
	nodes     int               // number of nodes
	keyErrors map[string]string // node to the reason why it rejects keys
	keyRisks  []api.KeyRisk     // response to CommandCheckKey
	mute      int               // number of key requests that one node will not respond to
	answers   func(api.QueryRequest) map[string]string
	receipts  []api.EventReceipt
	coords    map[string]api.Coordinate
	doubt     *api.Confidence
	moreStats api.Stats // see SetStat
}

// fakeRequests are the requests that an agent received, in order.
type fakeRequests struct {
	Events     []api.EventRequest
	Waits      []time.Duration // for the receipts of events
	Renewed    bool            // the last of these waits begins again with each result
	Joins      []api.JoinRequest
	Queries    []api.QueryRequest
	Forced     []api.ForceLeaveRequest
	KeyChanges []string // as COMMAND KEY
	Left       bool     // a leave request
}

// newFakeAgent starts an agent with this name. It stops when the test ends. Unless token is empty, clients
// must send it.
func newFakeAgent(tb testing.TB, name, token string) *fakeAgent {
	tb.Helper()
	a := &fakeAgent{
		name:     name,
		token:    token,
		order:    rand.New(rand.NewPCG(1, 2)),
		conns:    map[net.Conn]bool{},
		dead:     map[string]bool{},
		calls:    map[string]int{},
		failures: map[string]string{},
		drops:    map[string]int{},
		after:    map[string]func(){},
		afterN:   map[string]int{},

		moreStats: api.Stats{},
	}
	a.members = []api.Member{fakeMember(name, "127.0.0.1", 7946, "alive", nil)}
	a.listen(tb, loopback.Addr(tb))
	tb.Cleanup(a.Stop)
	return a
}

// fakeMember returns a member with version 5 of the Serf protocol.
func fakeMember(name, ip string, port uint16, status string, tags map[string]string) api.Member {
	addr := net.ParseIP(ip)
	if v4 := addr.To4(); v4 != nil {
		addr = v4
	}
	return api.Member{
		Name: name, Addr: addr, Port: port, Tags: tags, Status: status,
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5,
	}
}

// Addr returns the RPC address, also after Stop.
func (a *fakeAgent) Addr() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.addr
}

// Stop closes the listener and all connections. It may be called twice.
func (a *fakeAgent) Stop() {
	a.mu.Lock()
	if a.listener != nil {
		_ = a.listener.Close()
		a.listener = nil
	}
	for c := range a.conns {
		_ = c.Close()
	}
	a.mu.Unlock()
	a.done.Wait()
}

// Restart starts a stopped agent at the same address. It knows no other members.
func (a *fakeAgent) Restart(tb testing.TB) {
	tb.Helper()
	a.listen(tb, a.Addr())
	a.SetMembers()
}

// Rebuild changes the node name of the agent and sets the other members.
func (a *fakeAgent) Rebuild(name string, others ...api.Member) {
	a.mu.Lock()
	a.name = name
	a.mu.Unlock()
	a.SetMembers(others...)
}

func (a *fakeAgent) listen(tb testing.TB, addr string) {
	tb.Helper()
	var l net.Listener
	if err := loopback.Rebind(func() (err error) { l, err = net.Listen("tcp", addr); return err }); err != nil {
		tb.Fatalf("fake agent: %v", err)
	}
	a.mu.Lock()
	a.listener, a.addr = l, l.Addr().String()
	a.mu.Unlock()
	a.done.Add(1)
	go a.accept(l)
}

// SetMembers sets the other members.
func (a *fakeAgent) SetMembers(others ...api.Member) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.members = append([]api.Member{fakeMember(a.name, "127.0.0.1", 7946, "alive", nil)}, others...)
}

// SetStat adds a value to the statistics, or replaces one.
func (a *fakeAgent) SetStat(section, key, value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.moreStats[section] == nil {
		a.moreStats[section] = map[string]string{}
	}
	a.moreStats[section][key] = value
}

// Kill makes peers unreachable.
func (a *fakeAgent) Kill(peers ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range peers {
		a.dead[p] = true
	}
}

// Revive makes a peer reachable again.
func (a *fakeAgent) Revive(peer string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.dead, peer)
}

// Fail makes a command fail with the text, or succeed again if the text is empty.
func (a *fakeAgent) Fail(command, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures[command] = text
}

// Drop executes the next n requests of a command, but closes the connection instead of responding.
func (a *fakeAgent) Drop(command string, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drops[command] = n
}

// AfterCalls calls f before the response to the nth next request of a command.
func (a *fakeAgent) AfterCalls(command string, n int, f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.after[command], a.afterN[command] = f, a.calls[command]+n
}

// Requests returns the requests so far.
func (a *fakeAgent) Requests() fakeRequests {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.requests
}

// Calls returns the number of requests of a command.
func (a *fakeAgent) Calls(command string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.calls[command]
}

func (a *fakeAgent) accept(l net.Listener) {
	defer a.done.Done()
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		a.mu.Lock()
		if a.listener != l {
			a.mu.Unlock()
			_ = c.Close() // stopped in the meantime
			return
		}
		a.conns[c] = true
		a.done.Add(1)
		a.mu.Unlock()
		go a.serve(c)
	}
}

var errCut = errors.New("cut by the test")

func (a *fakeAgent) serve(c net.Conn) {
	defer a.done.Done()
	defer func() {
		_ = c.Close() // the client has closed the connection
		a.mu.Lock()
		delete(a.conns, c)
		a.mu.Unlock()
	}()
	handle := &codec.MsgpackHandle{WriteExt: true}
	handle.RawToString = true
	out := bufio.NewWriter(c)
	dec, enc := codec.NewDecoder(bufio.NewReader(c), handle), codec.NewEncoder(out, handle)
	authed := a.token == ""
	for {
		var header api.RequestHeader
		if dec.Decode(&header) != nil {
			return
		}
		text, body, records, err := a.answer(header.Command, dec, &authed)
		if err != nil {
			return
		}
		if enc.Encode(api.ResponseHeader{Seq: header.Seq, Error: text}) != nil {
			return
		}
		if body != nil && enc.Encode(body) != nil {
			return
		}
		for _, record := range records {
			if enc.Encode(api.ResponseHeader{Seq: header.Seq}) != nil || enc.Encode(record) != nil {
				return
			}
		}
		if out.Flush() != nil {
			return
		}
	}
}

// answer reads the body of a request. It returns the error text, the response body (or nil), and
// the stream records that follow.
func (a *fakeAgent) answer(command string, dec *codec.Decoder, authed *bool) (string, any, []any, error) {
	request, known := map[string]any{
		api.CommandHandshake:     &api.HandshakeRequest{},
		api.CommandAuth:          &api.AuthRequest{},
		api.CommandEvent:         &api.EventRequest{},
		api.CommandEventReceipts: &api.EventReceiptsRequest{},
		api.CommandForceLeave:    &api.ForceLeaveRequest{},
		api.CommandJoin:          &api.JoinRequest{},
		api.CommandTags:          &api.TagsRequest{},
		api.CommandQuery:         &api.QueryRequest{},
		api.CommandInstallKey:    &api.KeyRequest{},
		api.CommandUseKey:        &api.KeyRequest{},
		api.CommandRemoveKey:     &api.KeyRequest{},
		api.CommandCheckKey:      &api.CheckKeyRequest{},
		api.CommandGetCoordinate: &api.CoordinateRequest{},
		api.CommandKVList:        &api.KVListRequest{},
		api.CommandRolloutList:   &api.RolloutListRequest{},
		api.CommandGate:          &api.GateRequest{},
		api.CommandClusterFound:  &api.ClusterFoundRequest{},
		api.CommandListKeys:      nil,
		api.CommandMembers:       nil,
		api.CommandStats:         nil,
		api.CommandLeave:         nil,
	}[command]
	if !known {
		return "", nil, nil, errors.New("unsupported command " + command)
	}
	if request != nil {
		if err := dec.Decode(request); err != nil {
			return "", nil, nil, err
		}
	}

	a.count(command)
	a.mu.Lock()
	defer a.mu.Unlock()
	if !*authed && command != api.CommandHandshake && command != api.CommandAuth {
		return string(api.ErrAuthRequired), nil, nil, nil
	}
	text, body, records := a.failures[command], any(nil), []any(nil)
	switch r := request.(type) {
	case *api.AuthRequest:
		if r.AuthKey != a.token {
			return string(api.ErrInvalidToken), nil, nil, nil
		}
		*authed = true
	case *api.EventRequest:
		if text == "" {
			a.requests.Events = append(a.requests.Events, *r)
		}
	case *api.EventReceiptsRequest:
		if !a.ours {
			text = string(api.ErrUnsupportedCommand)
			break
		}
		if text != "" {
			body = api.EventReceiptsResponse{} // an agent refuses before it sends the event
			break
		}
		a.requests.Events = append(a.requests.Events, api.EventRequest{Name: r.Name, Payload: r.Payload, Coalesce: r.Coalesce})
		a.requests.Waits = append(a.requests.Waits, r.Wait)
		a.requests.Renewed = r.RenewWait
		failed := slices.ContainsFunc(a.receipts, func(r api.EventReceipt) bool { return !r.Acceptable() })
		body = api.EventReceiptsResponse{
			OK: !failed, LTime: uint64(len(a.requests.Events)), Receipts: a.receipts, Took: api.Duration(r.Wait),
		}
	case *api.ClusterFoundRequest:
		body = api.ClusterFoundResponse{Founded: text == "" || strings.Contains(text, "is founded")}
	case *api.KVListRequest:
		body = api.KVListResponse{}
	case *api.RolloutListRequest, *api.GateRequest:
		text = string(api.ErrUnsupportedCommand)
	case *api.ForceLeaveRequest:
		a.requests.Forced = append(a.requests.Forced, *r)
	case *api.JoinRequest:
		text, body = a.join(*r, text)
	case *api.TagsRequest:
		if text == "" {
			text = a.retag(*r)
		}
	case *api.QueryRequest:
		records = a.query(*r)
	case *api.KeyRequest:
		text, body = a.changeKey(command, r.Key, text)
	case *api.CheckKeyRequest:
		body = api.CheckKeyResponse{Risks: a.checkKey(*r)}
	case *api.CoordinateRequest:
		coordinate, ok := a.coords[r.Node]
		body = api.CoordinateResponse{Coord: coordinate, Ok: ok}
	}
	switch command {
	case api.CommandMembers:
		members := slices.Clone(a.members)
		a.order.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		if text == "" {
			body = api.MembersResponse{Members: members, Confidence: a.doubt}
		} else {
			body = api.MembersResponse{}
		}
	case api.CommandStats:
		body = a.stats()
	case api.CommandListKeys:
		text, body = a.changeKey(command, "", text)
	case api.CommandLeave:
		a.requests.Left = true
	}
	if a.drops[command] > 0 {
		a.drops[command]--
		return "", nil, nil, errCut
	}
	return text, body, records, nil
}

// count counts a request and calls the function of AfterCalls, which may use the agent.
func (a *fakeAgent) count(command string) {
	a.mu.Lock()
	a.calls[command]++
	f := a.after[command]
	if f == nil || a.calls[command] < a.afterN[command] {
		a.mu.Unlock()
		return
	}
	delete(a.after, command)
	a.mu.Unlock()
	f()
}

func (a *fakeAgent) join(r api.JoinRequest, text string) (string, api.JoinResponse) {
	a.requests.Joins = append(a.requests.Joins, r)
	if text != "" {
		return text, api.JoinResponse{}
	}
	var (
		n    int32
		errs []string
	)
	for _, peer := range r.Existing {
		if a.dead[peer] {
			errs = append(errs, "\t* Failed to join "+peer+": connection refused")
			continue
		}
		n++
		a.members = append(a.members, fakeMember("peer-"+peer, "127.0.0.9", 7946, "alive", nil))
	}
	if n == 0 && len(errs) > 0 {
		return "1 error occurred:\n" + strings.Join(errs, "\n") + "\n\n", api.JoinResponse{}
	}
	return "", api.JoinResponse{Num: n}
}

func (a *fakeAgent) stats() api.Stats {
	tags := map[string]string{}
	for _, m := range a.members {
		if m.Name == a.name {
			maps.Copy(tags, m.Tags)
		}
	}
	stats := api.Stats{
		"agent": {"name": a.name},
		"serf":  {"encrypted": strconv.FormatBool(a.keys != nil)},
		"tags":  tags,
	}
	if a.ours {
		stats["gossip"] = map[string]string{"version": "1.2.3", "cluster": "prod"}
		stats["kv"] = map[string]string{"store_id": cmp.Or(a.store, fakeStore)}
		stats["view"] = map[string]string{"synced": "true", "last_contact": "1m30s ago"}
	}
	for section, values := range a.moreStats {
		if stats[section] == nil {
			stats[section] = map[string]string{}
		}
		maps.Copy(stats[section], values)
	}
	return stats
}

const fakeStore = "store-1"
