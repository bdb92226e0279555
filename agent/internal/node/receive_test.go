package node

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// These tests record what two agents send to each other, damage it, and pass it to a whole agent. The
// network is in memory, so a damaged address leads nowhere.

// The ways on which data reaches an agent.
const (
	asPacket  = iota
	asRequest // on a connection that the agent accepts
	asReply   // on a connection that the agent opens
	ways
)

// The values of encrypt_mode. "" is an agent without a key and a cluster name.
var receivers = []string{"require", "accept", ""}

const wireKey, wireCluster, wireLabel = "0123456789abcdef", "prod", "\xf4\x04prod"

var wireCipher = func() cipher.AEAD {
	block, _ := aes.NewCipher([]byte(wireKey))
	gcm, _ := cipher.NewGCMWithRandomNonce(block)
	return gcm
}()

// message is the plain text of a packet, or of one direction of a connection.
type message struct {
	way   uint8
	plain []byte
}

// sealed returns the message as a member with the key sends it (Serf reference 1.3).
func (m message) sealed() []byte {
	var head []byte
	if m.way != asPacket {
		head = binary.BigEndian.AppendUint32([]byte{10}, uint32(1+wireCipher.Overhead()+len(m.plain)))
	}
	data := wireCipher.Seal(slices.Concat(head, []byte{1}), nil, m.plain, slices.Concat(head, []byte(wireCluster)))
	if m.way != asReply {
		return slices.Concat([]byte(wireLabel), data)
	}
	return data
}

// tap is the endpoint of an agent. It keeps one message of each kind and size that the agent sends,
// and the replies to them.
type tap struct {
	*simnet.Endpoint
	kinds *sync.Map
}

func (t tap) note(way uint8, data []byte) {
	data, head := bytes.TrimPrefix(data, []byte(wireLabel)), 5
	if way == asPacket {
		head = 0
	}
	if len(data) <= head {
		return
	}
	plain, err := wireCipher.Open(nil, nil, data[head+1:], slices.Concat(data[:head], []byte(wireCluster)))
	if err != nil || len(plain) < 2 {
		return
	}
	if way == asPacket && plain[0] == 12 && len(plain) > 6 { // the checksum is optional, and would hide each change
		plain = plain[5:]
	}
	t.kinds.LoadOrStore(fmt.Sprint(way, plain[:2], len(plain)/16), message{way, plain})
}

func (t tap) WriteTo(packet []byte, addr string) (time.Time, error) {
	t.note(asPacket, packet)
	return t.Endpoint.WriteTo(packet, addr)
}

func (t tap) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := t.Endpoint.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: conn, tap: t}, nil
}

type tappedConn struct {
	net.Conn
	tap   tap
	reply []byte
}

func (c *tappedConn) Write(p []byte) (int, error) {
	c.tap.note(asRequest, p)
	return c.Conn.Write(p)
}

func (c *tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.reply = append(c.reply, p[:n]...)
	c.tap.note(asReply, c.reply)
	return n, err
}

// tappedPair is an agent, its peer, and an address at which the test answers.
type tappedPair struct {
	testing.TB
	agent, peer     *Agent
	sender, replier *simnet.Endpoint // the sender has the address of the peer
	kinds           sync.Map
}

func startTappedPair(tb testing.TB, mode string) *tappedPair {
	p, network := &tappedPair{TB: tb}, simnet.New(simnet.Options{Seed: 1, Delay: 100 * time.Microsecond})
	listen := func(i int) *simnet.Endpoint {
		endpoint, err := network.Listen(inmemory.Addr(i))
		p.must(nil, err)
		return endpoint
	}
	start := func(i int, endpoint *simnet.Endpoint) *Agent {
		cfg := config.Default()
		cfg.NodeName, cfg.Bind, cfg.LogLevel, cfg.EnableCompression = inmemory.Name(i), inmemory.Addr(i).String(), "ERR", i == 0
		if mode != "" {
			cfg.Cluster, cfg.EncryptKey, cfg.EncryptMode = wireCluster, config.Secret(base64.StdEncoding.EncodeToString([]byte(wireKey))), mode
		}
		a, err := New(cfg, Options{})
		p.must(nil, err)
		nowhere := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		on := host.Host{Transport: tap{endpoint, &p.kinds}, Sockets: new(simnet.Loopback), Dial: nowhere, DialService: nowhere}
		p.must(nil, a.Start(host.With(tb.Context(), on)))
		return a
	}
	p.sender, p.replier = listen(1), listen(2)
	p.agent, p.peer = start(0, listen(0)), start(1, p.sender)
	p.must(p.peer.Join(tb.Context(), []string{inmemory.Addr(0).String()}, false))
	return p
}

