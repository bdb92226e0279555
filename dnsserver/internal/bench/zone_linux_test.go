package bench

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/dnsserver/zone"
)

// The zone has nodes with an address each, and services of several nodes.
const (
	nodes      = 1000
	services   = 50
	perService = 20
	ttl        = 30
)

func nodeName(i int) string    { return fmt.Sprintf("node-%04d", i) }
func serviceName(i int) string { return fmt.Sprintf("svc-%02d", i) }

// downService has perService instances, which are all critical. In the other servers, its name has no
// address.
const downService = "down"

func nodeAddr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 20, byte(i / 250), byte(i%250 + 1)})
}

// instances yields the members of each service with their ports.
func instances(yield func(service, node, port int)) {
	for s := range services {
		for k := range perService {
			yield(s+1, (s*perService+k)%nodes+1, 8000+k)
		}
	}
}

// writeZone writes the zone file for the other servers.
func writeZone(dir string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "$ORIGIN gossip.\n$TTL %d\n@ IN SOA ns1.gossip. hostmaster.gossip. 1 3600 600 86400 %d\n@ IN NS ns1.gossip.\nns1 IN A 127.0.0.1\n", ttl, ttl)
	for i := 1; i <= nodes; i++ {
		fmt.Fprintf(&b, "%s.node IN A %s\n", nodeName(i), nodeAddr(i))
	}
	instances(func(service, node, port int) {
		fmt.Fprintf(&b, "%s.service IN A %s\n", serviceName(service), nodeAddr(node))
		fmt.Fprintf(&b, "_%s._tcp.service IN SRV 1 1 %d %s.node.gossip.\n", serviceName(service), port, nodeName(node))
	})
	fmt.Fprintf(&b, "%s.service IN TXT down\n", downService)
	return os.WriteFile(filepath.Join(dir, zoneFile), []byte(b.String()), 0o644)
}

const zoneFile = "gossip.zone"

// ownZoneMix has the questions and answers of the mix "service". But in this server, each service has
// two further availability zones, which the answers leave out.
const ownZoneMix = "zone"

// inThreeZones makes the members near, and adds two members that are not for each of them.
func inThreeZones(members []zone.Change) (all []zone.Change) {
	for i, c := range members {
		for k := range c.Member.Services {
			c.Member.Services[k].NearMinimum = 2
		}
		for n := 1; n <= 2; n++ {
			far := *c.Member
			far.Addrs = []netip.Addr{nodeAddr(n*nodes + i + 1)}
			all = append(all, zone.Change{Name: nodeName(n*nodes + i + 1), Member: &far})
		}
		c.Member.Near = true
		all = append(all, c)
	}
	return all
}

// members returns the same zone for this server.
func members() []zone.Change {
	all := make([]zone.Member, nodes+1)
	for i := 1; i <= nodes; i++ {
		all[i] = zone.Member{Name: nodeName(i), Addrs: []netip.Addr{nodeAddr(i)}, Live: true}
	}
	instances(func(service, node, port int) {
		all[node].Services = append(all[node].Services, zone.Service{Name: serviceName(service), Port: uint16(port), Weight: 1, Priority: 1})
	})
	for i := 1; i <= perService; i++ {
		all[i].Services = append(all[i].Services, zone.Service{Name: downService, Port: 80, Critical: true})
	}
	var changes []zone.Change
	for i := 1; i <= nodes; i++ {
		changes = append(changes, zone.Change{Name: all[i].Name, Member: &all[i]})
	}
	return changes
}

// mix is a list of questions of one kind and length.
type mix struct {
	name    string
	count   int
	size    int    // size of each packet
	packets []byte // all packets; the ID of each is its index
	end     int    // end of the question in each; an OPT record follows
	rcode   byte
}

func (m *mix) question(i int) []byte { return m.packets[i*m.size : (i+1)*m.size] }

const (
	typeA   = 1
	typeSRV = 33
	typeOPT = 41
)

// ednsSize is the UDP payload size of the mix with EDNS: common today, and enough for the answers.
const ednsSize = 1400

func mixNamed(name string) (*mix, error) {
	random := rand.New(rand.NewPCG(42, 0))
	m := &mix{name: name, count: 20000}
	var ask func() []byte
	switch name {
	case "A":
		ask = func() []byte { return question(nodeName(random.IntN(nodes)+1)+".node.gossip", typeA, false) }
	case "service", ownZoneMix:
		ask = func() []byte { return question(serviceName(random.IntN(services)+1)+".service.gossip", typeA, false) }
	case "SRV":
		ask = func() []byte {
			return question("_"+serviceName(random.IntN(services)+1)+"._tcp.service.gossip", typeSRV, true)
		}
	case "NXDOMAIN":
		m.rcode = 3
		ask = func() []byte { return question(fmt.Sprintf("nx-%05d.node.gossip", random.IntN(100000)), typeA, false) }
	case "down":
		ask = func() []byte { return question(downService+".service.gossip", typeA, false) }
	default:
		return nil, fmt.Errorf("no questions %q; there are A, service, zone, SRV, NXDOMAIN and down", name)
	}
	for i := range m.count {
		q := ask()
		q[0], q[1] = byte(i>>8), byte(i)
		m.packets = append(m.packets, q...)
		m.size = len(q)
	}
	m.end = m.size
	if name == "SRV" {
		m.end -= 11
	}
	return m, nil
}

func question(name string, qtype byte, edns bool) []byte {
	b := []byte{0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0}
	for label := range strings.SplitSeq(name, ".") {
		b = append(append(b, byte(len(label))), label...)
	}
	b = append(b, 0, 0, qtype, 0, 1)
	if edns {
		b[11] = 1
		b = append(b, 0, 0, typeOPT, ednsSize>>8, ednsSize&0xff, 0, 0, 0, 0, 0, 0)
	}
	return b
}
