// Package doctor tests the network between agents. measure*.go measure it. The other files are
// pure: they turn the measurements into findings in words, with the severity and a remedy.
package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Answer tells whether packets arrive in one direction.
type Answer int8

// The answers.
const (
	Unknown Answer = iota // not tested, or the test had no clear result
	Yes
	No
)

// PacketNeeded is the longest UDP packet that gossip sends, in bytes without the headers of
// IP and UDP: memberlist's default.
const PacketNeeded = 1400

// PacketSizes are the sizes to try, the longest first: 1472 is what an Ethernet of 1500 bytes holds.
var PacketSizes = []int{1472, PacketNeeded, 1372, 1200, 1024, 512}

// Thresholds for warnings and faults.
const (
	// The difference between the clocks of two hosts.
	skewWarn  = 500 * time.Millisecond
	skewFault = 5 * time.Second

	// The length of a queue.
	queueWarn  = 256
	queueFault = 2048

	// lossWarn is the share of packets that may get lost without a warning.
	lossWarn = 0.05
	// lossFault is the share of lost packets from which gossip suffers.
	lossFault = 0.3

	// maxPacketAge is the maximum age of the last packet from an address that counts as in use.
	maxPacketAge = 5 * time.Second
)

// Health is how a gossip agent describes itself to another one. It travels as JSON.
type Health struct {
	Now        int64    `json:"t"`           // its clock, in Unix nanoseconds
	Addr       string   `json:"a"`           // the asker's address as it knows it
	Heard      *int64   `json:"u,omitempty"` // milliseconds since a UDP packet came from there; -1: never
	Strangers  []string `json:"s,omitempty"` // addresses that UDP packets came from lately and that belong to no member
	Queues     [3]int   `json:"q"`           // intents, queries and events that wait to be gossiped
	Score      int      `json:"h,omitempty"` // memberlist's health score, 0 is healthy
	Alive      int      `json:"n"`           // live members in its view
	Distrust   string   `json:"d,omitempty"` // why its view should not be believed
	Waiting    int      `json:"w,omitempty"` // events that wait for handlers
	Datacenter string   `json:"c,omitempty"`
}

// Member is what was measured of one member. Out is the direction from this agent to the member,
// and In is the reverse.
type Member struct {
	Name string
	Addr netip.AddrPort
	Serf bool // a stock Serf agent, which can only be tested from outside

	UDPOut, UDPIn, TCPOut, TCPIn Answer
	TCPError                     string // why TCPOut is No
	TCPRefused                   bool   // no program listens

	Sent, Lost int           // small packets
	RTT        time.Duration // the shortest of their round trips

	SizeOut, SizeIn int  // the longest packets that passed; 0: none, or not tried
	SizeTried       bool // whether packet sizes were tested
	SizeError       string

	// Skew is how far its clock is ahead of the clock of this host, and Blur is the uncertainty of
	// that. Both are only set together with Health.
	Skew, Blur time.Duration
	Health     *Health
	// Heard is how long ago a UDP packet came from the address that it announces;
	// below zero: never. Nil: not known.
	Heard *time.Duration

	Query Answer // of a stock Serf agent: whether a query was answered

	Alive    bool     // this agent marks it as alive
	Via      string   // the member that passed on its answer, if no direct one came
	Answered string   // the agent that answers at the address instead of the member
	Shared   []string // other live members that announce the same address
}

// Trials records which test requests were answered. A request travels by one protocol, and its
// answer by the same or the other.
type Trials struct {
	UDPUDP, TCPTCP, UDPTCP, TCPUDP bool // the request's protocol first
	// ConnectError is why a request by TCP could not be sent; "" if it was.
	ConnectError string
}

