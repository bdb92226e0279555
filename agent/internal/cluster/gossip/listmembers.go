package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/gossip/transport"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Errors of ListMembers that prove that another cluster, or one with other keys, runs at the address.
var (
	ErrOtherName error = refused{errors.New("it has another cluster name")}
	ErrOtherKey  error = refused{errors.New("it does not have the key")}
)

// Listing is what an agent reports about its cluster.
type Listing struct {
	Members map[string]netip.AddrPort // those that are alive, by name
	Site    string                    // "" from Serf
}

// ListMembers reads the live members of the agent at an address, for a program that is not an
// agent. It joins with a temporary memberlist that lists no node, so the agent learns of no new
// member.
func ListMembers(
	ctx context.Context, addr netip.AddrPort, cluster string, key []byte, timeout time.Duration,
) (Listing, error) {
	keyring, err := NewKeyring(key)
	if err != nil {
		return Listing{}, err
	}
	framing, err := mlprivate.NewFraming(cluster, mlprivate.Encryption{Cipher: &keyring.cipher})
	if err != nil {
		return Listing{}, err
	}

	// memberlist takes no context, so the end of ctx closes the connection.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dial := func(to string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", to)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		return framing.Guard(transport.WithRejection(conn), func(net.Addr) {}), nil
	}

	settings := &memberlist.Config{
		Label:                cluster,
		Keyring:              keyring.ring,
		GossipVerifyIncoming: true,
		GossipVerifyOutgoing: true,
		ProtocolVersion:      memberlistProtocol,
		TCPTimeout:           timeout,
	}
	r, err := mlprivate.NewStateReader(mlprivate.ReaderConfig{Name: "reader", Cluster: settings, Dial: dial})
	if err != nil {
		return Listing{}, err
	}
	defer r.Close()
	live, serfState, err := r.Read(addr.String())
	if err != nil {
		return Listing{}, listError(err)
	}

	listing := Listing{Members: map[string]netip.AddrPort{}}
	for _, member := range live {
		n := node(member)
		listing.Members[n.Name] = netip.AddrPortFrom(n.Addr.Unmap(), n.Port)
	}
	if pp, err := wire.DecodePushPull(serfState); err == nil {
		listing.Site = pp.Site
	}
	return listing, nil
}

// listError returns the cause of a failed join.
func listError(err error) error {
	if names, ok := transport.Mismatch(err); ok {
		return fmt.Errorf("%w: %s", ErrOtherName, names)
	}

	switch mlprivate.CauseOf(err) {
	case mlprivate.CauseOtherKey, mlprivate.CausePeerHasNoKey:
		return ErrOtherKey
	case mlprivate.CauseConnRefused:
		return errors.New("the connection is refused, so no agent listens there")
	case mlprivate.CauseTimeout, mlprivate.CauseClosedHere:
		return errors.New("no answer; check the address and the firewall")
	case mlprivate.CauseHungUp:
		return errors.New("it closed the connection without an answer, so it may not be an agent")
	default:
		return errors.New(mlprivate.InnermostText(err))
	}
}