func (p *tappedPair) must(_ any, err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *tappedPair) stop() {
	p.must(nil, errors.Join(p.agent.Stop(p.Context()), p.peer.Stop(p.Context()), p.replier.Shutdown()))
}

// withTappedPair runs a test in virtual time.
func withTappedPair(t *testing.T, mode string, test func(*tappedPair)) {
	synctest.Test(t, func(t *testing.T) {
		p := startTappedPair(t, mode)
		defer time.Sleep(2 * time.Minute) // until the probes of memberlist have ended
		defer p.stop()
		test(p)
	})
}

// replicates checks that an entry of the peer reaches the agent.
func (p *tappedPair) replicates(key string, size int) {
	p.Helper()
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	p.must(p.peer.Session().KVWrite(p.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: key, Value: value}}}))
	harness.Eventually(p, func() error {
		list, err := p.agent.Session().KVList(p.Context(), api.KVListRequest{Key: key})
		if err == nil && len(list.Entries) != 1 {
			err = fmt.Errorf("the agent lacks %s", key)
		}
		return err
	})
}

// record lets the agents do their ordinary work, and returns their messages.
func (p *tappedPair) record() (list []message) {
	ctx := p.Context()
	p.must(p.agent.Join(ctx, []string{inmemory.Addr(1).String()}, false))
	p.must(nil, p.peer.Session().UpdateTags(ctx, map[string]string{"svc:cache": "11211"}, nil))
	p.must(nil, p.peer.Session().UserEvent("deploy", []byte("v2"), false))
	p.must(p.peer.Session().ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(`{"name": "web", "port": 80, "check": {"ttl": "1m"}}`)}))
	p.replicates("small", 10)
	p.replicates("large", 1500)
	p.must(p.peer.Session().Query(ctx, api.QueryRequest{Name: "load", RequestAck: true, FilterTags: map[string]string{"role": ".*"}}))
	p.must(p.peer.Session().Keys(ctx, api.CommandListKeys, ""))
	p.must(p.peer.Session().KVStatus(ctx, api.KVStatusRequest{Key: "small"}))
	p.must(p.peer.Session().Why(ctx, api.WhyRequest{Node: inmemory.Name(0)}))
	p.must(p.peer.Session().Doctor(ctx, api.DoctorRequest{}))
	p.must(nil, p.peer.Leave(ctx))

	kinds := map[string]message{}
	for kind, m := range p.kinds.Range {
		kinds[kind.(string)] = m.(message)
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		list = append(list, kinds[kind])
	}
	for way := range uint8(ways) {
		if !slices.ContainsFunc(list, func(m message) bool { return m.way == way }) {
			p.Fatalf("no message took the way %d", way)
		}
		list = append(list, message{way: way})
	}
	return list
}

// deliver passes data to the agent, and returns when the agent has read it.
func (p *tappedPair) deliver(way uint8, data []byte) {
	write := func(conn net.Conn) {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Millisecond))
		_, _ = conn.Write(data)
		_, _ = io.Copy(io.Discard, conn)
	}
	switch way {
	case asPacket:
		p.must(p.sender.WriteTo(data, inmemory.Addr(0).String()))
	case asRequest:
		conn, err := p.sender.DialTimeout(inmemory.Addr(0).String(), time.Second)
		p.must(nil, err)
		write(conn)
	case asReply:
		joining, joined := context.WithCancel(p.Context())
		go func() {
			defer joined()
			_, _ = p.agent.Join(joining, []string{inmemory.Addr(2).String()}, false)
		}()
		for joining.Err() == nil {
			select {
			case conn := <-p.replier.StreamCh():
				write(conn)
			case <-joining.Done():
			}
		}
	}
	time.Sleep(time.Millisecond)
}