// Deduce works out which of the four paths to and from the member work: UDPOut, UDPIn, TCPOut and
// TCPIn. Each trial is a request on an outward path with its answer on an inward path. For example,
// UDPTCP asks by UDP for an answer by TCP. A path about which the trials prove nothing stays Unknown,
// except for TCPOut.
func (m *Member) Deduce(t Trials) {
	// If each protocol works alone, the mixed trials are not run, and count as answered.
	bothWork := t.UDPUDP && t.TCPTCP
	trials := []struct {
		answered bool
		out, in  *Answer
	}{
		{t.UDPUDP, &m.UDPOut, &m.UDPIn},
		{t.TCPTCP, &m.TCPOut, &m.TCPIn},
		{t.UDPTCP || bothWork, &m.UDPOut, &m.TCPIn},
		{t.TCPUDP || bothWork, &m.TCPOut, &m.UDPIn},
	}

	// An answer proves both paths of its trial.
	for _, trial := range trials {
		if trial.answered {
			*trial.out = Yes
			*trial.in = Yes
		}
	}

	// If a trial has no answer although one of its paths works, the other path is broken.
	for _, trial := range trials {
		switch {
		case trial.answered:
			// Both paths were set above.
		case *trial.out == Yes && *trial.in == Unknown:
			*trial.in = No
		case *trial.in == Yes && *trial.out == Unknown:
			*trial.out = No
		}
	}

	// For TCP, the attempt to connect is further evidence.
	switch {
	case m.TCPOut == Yes:
		// An answer has proven the path, which outweighs a failed attempt.
	case t.ConnectError != "":
		m.TCPOut = No
		m.TCPError = t.ConnectError
	case m.TCPOut == Unknown:
		m.TCPOut = Yes // connecting gave no error, so the request was at least sent
	}
}

const (
	checkSeeds    = "seeds"
	checkFamilies = "families"
)

// Local is the state of this agent.
type Local struct {
	Name      string
	Addr      netip.AddrPort // that other members use
	RPCAddr   string
	RPCAuth   bool
	Queues    [3]int
	Score     int
	Alive     int
	Failed    int
	Isolated  bool
	Distrust  string // why the member list may be wrong
	Unready   string // what the agent waits for
	SeedsGone bool   // no seed is a live member, or answers
	Invited   bool   // this agent has an invitation
	// Unfounded is the reason of view.WaitFounding.
	Unfounded string
	Dropped   uint64 // events that were dropped since the start
	Waiting   int    // events that wait for handlers
	DNSAddr   string // "" if it is off
	DNSError  string
	Shared    []string // other live members that announce the same address

	// DNSTaken and HTTPTaken are the default addresses, while other programs have them.
	DNSTaken, HTTPTaken string

	DNSWaiting []string      // addresses that the DNS server does not listen on yet
	Recursors  []string      // problems of the recursors
	DNSRefused []string      // networks of local clients that were refused the recursors
	DNSNames   []api.Finding // about names that are not published unchanged

	Host   Host
	Closed ClosedPorts // only if no member is tested

	OpenToUsers bool // every user of this host can send events or change entries
	// UsersPublish means that users outside admin_group can change the services of this agent.
	UsersPublish bool
	Pending      []string // changed settings that wait for a restart

	OtherFamily []string // alive or failed members that announce IPv6 if this agent announces IPv4, or the reverse
	FailedNames []string // of the failed members, if all members are tested
	HeldNames   []string // those of them that are held
	SilentSeeds []string // configured seeds that never answered, and are not members
	Seeds       []Seed   // that answer, but are no members
	RefusedPeer string   // a host that this agent has recently refused for its name or key
	Stores      Stores
	Addresses   Addresses
	Datacenter  string
	Sites       []api.Site
	Failover    []api.FailoverCheck
	Credentials []api.Finding // about the tokens and certificates of this agent
	KeyringFile error         // why a restart would change or lose the gossip key

	Redirects []api.Finding // about checks in the cluster
	Watchers  []api.Finding // about the watchers of containers in the cluster
	Balancers []api.Finding // about the load balancers of the cluster
	Undos     []api.Finding // about their space in the store
}

// Examine returns the findings about one member. self is the state of this agent.
func (m *Member) Examine(self Local) []api.Finding {
	conflict, shared := m.sharedAddress()
	noAnswer := m.Health == nil && m.UDPOut != Yes
	if shared && noAnswer {
		// Another agent has the member's address, so the measurements describe that agent.
		return []api.Finding{conflict}
	}

	found := []api.Finding{m.udp(self), m.tcp(self)}
	if m.Serf {
		found = append(found, m.query())
	} else if m.SizeTried {
		found = append(found, m.size())
	}

	switch {
	case m.Health != nil && !m.Serf:
		found = append(found, m.examineHealth(self)...)
	case shared:
		found = append(found, conflict)
	}

	stores := self.Stores
	stores.TCPFails = m.TCPOut == No || m.TCPIn == No
	return append(found, stores.Examine(m.Name)...)
}

// examineHealth returns the findings that need the member's description of itself, m.Health.
func (m *Member) examineHealth(self Local) []api.Finding {
	address := m.address(self)
	if conflict, shared := m.sharedAddress(); shared {
		address = conflict
	}

	found := []api.Finding{
		m.clock(),
		address,
		load("load", m.Health.Queues, m.Health.Score, m.Health.Waiting),
		m.view(self),
	}
	return append(found, m.datacenter(self)...)
}

