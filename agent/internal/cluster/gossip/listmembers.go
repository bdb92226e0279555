package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/system/errno"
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
	Site    string                    // "" from Serf, and from versions before 0.5.0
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

	// memberlist takes no context, so the end of ctx closes the connection.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &stateReader{dial: func(to string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", to)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		filter := ciphertextFilter{
			keyring: keyring,
			label:   cluster,
			dropped: func(net.Addr) {},
		}
		return filter.guard(newDialedConn(conn)), nil
	}}

	list, err := memberlist.Create(&memberlist.Config{
		Name:                 "reader",
		Transport:            r,
		Delegate:             r,
		Merge:                r,
		Alive:                r,
		Label:                cluster,
		Keyring:              keyring.ring,
		GossipVerifyIncoming: true,
		GossipVerifyOutgoing: true,
		ProtocolVersion:      memberlistProtocol,
		TCPTimeout:           timeout,
		QueueCheckInterval:   time.Hour,
		Logger:               log.New(io.Discard, "", 0),
	})
	if err != nil {
		return Listing{}, err
	}
	defer func() { _ = list.Shutdown() }()
	if _, err := list.Join([]string{addr.String()}); err != nil {
		return Listing{}, listError(err)
	}

	listing := Listing{Members: map[string]netip.AddrPort{}}
	for _, n := range r.nodes {
		listing.Members[n.Name] = netip.AddrPortFrom(n.Addr.Unmap(), n.Port)
	}
	if pp, err := wire.DecodePushPull(r.state); err == nil {
		listing.Site = pp.Site
	}
	return listing, nil
}

// listError returns the cause of an error of memberlist, which keeps only its text.
func listError(err error) error {
	text := strings.TrimSpace(err.Error())
	_, names, otherName := strings.Cut(text, mismatch)
	switch {
	case otherName:
		return fmt.Errorf("%w: %s", ErrOtherName, names)
	case strings.Contains(text, "o installed keys could decrypt"),
		strings.Contains(text, "remote state is not encrypted"):
		return ErrOtherKey
	case strings.Contains(text, errno.ConnRefused.Error()):
		return errors.New("the connection is refused, so no agent listens there")
	case strings.Contains(text, "i/o timeout"), strings.Contains(text, net.ErrClosed.Error()):
		return errors.New("no answer; check the address and the firewall")
	case strings.HasSuffix(text, "EOF"), strings.Contains(text, errno.ConnReset.Error()):
		return errors.New("it closed the connection without an answer, so it may not be an agent")
	}

	innermost := text[strings.LastIndex(text, ": ")+1:]
	return errors.New(strings.TrimSpace(innermost))
}
