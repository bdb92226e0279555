// Package forward sends questions to recursive resolvers. It keeps no answers, but equal questions
// that wait at the same time share one.
package forward

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// Limits.
const (
	Timeout            = 4 * time.Second        // for one recursor
	fallbackDelay      = 2 * time.Second        // until the next one is asked, too
	shortFallbackDelay = 100 * time.Millisecond // the same, if its last query has failed
	MaxWaiting         = 512                    // queries
	MaxWaitingClient   = 256                    // queries of one address
	maxHops            = 4                      // forwarders that one query passes
	problemTime        = time.Minute            // how long a failure is reported
	udpSize            = 1232
	maxUDP             = 4096 // for recursors that ignore udpSize
)

// repeatAfter is the first pause before a query over UDP is sent again; it doubles. Every network
// loses packets, and one lost query would fail all clients that share it, and their own retries,
// too.
const repeatAfter = 250 * time.Millisecond

// ViaOption is an EDNS option for local use (RFC 6891 section 9). It has a random token of each
// forwarder that a query has passed, so that a forwarder recognizes its own query.
//
// Other resolvers drop the option. A query that returns through them waits for the answer to
// itself, so the loop ends after Timeout.
const ViaOption = 65431

const tokenSize = 4

// The errors of Start.
var (
	ErrLoop = errors.New("the recursors forward this query in a loop")
	ErrBusy = errors.New("too many queries wait for the recursors")
)

// Question has all that an answer depends on.
type Question struct {
	Name   string
	Type   uint16
	DO, CD bool
}

// Forwarder asks the recursors for clients. It limits the queries that wait, detects loops, and
// remembers which recursors fail. It is safe for concurrent use.
type Forwarder struct {
	recursors []netip.AddrPort

	mu          sync.Mutex
	flights     map[Question]*flight
	waiting     int
	clients     map[netip.Addr]int
	lastResults map[netip.AddrPort]lastResult
}

// flight is a question that the recursors are being asked. The first client's goroutine asks them.
// Later clients with the same question wait for done, and share the answer.
type flight struct {
	token  [tokenSize]byte
	done   chan struct{}
	answer *dns.Msg
}

// lastResult is the result of the last query to a recursor. err is nil if it has succeeded.
type lastResult struct {
	err  error
	time time.Time
}

// New returns a Forwarder that asks the recursors in this order.
func New(recursors []netip.AddrPort) *Forwarder {
	return &Forwarder{
		recursors:   slices.Clone(recursors),
		flights:     map[Question]*flight{},
		clients:     map[netip.Addr]int{},
		lastResults: map[netip.AddrPort]lastResult{},
	}
}

// Start admits a query without blocking. via is the content of its ViaOption. The caller must call
// wait once. It returns the answer, which must not be modified, or nil if no recursor has one.
//
// Clients with the same question share one flight, which is one query to the recursors. Each flight
// adds a random token to via. A query is in a loop if it has the token of its own flight, or too
// many tokens.
func (f *Forwarder) Start(client netip.Addr, q Question, via []byte) (wait func(context.Context) *dns.Msg, err error) {
	q.Name = strings.ToLower(q.Name)

	f.mu.Lock()
	defer f.mu.Unlock()
	fl, shared := f.flights[q]
	isOwnQuery := shared && bytes.Contains(via, fl.token[:])
	switch {
	case len(via) >= maxHops*tokenSize, isOwnQuery:
		return nil, ErrLoop
	case f.waiting >= MaxWaiting, f.clients[client] >= MaxWaitingClient:
		return nil, ErrBusy
	}

	f.waiting++
	f.clients[client]++
	if !shared {
		fl = &flight{done: make(chan struct{})}
		_, _ = rand.Read(fl.token[:])
		f.flights[q] = fl
		via = slices.Concat(via, fl.token[:])
	}

	return func(ctx context.Context) *dns.Msg {
		if shared {
			<-fl.done
		} else {
			fl.answer = f.resolve(ctx, q, via)
		}

		f.mu.Lock()
		defer f.mu.Unlock()
		if !shared {
			delete(f.flights, q)
			close(fl.done)
		}
		f.waiting--
		f.clients[client]--
		if f.clients[client] == 0 {
			delete(f.clients, client)
		}
		return fl.answer
	}, nil
}

var errOvertaken = errors.New("no answer before the next recursor had one")