// query reports whether a Serf agent answers a query by gossip.
func (m *Member) query() api.Finding {
	switch m.Query {
	case Yes:
		return api.Finding{Check: "query", Level: api.LevelOK, Text: "answers a query by gossip"}
	case No:
		return api.Finding{
			Check:  "query",
			Level:  api.LevelFault,
			Code:   codes.QueryUnanswered,
			Text:   "does not answer a query by gossip",
			Remedy: "look into its log, and whether UDP passes both ways",
		}
	default:
		return api.Finding{Check: "query", Level: api.LevelUnknown, Text: "was not tried"}
	}
}

// size reports the longest UDP packets that pass, for each direction in which UDP works at all. It
// is a fault if gossip needs longer ones.
func (m *Member) size() api.Finding {
	f := api.Finding{Check: "size", Level: api.LevelOK}
	describe := func(size int, what string) string {
		if size == 0 {
			return fmt.Sprintf("of %d bytes or more do not %s", PacketSizes[len(PacketSizes)-1], what)
		}
		return fmt.Sprintf("up to %d bytes %s", size, what)
	}

	switch {
	case m.UDPOut != Yes:
		f.Text = fmt.Sprintf("packets %s; gossip needs %d", describe(m.SizeIn, "arrive here"), PacketNeeded)
	case m.UDPIn != Yes:
		f.Text = fmt.Sprintf("packets %s; gossip needs %d", describe(m.SizeOut, "arrive there"), PacketNeeded)
	case m.SizeOut == m.SizeIn && m.SizeOut > 0:
		f.Text = fmt.Sprintf("packets of %d bytes pass both ways; gossip needs %d", m.SizeOut, PacketNeeded)
	default:
		f.Text = fmt.Sprintf("packets %s and %s; gossip needs %d",
			describe(m.SizeOut, "arrive there"), describe(m.SizeIn, "arrive here"), PacketNeeded)
	}
	if m.SizeError != "" {
		f.Text += " (" + m.SizeError + ")"
	}

	worst := PacketSizes[0] // the longest size that was tried
	if m.UDPOut == Yes {
		worst = min(worst, m.SizeOut)
	}
	if m.UDPIn == Yes {
		worst = min(worst, m.SizeIn)
	}
	if worst < PacketNeeded {
		f.Level = api.LevelFault
		f.Code = codes.PathMTU
		f.Remedy = "the path MTU is smaller than the MTU of the interfaces, as with tunnels and VPNs: " +
			"allow ICMP \"fragmentation needed\" and fragments, or lower the MTU of the interfaces"
	}
	return f
}

// clock reports how much the member's clock differs from that of this host. Only the part that
// exceeds the uncertainty of the measurement can cause a warning or a fault.
func (m *Member) clock() api.Finding {
	f := api.Finding{
		Check: "clock",
		Level: api.LevelOK,
		Text:  fmt.Sprintf("differs by less than %v", (m.Skew.Abs() + m.Blur).Round(100*time.Microsecond)),
	}

	if minSkew := m.Skew.Abs() - m.Blur; minSkew > skewWarn {
		direction := "ahead of"
		if m.Skew < 0 {
			direction = "behind"
		}
		f.Level = api.LevelWarn
		f.Code = codes.ClockSkew
		f.Text = fmt.Sprintf("is %v %s the clock of this host", m.Skew.Abs().Round(time.Millisecond), direction)
		f.Remedy = "synchronize the clocks of all hosts with NTP or chrony"
		if minSkew > skewFault {
			f.Level = api.LevelFault
		}
	}
	return f
}

