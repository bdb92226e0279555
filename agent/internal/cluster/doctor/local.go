package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Examine returns the findings about this agent. others are the members that were tested.
func (l *Local) Examine(others []Member) []api.Finding {
	found := []api.Finding{
		l.ownAddress(others),
		load("load", l.Queues, l.Score, l.Waiting),
		l.ownView(),
		l.rpc(),
		l.dns(),
	}

	// What the agent waits for.
	if l.HTTPTaken != "" {
		found = append(found, portTaken("http", l.HTTPTaken))
	}
	if l.Unready != "" {
		found = append(found, api.Finding{
			Check:  "ready",
			Level:  api.LevelWarn,
			Code:   codes.NotReady,
			Text:   l.Unready,
			Remedy: `see "Not ready" in docs/reference/agent/troubleshooting.md`,
		})
	}
	if l.Unfounded != "" {
		// The text has the form "cause; remedy".
		cause, remedy, _ := strings.Cut(l.Unfounded, "; ")
		found = append(found, api.Finding{
			Check:  "entries",
			Level:  api.LevelFault,
			Code:   codes.Unfounded,
			Text:   cause,
			Remedy: remedy,
		})
	}

	// Its settings and access rules.
	if l.KeyringFile != nil {
		found = append(found, api.Finding{
			Check:  "keys",
			Level:  api.LevelFault,
			Code:   codes.KeyringFile,
			Text:   "a restart can lock this agent out: " + l.KeyringFile.Error(),
			Remedy: "copy the keyring file of another member; if you have changed the file to move this host, restart the agent",
		})
	}
	if len(l.Pending) > 0 {
		found = append(found, api.Finding{
			Check:  "settings",
			Level:  api.LevelWarn,
			Code:   codes.RestartNeeded,
			Text:   "these settings have changed, and are not in use yet: " + strings.Join(l.Pending, ", "),
			Remedy: "restart the agent",
		})
	}
	if l.UsersPublish {
		found = append(found, api.Finding{
			Check: "access",
			Level: api.LevelWarn,
			Code:  codes.OpenAccess,
			Text: "every user of this host can read all entries, publish any service, " +
				"and put this host into maintenance, without a token",
			Remedy: "set default_level to discover, reload the agent, and give tokens to the programs that read entries or register services",
		})
	}
	if l.OpenToUsers {
		found = append(found, api.Finding{
			Check:  "access",
			Level:  api.LevelWarn,
			Code:   codes.OpenAccess,
			Text:   "every user of this host can start handlers on all members",
			Remedy: "set default_level to discover, and use tokens or admin_group (Linux)",
		})
	}

	// Its seeds and its host, and findings that other packages have made.
	found = slices.Concat(found, l.closedPorts(), l.seeds(), l.Redirects, l.Watchers, l.Balancers, l.Undos, l.DNSNames, l.Host.examine())
	if len(l.Host.UnusedFolders) > 0 {
		found = append(found, l.Host.unusedFolders())
	}
	if len(l.OtherFamily) > 0 {
		found = append(found, l.families())
	}
	if l.Dropped > 0 {
		found = append(found, api.Finding{
			Check:  "events",
			Level:  api.LevelWarn,
			Code:   codes.EventsDropped,
			Text:   fmt.Sprintf("%d events were dropped since the start", l.Dropped),
			Remedy: "look into the log for why: too many events, or event handlers that are too slow",
		})
	}

	// The cluster and other sites.
	if len(l.FailedNames) > 0 {
		found = append(found, FailedMembers(l.FailedNames, l.HeldNames, l.Alive))
	}
	found = append(found, l.serviceAddresses()...)
	for _, site := range l.Sites {
		found = append(found, ExamineSite(site)...)
	}
	found = slices.Concat(found, ExamineRules(l.Failover), l.Credentials)
	return append(found, l.Stores.examineOwn(l.Name)...)
}

// families reports members that announce another address family than this agent. It is only a
// warning, because hosts with both families reach each other.
func (l *Local) families() api.Finding {
	own := "IPv4"
	other := "IPv6"
	if !l.Addr.Addr().Unmap().Is4() {
		own, other = other, own
	}
	verb := "announce"
	if len(l.OtherFamily) == 1 {
		verb = "announces"
	}

	return api.Finding{
		Check: checkFamilies,
		Level: api.LevelWarn,
		Code:  codes.AddressFamilies,
		Text:  fmt.Sprintf("announces an %s address, but %s %s %s", own, phrase.Some(l.OtherFamily), verb, other),
		Remedy: "a host with one family cannot reach members of the other; " +
			"set -advertise on all agents to addresses of one family",
	}
}

const checkMembers = "members"

// FailedMembers returns the finding about the failed members in names. A large cluster always has a
// few, so it is a fault only if at least half of the members have failed. held lists the failed
// members whose instances may still get traffic. The remedy then does not suggest a removal, which
// would take these instances out of traffic.
func FailedMembers(names, held []string, alive int) api.Finding {
	f := api.Finding{
		Check:  checkMembers,
		Level:  api.LevelWarn,
		Code:   codes.MembersFailed,
		Remedy: "start them, or remove them with `" + suggest.Command("gossip force-leave NAME") + "`",
	}

	verb := "have"
	if len(names) == 1 {
		verb = "has"
		f.Remedy = "start its agent, or remove it with `" +
			suggest.Command("gossip force-leave", phrase.Argument(names[0], "NAME")) + "`"
	}
	if len(held) > 0 {
		f.Remedy = "start the agent on " + phrase.Some(held) +
			", or repair the network; services there may still get traffic"
	}

	f.Text = fmt.Sprintf("%d of %d members %s failed: %s", len(names), len(names)+alive, verb, phrase.Some(names))
	if len(names) >= alive {
		f.Level = api.LevelFault
	}
	return f
}

