package doctor

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// ClosedPorts describes gossip ports that pass UDP, but no TCP. A firewall that admits only answers,
// as ufw does by default, has that effect. Its host looks healthy, but exchanges only the entries
// that fit into a packet.
type ClosedPorts struct {
	Members []string // to which this agent cannot connect
	OwnFor  []string // members that cannot connect to this agent
}

// closedPorts returns a warning for the port of this agent, and one for those of all other members.
func (l *Local) closedPorts() (found []api.Finding) {
	add := func(hosts, callers, remedy string) {
		found = append(found, api.Finding{
			Check:  "tcp",
			Level:  api.LevelWarn,
			Code:   codes.TCPFailing,
			Text:   fmt.Sprintf("the TCP port of %s is closed to %s, so large entries do not spread", hosts, callers),
			Remedy: remedy,
		})
	}

	if callers := l.Closed.OwnFor; len(callers) > 0 {
		add(l.Name, phrase.Some(callers),
			fmt.Sprintf("allow port %d, TCP and UDP, in the firewall of %s; `%s` tests it",
				l.Addr.Port(), l.Name, suggest.Command("gossip doctor")))
	}
	if members := l.Closed.Members; len(members) > 0 {
		add(phrase.Some(members), l.Name,
			"allow the gossip port, TCP and UDP, in the firewall; `"+
				suggest.Command("gossip doctor", phrase.Argument(members[0], "NAME"))+"` tests it")
	}
	return found
}
