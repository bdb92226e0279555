package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/suggest"
)

// sharedAddress returns a finding if another agent has the member's address.
func (m *Member) sharedAddress() (api.Finding, bool) {
	f := api.Finding{Check: "address", Level: api.LevelFault, Code: codes.AddressShared}
	switch {
	case m.Answered != "":
		f.Text = fmt.Sprintf("%s answers at %s, not %s", m.Answered, m.Addr, m.Name)
	case len(m.Shared) > 0:
		f.Text = fmt.Sprintf("%s announces the same address, %s", strings.Join(m.Shared, ", "), m.Addr)
	default:
		return f, false
	}

	f.Remedy = "set -advertise of each agent to an address or port of its own; " +
		"behind NAT, forward a port of its own to each host"
	if !m.Alive {
		f.Remedy = fmt.Sprintf("if %s is gone, run `%s`; "+
			"if it runs, set its -bind or -advertise to an address of its own",
			m.Name, suggest.Command("gossip force-leave", m.Name))
	}
	return f, true
}

// LostDirection names the direction in which packets are lost, if it is only one: "to" or "from" the member.
func (m *Member) LostDirection() string {
	switch {
	case m.UDPOut == No && m.UDPIn == Yes:
		return "to"
	case m.UDPOut == Yes && m.UDPIn == No:
		return "from"
	}
	return ""
}

// udp reports whether UDP passes between this agent and the member. If it passes both ways, the
// share of lost packets decides the level. Everything else is a fault.
func (m *Member) udp(self Local) api.Finding {
	f := api.Finding{Check: "udp", Level: api.LevelFault, Code: codes.UDPBlocked}
	port := fmt.Sprintf("UDP port %d", m.Addr.Port())
	switch {
	case m.UDPOut == Yes && m.UDPIn == Yes:
		share := 0.0
		if m.Sent > 0 {
			share = float64(m.Lost) / float64(m.Sent)
		}
		f.Level = api.LevelOK
		f.Code = ""
		f.Text = fmt.Sprintf("passes both ways in %v", m.RTT.Round(10*time.Microsecond))
		if m.Lost > 0 {
			f.Text += fmt.Sprintf(", %d of %d packets lost", m.Lost, m.Sent)
		}
		if share > lossWarn {
			f.Level = api.LevelWarn
			f.Code = codes.PacketLoss
			f.Remedy = "look for overload and for faulty links between the hosts"
		}
		if share >= lossFault {
			f.Level = api.LevelFault
		}

	case m.LostDirection() == "to":
		f.Text = "packets to it are lost; packets from it arrive"
		f.Remedy = fmt.Sprintf("allow %s on %s: check the firewall of that host, "+
			"then those between the hosts, then the rules of this host for outgoing packets", port, m.Addr.Addr())

	case m.LostDirection() == "from":
		f.Text = "packets to it arrive; packets from it are lost"
		f.Remedy = fmt.Sprintf("allow UDP port %d on this host: check its firewall, "+
			"then those between the hosts, then the rules of %s for outgoing packets",
			self.Addr.Port(), m.Addr.Addr())

	case m.UDPOut == No && m.UDPIn == No:
		f.Text = "packets are lost in both directions"
		f.Remedy = fmt.Sprintf("allow %s between both hosts, in both directions", port)

	case m.Serf && m.TCPOut == Yes:
		// The host is up, but a Serf agent cannot be asked which direction fails.
		f.Text = "no answer to a ping: packets are lost in one direction or both"
		f.Remedy = fmt.Sprintf("allow %s between both hosts, in both directions", port)

	default:
		// The direction is unknown. The finding about TCP shows whether the host answers at all.
		f.Text = "no answer"
		f.Remedy = "see tcp"
	}
	return f
}

// tcp reports whether TCP works in both directions between this agent and the member. For a Serf
// agent, only the outward direction counts. The first matching case is the most specific diagnosis.
func (m *Member) tcp(self Local) api.Finding {
	f := api.Finding{Check: "tcp", Level: api.LevelFault, Code: codes.TCPFailing}
	port := fmt.Sprintf("TCP port %d", m.Addr.Port())
	switch {
	case m.TCPOut == Yes && (m.TCPIn == Yes || m.Serf):
		f.Level = api.LevelOK
		f.Code = ""
		f.Text = "connects both ways"
		if m.Serf {
			f.Text = "connects from here; a Serf agent cannot be asked to connect back"
		}

	case m.TCPOut == No && m.TCPRefused:
		f.Text = "the host answers, but no program listens on " + m.Addr.String()
		f.Remedy = "start the agent there; if it runs, set its -advertise to the address that it listens on"

	case m.TCPOut == No && m.TCPIn == Yes:
		f.Text = "this agent cannot connect to it (" + m.TCPError + "); it can connect to this agent"
		f.Remedy = fmt.Sprintf("allow %s on %s", port, m.Addr.Addr())

	case m.TCPOut == No && m.TCPError == "":
		// Connecting gave no error, but the trials show that the request was lost.
		f.Text = "the connection is accepted, but data does not arrive"
		f.Remedy = "check whether the agent there hangs, and read its log"

	case m.TCPOut == No:
		f.Text, f.Remedy = m.noConnection(self)

	case m.TCPOut == Yes && m.TCPIn == No:
		f.Text = "this agent can connect to it; it cannot connect to this agent"
		f.Remedy = fmt.Sprintf("allow TCP port %d on this host: check its firewall first", self.Addr.Port())

	case m.TCPOut == Yes:
		f.Text = "the connection is accepted, but no answer arrives"
		f.Remedy = "check whether the agent there hangs, and read its log; it may use another gossip key"

	default:
		f.Level = api.LevelUnknown
		f.Code = ""
		f.Text = "could not be tried"
	}
	return f
}

// noConnection explains a connection that got no answer. A connection needs both directions.
func (m *Member) noConnection(self Local) (text, remedy string) {
	text = "this agent cannot connect to it: " + m.TCPError
	if m.Via != "" {
		text += "; the agent runs, it answers through " + m.Via
	}

	way := m.LostDirection()
	switch {
	case way != "":
		return text, fmt.Sprintf("packets %s %s are lost: see udp, and allow TCP too", way, m.Addr.Addr())
	case m.Via != "":
		return text, fmt.Sprintf("allow UDP and TCP port %d between both hosts, in both directions", m.Addr.Port())
	case m.Alive:
		text += "; the cluster has not declared it failed"
		return text, fmt.Sprintf("packets between both hosts are lost; "+
			"to find the direction, run `%s` on %s", suggest.Command("gossip doctor", self.Name), m.Name)
	}
	return text, fmt.Sprintf("check whether the host is up; if it is, allow UDP and TCP port %d on %s",
		m.Addr.Port(), m.Addr.Addr())
}
