package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/examples/internal/harness"
)

// router is the address of the bridge between the hosts, and of their name server.
const router = "10.0.0.1"

// mainSwitch is the name of that bridge.
const mainSwitch = "switch"

// network is a switch with a name server. It has no link to the outside.
type network struct {
	ports    int
	switches []string

	mu      sync.Mutex
	records map[string][]string // by name: addresses, or the targets of a name that begins with _
}

// newNetwork creates the main switch, and starts the name server that all programs of the drill
// use.
func newNetwork(stage *harness.Stage) (*network, error) {
	resolvConf, err := stage.Write("resolv.conf", "nameserver "+router+"\n")
	if err != nil {
		return nil, err
	}
	if err := mountSystem(resolvConf); err != nil {
		return nil, err
	}
	if err := ip("link set lo up", "link add name switch address 02:00:0a:00:00:01 type bridge",
		"address add "+router+"/24 dev switch", "link set switch up"); err != nil {
		return nil, err
	}

	conn, err := net.ListenPacket("udp", router+":53")
	if err != nil {
		return nil, err
	}
	n := &network{switches: []string{mainSwitch}, records: map[string][]string{}}
	go n.serveNames(conn)
	return n, nil
}

// ip runs commands of the program ip.
func ip(commands ...string) error {
	program, err := harness.LookPath("ip")
	if err != nil {
		return err
	}
	cmd := exec.Command(program, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(commands, "; "), err, out)
	}
	return nil
}

// connect returns a new namespace with this address on a switch.
func (n *network) connect(lan, addr string) (*namespace, error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	if err := n.plug(ns, lan, "eth0", addr); err != nil {
		return nil, err
	}
	return ns, ns.do(func() error { return ip("link set lo up", "route add default via "+router) })
}

// plug gives a namespace an interface on a switch. The hardware address follows from the address, so
// that the ARP caches stay right if a new host gets the address of an old one.
func (n *network) plug(ns *namespace, lan, device, addr string) error {
	var commands []string
	if !slices.Contains(n.switches, lan) {
		n.switches = append(n.switches, lan)
		commands = []string{"link add name " + lan + " up type bridge"}
	}

	n.ports++
	octets := netip.MustParseAddr(addr).As4()
	mac := net.HardwareAddr(append([]byte{2, 0}, octets[:]...))
	commands = append(commands,
		fmt.Sprintf("link add name port%d type veth peer name %s address %s netns %s", n.ports, device, mac, ns.path()),
		fmt.Sprintf("link set port%d master %s up", n.ports, lan),
	)
	if err := ip(commands...); err != nil {
		return err
	}
	return ns.do(func() error { return ip("link set "+device+" up", "address add "+addr+"/24 dev "+device) })
}

func (n *namespace) setAddress(addr string) error {
	return n.do(func() error {
		return ip("address flush dev eth0 scope global", "address add "+addr+"/24 dev eth0", "route replace default via "+router)
	})
}

func (n *namespace) disconnect() error {
	return n.do(func() error { return ip("link set eth0 down") })
}

func (n *namespace) reconnect() error {
	return n.do(func() error { return ip("link set eth0 up", "route replace default via "+router) })
}

func (n *network) setRecords(name string, values ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.records[name] = values
}

func (n *network) serveNames(conn net.PacketConn) {
	query := make([]byte, 512)
	for {
		size, client, err := conn.ReadFrom(query)
		if err != nil {
			return
		}
		if reply := n.answer(query[:size]); reply != nil {
			_, _ = conn.WriteTo(reply, client)
		}
	}
}

// dnsHeaderSize is the number of bytes before the question of a DNS message.
const dnsHeaderSize = 12

// parseQuestion returns the bytes of the question in a DNS query, and the name that it asks for, in
// lower case. ok is false if the query ends too early.
func parseQuestion(query []byte) (question []byte, name string, ok bool) {
	// Each label of the name follows a byte with its length.
	var labels []string
	end := dnsHeaderSize
	for end < len(query) && query[end] != 0 {
		next := min(end+1+int(query[end]), len(query))
		labels = append(labels, string(query[end+1:next]))
		end = next
	}
	end += 5 // the root label, the type and the class
	if end > len(query) {
		return nil, "", false
	}
	return query[dnsHeaderSize:end], strings.ToLower(strings.Join(labels, ".")), true
}

// answer returns the reply to a DNS query, with A or SRV records, or nil for a malformed query.
func (n *network) answer(query []byte) []byte {
	const (
		typeA    = 1
		typeSRV  = 33
		nxdomain = 3
	)

	question, name, ok := parseQuestion(query)
	if !ok {
		return nil
	}
	kind := question[len(question)-3] // the low byte of the type

	n.mu.Lock()
	defer n.mu.Unlock()
	values := n.records[name]

	// The reply has the ID of the query, the flags of an authoritative answer, and the question.
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question...)
	if len(values) == 0 {
		reply[3] |= nxdomain
	}

	service := strings.HasPrefix(name, "_")
	for _, value := range values {
		var data []byte
		switch {
		case kind == typeA && !service:
			data = netip.MustParseAddr(value).AsSlice()
		case kind == typeSRV && service:
			data = binary.BigEndian.AppendUint16([]byte{0, 1, 0, 1}, 7946) // priority 1, weight 1, port
			for label := range strings.SplitSeq(value+".", ".") {
				data = append(data, byte(len(label)))
				data = append(data, label...)
			}
		default:
			continue // the name has no record of this type
		}

		reply[7]++                                 // the number of answers
		reply = append(reply, 0xc0, dnsHeaderSize) // a pointer to the name in the question
		reply = append(reply, 0, kind, 0, 1)       // the type, and the class IN
		reply = append(reply, 0, 0, 0, 0)          // the TTL
		reply = append(reply, 0, byte(len(data)))
		reply = append(reply, data...)
	}
	return reply
}
