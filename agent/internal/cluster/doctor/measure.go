package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/system/errno"
	"github.com/gossip/gossip/agent/internal/view"
)

// Network is the gossip layer of this agent.
type Network interface {
	// Ping reports whether an agent of that name answers at the address by UDP.
	Ping(name string, addr netip.AddrPort) bool
	// PacketOverhead returns how many bytes a UDP packet has besides the message of package peer.
	PacketOverhead() int
	// PacketSources returns the addresses from which UDP packets arrived since then, with the time of
	// the last one.
	PacketSources(then time.Time) map[netip.AddrPort]time.Time
}

// Tester measures the network between this agent and other members.
type Tester struct {
	Self    string // name of this agent
	Network Network
	View    func() *view.Snapshot
	// Ask requests a Health from a gossip agent. The body is empty, or the name of another agent to
	// report on.
	Ask func(ctx context.Context, name string, body []byte, o peer.Options) (peer.Reply, error)
	// SendTest sends a packet that has no effect but to be noticed.
	SendTest func(name string)
	// Query sends a member a query by gossip.
	Query func(ctx context.Context, name string) Answer
}

const (
	atATime      = 16               // members that are tested at the same time
	packets      = 10               // small packets that are sent to each
	streamWait   = 3 * time.Second  // for a TCP request and its answer
	strangerAge  = 10 * time.Second // of packets from addresses that belong to no member
	maxStrangers = 4
)

// Report tests members and this agent.
func (t *Tester) Report(ctx context.Context, members []*view.Member, examineSelf func() Local) api.DoctorResponse {
	start := time.Now()
	measured := make([]Member, len(members))
	var local Local
	var examining sync.WaitGroup
	examining.Go(func() { local = examineSelf() })
	peer.AskAll(ctx, members, peer.Survey{AtOnce: atATime}, func(ctx context.Context, i int, m *view.Member) bool {
		measured[i] = t.test(ctx, m)
		return true
	})
	examining.Wait()

	own := local.Examine(measured)
	resp := api.DoctorResponse{Healthy: !Faulty(own), Local: own, Members: []api.Diagnosis{}}
	cases := make([]Case, len(measured))
	for i, m := range measured {
		cases[i] = Case{Member: m, Findings: m.Examine(local)}
		resp.Healthy = resp.Healthy && !Faulty(cases[i].Findings)
		resp.Members = append(resp.Members, api.Diagnosis{
			Node:     m.Name,
			Addr:     m.Addr.String(),
			Status:   members[i].Status.String(),
			Serf:     m.Serf,
			Findings: cases[i].Findings,
		})
	}
	resp.Verdict = Verdict(own, cases)
	resp.Took = api.Duration(time.Since(start))
	return resp
}

// Describe adds to a Health what this agent sees of another one.
func (t *Tester) Describe(h *Health, name string) {
	now := time.Now()
	snap := t.View()
	m, ok := snap.Member(name)
	if !ok {
		return
	}
	h.Addr = m.AddrPort().String()
	h.Heard = new(int64(-1))
	if age := t.heard(now, m.AddrPort()); age >= 0 {
		h.Heard = new(age.Milliseconds())
	}
	h.Strangers = t.strangers(now, snap)
}

// heard returns how long ago a packet came from an address, or a negative time if none did.
func (t *Tester) heard(now time.Time, addr netip.AddrPort) time.Duration {
	at, ok := t.Network.PacketSources(time.Time{})[addr]
	if !ok {
		return -1
	}
	return max(0, now.Sub(at))
}

// strangers returns addresses that sent packets recently and belong to no member.
func (t *Tester) strangers(now time.Time, snap *view.Snapshot) []string {
	known := map[netip.AddrPort]bool{}
	for _, m := range snap.Members {
		known[m.AddrPort()] = true
	}
	var list []string
	for addr := range t.Network.PacketSources(now.Add(-strangerAge)) {
		if !known[addr] {
			list = append(list, addr.String())
		}
	}
	slices.Sort(list)
	return list[:min(len(list), maxStrangers)]
}

// test runs all tests for one member.
func (t *Tester) test(ctx context.Context, m *view.Member) Member {
	e := &memberTest{
		t:     t,
		to:    m,
		began: time.Now(),
		Member: Member{
			Name:   m.Name,
			Addr:   m.AddrPort(),
			Serf:   !m.RunsGossip(),
			Alive:  m.Status == view.StatusAlive,
			Shared: SameAddress(t.View(), m.Name, m.AddrPort()),
		},
	}
	if e.Serf {
		e.testSerf(ctx)
	} else {
		e.testGossip(ctx)
	}
	return e.Member
}