// survives lets the agent act on what it has received. It must still run and answer.
func (p *tappedPair) survives(d time.Duration) {
	p.Helper()
	select {
	case <-p.agent.Done():
		p.Fatalf("the agent has ended: %v", p.agent.Err())
	case <-time.After(d):
	}
	p.must(nil, p.agent.Session().UserEvent("alive", nil, false))
}

func recorded(t *testing.T) (list []message) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	withTappedPair(t, "require", func(p *tappedPair) { list = p.record() })
	return list
}

func withByte(data []byte, at int, value byte) []byte {
	data = bytes.Clone(data)
	data[at] = value
	return data
}

// A sender without the key changes each byte of each message, and cuts it after each byte. The bytes
// before the nonce are not encrypted, so each of their bits is changed.
func TestDamagedCiphertext(t *testing.T) {
	list := recorded(t)
	withTappedPair(t, "require", func(p *tappedPair) {
		for _, m := range list {
			data := m.sealed()
			for at := range data {
				p.deliver(m.way, data[:at])
				for bit := range 8 {
					if bit == at%8 || at < len(data)-len(m.plain)-wireCipher.Overhead() {
						p.deliver(m.way, withByte(data, at, data[at]^1<<bit))
					}
				}
			}
		}
		p.survives(time.Minute)
		p.replicates("afterwards", 10)
		if p.agent.cluster.Status().Malformed == 0 {
			p.Error("the agent has counted no dropped message")
		}
	})
}

// A sample of the same damage below the encryption, where it reaches the decoders.
func TestDamagedPlaintext(t *testing.T) {
	list, random := recorded(t), rand.New(rand.NewPCG(1, 2))
	for _, mode := range receivers {
		withTappedPair(t, mode, func(p *tappedPair) {
			for _, m := range list {
				variants := [][]byte{m.plain}
				for range min(len(m.plain), 40) {
					at := random.IntN(len(m.plain))
					variants = append(variants, m.plain[:at], withByte(m.plain, at, byte(random.Uint32())))
				}
				for _, data := range slices.Backward(variants) {
					if mode != "" {
						data = message{m.way, data}.sealed()
					}
					p.deliver(m.way, data)
				}
			}
			p.survives(time.Minute)
		})
	}
}

// mutated returns data with a few changes. Some of them write the head of a msgpack value.
func mutated(random *rand.Rand, data []byte) []byte {
	const heads = "\x00\x7f\x80\x90\xa0\xc0\xc3\xcf\xd3\xdb\xdd\xdf\xff"
	data = bytes.Clone(data)
	for n := 1 + random.IntN(3); n > 0 && len(data) > 0; n-- {
		switch at := random.IntN(len(data)); random.IntN(6) {
		case 0:
			data = slices.Delete(data, at, at+1+random.IntN(len(data)-at))
		case 1:
			data = slices.Insert(data, at, bytes.Repeat([]byte{0xff}, 1+random.IntN(9))...)
		case 2, 3:
			data[at] = heads[random.IntN(len(heads))]
		default:
			data[at] ^= 1 << random.IntN(8)
		}
	}
	return data
}

// FuzzReceive passes data to a new agent as it is, or encrypted with the agent's key. The start of the
// agent costs as much as hundreds of messages, so variants of the data follow.
func FuzzReceive(f *testing.F) {
	if testing.Short() {
		f.Skip("simulates a cluster")
	}
	const variants = 200
	p := startTappedPair(f, "require")
	for i, m := range p.record() {
		receiver := uint8(i % len(receivers))
		f.Add(receiver, m.way, receivers[receiver] != "", m.plain)
		if m.way != asPacket || receiver == 0 {
			f.Add(uint8(i%2), m.way, false, m.sealed())
		}
	}
	p.stop()
	f.Fuzz(func(t *testing.T, receiver, way uint8, seal bool, data []byte) {
		random := rand.New(rand.NewChaCha8(sha256.Sum256(data)))
		withTappedPair(t, receivers[int(receiver)%len(receivers)], func(p *tappedPair) {
			for i, next := 0, data; i <= variants; i, next = i+1, mutated(random, data) {
				if seal {
					next = message{way % ways, next}.sealed()
				}
				p.deliver(way%ways, next)
			}
			p.survives(time.Second)
		})
	})
}