// address compares the address that each side announces with the address that the other side sees.
// They differ behind NAT, or on a host with several addresses. m.Health must be set.
func (m *Member) address(self Local) api.Finding {
	f := api.Finding{Check: "address", Level: api.LevelOK}
	h := m.Health

	// An address is translated if test packets arrive, but none came from the announced address
	// recently. Heard is the age of the last packet from that address: h.Heard as the member reports
	// it about this agent, and m.Heard as this agent has measured it for the member.
	translatedOut := m.UDPOut == Yes && h.Heard != nil && stale(time.Duration(*h.Heard)*time.Millisecond)
	translatedIn := m.UDPIn == Yes && m.Heard != nil && stale(*m.Heard)

	switch {
	case h.Addr != self.Addr.String():
		f.Level = api.LevelFault
		f.Code = codes.AddressMismatch
		f.Text = fmt.Sprintf("it knows this agent as %s, but this agent announces %s", h.Addr, self.Addr)
		f.Remedy = "if the address has just changed, wait a moment; " +
			"if not, look for another agent with the name " + self.Name
	case translatedOut:
		f.Level = api.LevelWarn
		f.Code = codes.AddressTranslated
		f.Text = fmt.Sprintf("packets from this agent arrive, but not from %s, which it announces", self.Addr)
		if len(h.Strangers) > 0 {
			f.Text += "; perhaps from " + strings.Join(h.Strangers, " or ")
		}
		f.Remedy = "addresses are translated on the way, or this host has several: " +
			"bind to one address, or announce with -advertise what others see"
	case translatedIn:
		f.Level = api.LevelWarn
		f.Code = codes.AddressTranslated
		f.Text = fmt.Sprintf("packets from it arrive, but not from %s, which it announces", m.Addr)
		f.Remedy = "addresses are translated on the way, or its host has several: " +
			"bind to one address there, or announce with -advertise what others see"
	default:
		sourcesChecked := m.Heard != nil && h.Heard != nil && m.UDPIn == Yes && m.UDPOut == Yes
		if sourcesChecked {
			f.Text = fmt.Sprintf("each sees the other at the announced address; this agent is %s", self.Addr)
		} else {
			f.Text = fmt.Sprintf("it knows this agent as %s, as announced", self.Addr)
		}
	}
	return f
}

// stale reports whether the last packet from an address is too old. A negative age means never.
func stale(age time.Duration) bool { return age < 0 || age > maxPacketAge }

// load returns one finding with all signs that an agent is overloaded. queues has the numbers of
// intents, queries and events that wait to be gossiped, score is memberlist's health score, and
// waiting is the number of events that wait for handlers.
func load(check string, queues [3]int, score, waiting int) api.Finding {
	f := api.Finding{Check: check, Level: api.LevelOK}
	var signs, remedies []string

	if longest := slices.Max(queues[:]); longest > queueWarn {
		f.Level = api.LevelWarn
		if longest > queueFault {
			f.Level = api.LevelFault
		}
		signs = append(signs, fmt.Sprintf("%d intents, %d queries and %d events wait to be gossiped",
			queues[0], queues[1], queues[2]))
		remedies = append(remedies, "send fewer events and queries, or wait; many at once spread slowly")
	}
	if waiting > queueWarn {
		f.Level = worseLevel(f.Level, api.LevelWarn)
		signs = append(signs, fmt.Sprintf("%d events wait for event handlers", waiting))
		remedies = append(remedies, "make the scripts faster, or let them select fewer events")
	}
	if score > 0 {
		f.Level = worseLevel(f.Level, api.LevelWarn)
		signs = append(signs, fmt.Sprintf("probes fail or are late (health score %d)", score))
		remedies = append(remedies, "check that host for high CPU load and packet loss")
	}

	if len(signs) == 0 {
		f.Text = "queues are short"
		return f
	}
	f.Code = codes.Overloaded
	f.Text = strings.Join(signs, "; ")
	f.Remedy = strings.Join(remedies, "; ")
	return f
}

// worseLevel returns the worse level.
func worseLevel(a, b api.Level) api.Level {
	order := []api.Level{api.LevelOK, api.LevelUnknown, api.LevelWarn, api.LevelFault}
	if slices.Index(order, a) >= slices.Index(order, b) {
		return a
	}
	return b
}

// view warns if the member distrusts its own member list, or counts another number of live members
// than this agent. m.Health must be set.
func (m *Member) view(self Local) api.Finding {
	h := m.Health
	switch {
	case h.Distrust != "":
		return api.Finding{
			Check:  "view",
			Level:  api.LevelWarn,
			Code:   codes.ViewUnreliable,
			Text:   "it does not trust its own view: " + h.Distrust,
			Remedy: "run `" + suggest.Command("gossip doctor") + "` there",
		}
	case h.Alive != self.Alive:
		return api.Finding{
			Check: "view",
			Level: api.LevelWarn,
			Code:  codes.ViewDiffers,
			Text:  fmt.Sprintf("it sees %d members alive, this agent sees %d", h.Alive, self.Alive),
			Remedy: "if that lasts for more than a minute, compare `" +
				suggest.Command("gossip members") + "` of both, " +
				"and run `" + suggest.Command("gossip why -all") + "` for the missing member",
		}
	default:
		return api.Finding{
			Check: "view",
			Level: api.LevelOK,
			Text:  fmt.Sprintf("it sees %d members alive, as this agent does", h.Alive),
		}
	}
}