// resolve asks the recursors in order, and returns the first answer that is neither an error nor
// SERVFAIL, or nil if there is none. It asks the next recursor when the last one asked has failed or
// is slow, and still accepts a late answer.
func (f *Forwarder) resolve(ctx context.Context, q Question, via []byte) *dns.Msg {
	type result struct {
		index  int
		answer *dns.Msg
		err    error
	}

	// On return, cancel the remaining queries and wait for their goroutines.
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan result, len(f.recursors))
	var waiting []int         // recursors that were asked and have not answered, in order
	var slow <-chan time.Time // fires when the last recursor asked counts as slow
	asked := 0
	askNext := func() {
		if asked == len(f.recursors) {
			slow = nil
			return
		}
		index := asked
		asking.Go(func() {
			m, err := ask(ctx, f.recursors[index], q, via)
			results <- result{index, m, err}
		})
		waiting = append(waiting, index)
		slow = time.After(f.fallbackDelayOf(index))
		asked++
	}

	askNext()
	for len(waiting) > 0 {
		select {
		case <-slow:
			askNext()
		case r := <-results:
			f.recordResult(r.index, r.err)
			at := slices.Index(waiting, r.index)
			if r.err == nil && r.answer.Rcode != dns.RcodeServerFailure {
				// Recursors that were asked earlier and are still silent count as failed.
				for _, earlier := range waiting[:at] {
					f.recordResult(earlier, errOvertaken)
				}
				return r.answer
			}
			waiting = slices.Delete(waiting, at, at+1)
			if r.index == asked-1 {
				askNext() // the last recursor asked has failed, so do not wait for its timer
			}
		}
	}
	return nil
}

func (f *Forwarder) recordResult(index int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastResults[f.recursors[index]] = lastResult{err, time.Now()}
}

// fallbackDelayOf returns how long to wait for a recursor before the next one is asked, too.
func (f *Forwarder) fallbackDelayOf(index int) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastResults[f.recursors[index]].err != nil {
		return shortFallbackDelay
	}
	return fallbackDelay
}

// Problems describes the recursors whose last query has failed a short time ago.
func (f *Forwarder) Problems() (list []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, addr := range f.recursors {
		if p := f.lastResults[addr]; p.err != nil && time.Since(p.time) < problemTime {
			list = append(list, fmt.Sprintf("%s: %v", addr, p.err))
		}
	}
	return list
}

// ask asks one recursor over UDP, and over TCP if the answer is truncated. An error means that the
// recursor is at fault. SERVFAIL is returned as an answer, because the domain may be broken.
func ask(ctx context.Context, addr netip.AddrPort, q Question, via []byte) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()

	query := new(dns.Msg).SetQuestion(q.Name, q.Type).SetEdns0(udpSize, q.DO)
	query.CheckingDisabled = q.CD
	query.AuthenticatedData = true
	query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: ViaOption, Data: via}}

	m, err := send(ctx, "udp", addr, query)
	if err == nil && m.Rcode == dns.RcodeFormatError {
		// The recursor may not support EDNS, so ask without it: RFC 6891 section 7.
		query.Extra = nil
		m, err = send(ctx, "udp", addr, query)
	}
	if err == nil && m.Truncated {
		m, err = send(ctx, "tcp", addr, query)
	}

	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("no answer within %v", Timeout)
	case err != nil:
		return nil, err
	case m.Rcode == dns.RcodeServerFailure:
		return m, nil
	case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
		return nil, fmt.Errorf("it answers %s", dns.RcodeToString[m.Rcode])
	case len(m.Question) != 1 || m.Question[0].Qtype != q.Type || !strings.EqualFold(m.Question[0].Name, q.Name):
		return nil, errors.New("it answers another question")
	}

	// Clients would take the referral of a server without recursion for an empty answer.
	empty := m.Rcode == dns.RcodeSuccess && len(m.Answer) == 0
	if empty && !m.RecursionAvailable && !m.Authoritative {
		return nil, errors.New("it offers no recursion")
	}
	return m, nil
}

// send sends a query and waits for its answer until ctx ends. It uses a new socket, so that the port
// is as hard to guess as the ID (RFC 5452). It repeats a query over UDP with the same ID, so the
// answer to any copy counts. An answer over UDP that cannot be read counts as truncated.
func send(ctx context.Context, network string, addr netip.AddrPort, query *dns.Msg) (*dns.Msg, error) {
	socket, err := new(net.Dialer).DialContext(ctx, network, addr.String())
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer stop()

	conn := &dns.Conn{Conn: socket, UDPSize: maxUDP}
	udp := network == "udp"
	for pause := repeatAfter; ; pause *= 2 {
		if udp {
			_ = conn.SetReadDeadline(time.Now().Add(pause))
		}
		if err := conn.WriteMsg(query); err != nil {
			return nil, err
		}

		m, packet, err := receive(conn, query)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			// There is no answer yet, so send the query again.
		case err != nil:
			return nil, err
		case udp && m.Truncated:
			return m, nil // its records are ignored: RFC 2181 section 9
		case udp:
			if err := readSections(m, packet); err != nil {
				m.Truncated = true
			}
			return m, nil
		default:
			return m, readSections(m, packet)
		}
	}
}

// receive returns the next packet that answers the query, and its header.
func receive(conn *dns.Conn, query *dns.Msg) (*dns.Msg, []byte, error) {
	for {
		packet, err := conn.ReadMsgHeader(nil)
		if err != nil {
			return nil, nil, err
		}
		if m := readHeader(packet, query); m != nil {
			return m, packet, nil
		}
	}
}