// SameAddress returns the live members that announce an address, without the one of the given name.
func SameAddress(snap *view.Snapshot, name string, addr netip.AddrPort) []string {
	var names []string
	for _, m := range snap.Members {
		if m.Name != name && m.Status == view.StatusAlive && m.AddrPort() == addr {
			names = append(names, m.Name)
		}
	}
	return names
}

// memberTest collects the results for one member.
type memberTest struct {
	Member
	t     *Tester
	to    *view.Member
	began time.Time
}

// testSerf tests a stock Serf agent with the messages that it understands.
func (e *memberTest) testSerf(ctx context.Context) {
	var tests sync.WaitGroup
	tests.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, streamWait)
		defer cancel()
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", e.Addr.String())
		if err != nil {
			e.TCPOut, e.TCPError, e.TCPRefused = No, err.Error(), errors.Is(err, errno.ConnRefused)
			return
		}
		e.TCPOut = Yes
		_ = conn.Close()
	})
	tests.Go(func() {
		start := time.Now()
		for range 3 {
			e.Sent++
			if e.t.Network.Ping(e.Name, e.Addr) {
				e.UDPOut = Yes
				e.UDPIn = Yes
				e.RTT = time.Since(start)
				return
			}
			start = time.Now()
			e.Lost++
		}
	})
	tests.Go(func() { e.Query = e.t.Query(ctx, e.Name) })
	tests.Wait()
	if e.UDPOut == Unknown && e.heardSince(e.began) {
		e.UDPOut = No
		e.UDPIn = Yes
	}
}

// testGossip tests a gossip agent, which answers direct requests.
func (e *memberTest) testGossip(ctx context.Context) {
	var t Trials
	var tests sync.WaitGroup
	var replies [4]peer.Reply
	var errs [4]error
	try := func(i int, o peer.Options) {
		tests.Go(func() { replies[i], errs[i] = e.ask(ctx, o) })
	}
	try(0, peer.Options{})
	try(1, peer.Options{ByStream: true, AnswerByStream: true})
	tests.Wait()
	t.UDPUDP = errs[0] == nil
	t.TCPTCP = errs[1] == nil
	if !t.UDPUDP || !t.TCPTCP { // using UDP in only one direction shows which one fails
		try(2, peer.Options{AnswerByStream: true})
		try(3, peer.Options{ByStream: true})
		tests.Wait()
		t.UDPTCP = errs[2] == nil
		t.TCPUDP = errs[3] == nil
	}
	for _, err := range errs {
		if wrong := (*peer.WrongMemberError)(nil); errors.As(err, &wrong) {
			e.Answered = wrong.Answered
			return
		}
	}
	t.ConnectError = connectError(errs[1])
	e.TCPRefused = errors.Is(errs[1], errno.ConnRefused)
	e.Deduce(t)
	if !t.UDPUDP && !t.TCPTCP && !t.UDPTCP && !t.TCPUDP {
		e.oneWay(ctx)
		return
	}
	for _, i := range []int{0, 2, 3, 1} {
		if e.Health == nil && errs[i] == nil && !replies[i].Received.IsZero() {
			e.learn(replies[i])
		}
	}
	if t.UDPUDP {
		e.many(ctx)
	}
	e.sizes(ctx)
	e.Heard = new(e.t.heard(time.Now(), e.Addr))
}

const (
	maxHelpers = 3                      // members that are asked to pass a question on, one after the other
	helperWait = 500 * time.Millisecond // for the first answer through one
	// greetingWait is how much later than that answer a packet from the member may come.
	greetingWait = 100 * time.Millisecond
)