// ownAddress reports whether other members can use the address that this agent announces. A
// loopback address is fine as long as all tested members, which are in others, have one too.
func (l *Local) ownAddress(others []Member) api.Finding {
	f := api.Finding{Check: "address", Level: api.LevelOK, Text: "announces " + l.Addr.String()}
	hasRemoteMember := slices.ContainsFunc(others, func(m Member) bool { return !m.Addr.Addr().IsLoopback() })
	ip := l.Addr.Addr()

	switch {
	case l.Host.LostAddress.IsValid():
		return l.Host.lostAddress()
	case ip.IsUnspecified():
		f.Level = api.LevelFault
		f.Code = codes.AddressUnreachable
		f.Remedy = "name the address that others can reach with -advertise"
		f.Text += ", which is not an address of a host"
	case len(l.Shared) > 0:
		f.Level = api.LevelFault
		f.Code = codes.AddressShared
		f.Remedy = "set -advertise of each agent to an address or port of its own; " +
			"behind NAT, forward a port of its own to each host"
		f.Text += ", and so does " + strings.Join(l.Shared, ", ")
	case ip.IsLoopback() && hasRemoteMember:
		f.Level = api.LevelFault
		f.Code = codes.AddressUnreachable
		f.Remedy = "name the address that others can reach with -bind or -advertise"
		f.Text += ", which other hosts cannot reach"
	}
	return f
}

// ownView reports the numbers of live and failed members, and whether the list is reliable.
func (l *Local) ownView() api.Finding {
	f := api.Finding{Check: "view", Level: api.LevelOK, Text: fmt.Sprintf("%d alive", l.Alive)}
	if l.Failed > 0 {
		f.Level = api.LevelWarn
		f.Code = codes.MembersFailed
		f.Text += fmt.Sprintf(", %d failed", l.Failed)
		f.Remedy = "run `" + suggest.Command("gossip doctor NAME") + "` and `" +
			suggest.Command("gossip why NAME") + "` for a failed member"
	}
	if l.Distrust != "" {
		f.Level = api.LevelWarn
		f.Code = codes.ViewUnreliable
		f.Text += "; " + l.Distrust
		f.Remedy = "see the findings about the other members"
		if l.Isolated {
			f.Level = api.LevelFault
		}
	}
	return f
}

// rpc warns if other hosts can use the RPC port without authentication.
func (l *Local) rpc() api.Finding {
	f := api.Finding{Check: "rpc", Level: api.LevelOK, Text: "answers at " + l.RPCAddr}
	addr, err := netip.ParseAddrPort(l.RPCAddr)
	if err == nil && !addr.Addr().IsLoopback() && !l.RPCAuth {
		f.Level = api.LevelWarn
		f.Code = codes.OpenRPC
		f.Text += ", where any host can control the agent"
		f.Remedy = "set rpc_auth, or listen on 127.0.0.1"
	}
	return f
}

// portTaken reports that another program answers the clients of a protocol, "dns" or "http".
func portTaken(protocol, addr string) api.Finding {
	return api.Finding{
		Check: protocol,
		Level: api.LevelFault,
		Code:  codes.PortTaken,
		Text:  fmt.Sprintf("serves no %s, because another program has taken %s", strings.ToUpper(protocol), addr),
		Remedy: fmt.Sprintf(`stop that program, and the agent soon takes the port; `+
			`or set %s_addr to another address or to "", and restart the agent`, protocol),
	}
}

// dns reports the most serious problem of this agent's DNS server, or that it has none.
func (l *Local) dns() api.Finding {
	switch {
	case l.DNSTaken != "":
		return portTaken("dns", l.DNSTaken)

	case len(l.DNSWaiting) > 0:
		return api.Finding{
			Check:  "dns",
			Level:  api.LevelFault,
			Code:   codes.DNSWaiting,
			Text:   "waits for " + strings.Join(l.DNSWaiting, ", "),
			Remedy: "start the program that creates the address, such as Docker, or correct dns_addr",
		}

	case l.DNSAddr == "":
		return api.Finding{Check: "dns", Level: api.LevelOK, Text: "is off"}

	case l.DNSError != "":
		return api.Finding{
			Check:  "dns",
			Level:  api.LevelFault,
			Code:   codes.DNSDown,
			Text:   "does not answer at " + l.DNSAddr + ": " + l.DNSError,
			Remedy: "look into the agent's log for lines with \"dns:\"",
		}

	case len(l.DNSRefused) > 0:
		return api.Finding{
			Check:  "dns",
			Level:  api.LevelWarn,
			Code:   codes.DNSRefusesClients,
			Text:   "refuses outside names to local clients in " + strings.Join(l.DNSRefused, ", "),
			Remedy: "add these networks to dns_recursor_clients, and restart the agent",
		}

	case len(l.Recursors) > 0:
		return api.Finding{
			Check:  "dns",
			Level:  api.LevelWarn,
			Code:   codes.RecursorsFailing,
			Text:   "answers at " + l.DNSAddr + ", but recursors fail: " + strings.Join(l.Recursors, "; "),
			Remedy: "list only resolvers in recursors that answer this host, and that do not forward all names to an agent",
		}

	default:
		return api.Finding{Check: "dns", Level: api.LevelOK, Text: "answers at " + l.DNSAddr}
	}
}