// oneWay finds out in which direction packets are lost if no answer came: the member may be alive and hear this agent, or be heard. Other
// members pass on the question what it sees.
func (e *memberTest) oneWay(ctx context.Context) {
	helpers := 0
	for _, m := range e.t.View().Members {
		if helpers == maxHelpers || m.Status != view.StatusAlive || !m.RunsGossip() || m.Name == e.Name || m.Name == e.t.Self {
			continue
		}
		helpers++
		e.t.SendTest(e.Name)
		asked := time.Now()
		r, err := e.t.Ask(ctx, e.Name, []byte(e.t.Self), peer.Options{
			Via:    m.Name,
			Tries:  2,
			Wait:   helperWait,
			Length: peer.MaxPacket,
		})
		var h Health
		if err != nil || json.Unmarshal(r.Body, &h) != nil {
			continue
		}
		if h.Addr == m.AddrPort().String() {
			break // release 28bc16d describes the relaying member instead of this agent
		}
		e.Via = m.Name
		e.UDPOut = No
		e.UDPIn = No
		if h.Heard != nil && *h.Heard >= 0 && time.Duration(*h.Heard)*time.Millisecond <= time.Since(e.began) {
			e.UDPOut = Yes
		}
		select { // the member's greeting has a shorter way than its answer, but may be behind it
		case <-time.After(greetingWait):
		case <-ctx.Done():
		}
		if e.heardSince(asked) {
			e.UDPIn = Yes
		}
		return
	}
	if e.heardSince(e.began) {
		e.UDPOut = No
		e.UDPIn = Yes
	}
}

// heardSince reports whether a UDP packet has come from the member's address since then.
func (e *memberTest) heardSince(then time.Time) bool {
	age := e.t.heard(time.Now(), e.Addr)
	return age >= 0 && age <= time.Since(then)
}

// connectError returns why a message could not be sent by TCP, or "" if it was sent.
func connectError(err error) string {
	switch {
	case err == nil, err == peer.ErrNoAnswer: //nolint:errorlint // if it is wrapped, a time limit ended
		return ""
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("no answer within %v", streamWait)
	default:
		return err.Error()
	}
}

// ask requests the state of the member. Requests by TCP are sent once.
func (e *memberTest) ask(ctx context.Context, o peer.Options) (peer.Reply, error) {
	if o.ByStream || o.AnswerByStream {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, streamWait+time.Second)
		defer cancel()
		if o.ByStream && o.Wait == 0 {
			o.Tries = 1
			o.Wait = streamWait
		}
	}
	return e.t.Ask(ctx, e.Name, nil, o)
}

// learn reads the answer of the member.
func (e *memberTest) learn(r peer.Reply) {
	var h Health
	if json.Unmarshal(r.Body, &h) != nil {
		return // another version, with other fields
	}
	e.Health = &h
	e.Skew = time.Unix(0, h.Now).Sub(r.Middle())
	e.Blur = r.Received.Sub(r.Sent) / 2
}

// many sends several small packets and counts the lost ones.
func (e *memberTest) many(ctx context.Context) {
	var mu sync.Mutex
	var tests sync.WaitGroup
	e.Sent = packets
	for range packets {
		tests.Go(func() {
			r, err := e.ask(ctx, peer.Options{Tries: 1, Wait: time.Second})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				e.Lost++
				return
			}
			if took := r.Received.Sub(r.Sent); e.RTT == 0 || took < e.RTT {
				e.RTT = took
				e.learn(r)
			}
		})
	}
	tests.Wait()
}

// sizeWait is the time limit for the first answer to a long packet.
const sizeWait = 300 * time.Millisecond

// same requests answers with the length of the request.
func same(o peer.Options) peer.Options {
	o.SameLength = true
	return o
}

// sizes finds the longest packets that pass, first in both directions, then in each.
func (e *memberTest) sizes(ctx context.Context) {
	out := e.UDPOut == Yes
	in := e.UDPIn == Yes
	stream := e.TCPOut == Yes
	if !out && !(in && stream) {
		return
	}
	e.SizeTried = true
	for _, size := range PacketSizes {
		o := peer.Options{Length: size - e.t.Network.PacketOverhead(), Tries: 2, Wait: sizeWait}
		if out && in && e.SizeOut == 0 && e.SizeIn == 0 {
			if _, err := e.ask(ctx, same(o)); err == nil {
				e.SizeOut = size
				e.SizeIn = size
				return
			}
		}
		if out && e.SizeOut == 0 {
			o := o
			o.AnswerByStream = !in
			_, err := e.ask(ctx, o)
			switch {
			case err == nil:
				e.SizeOut = size
			case !errors.Is(err, peer.ErrNoAnswer):
				e.SizeError = err.Error()
			}
		}
		if in && stream && e.SizeIn == 0 {
			o := same(o)
			o.ByStream = true
			if _, err := e.ask(ctx, o); err == nil {
				e.SizeIn = size
			}
		}
		if (e.SizeOut > 0 || !out) && (e.SizeIn > 0 || !in || !stream) {
			return
		}
	}
}
