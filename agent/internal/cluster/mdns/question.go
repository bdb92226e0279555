package mdns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/net/ipv4"
)

// Multicast groups for questions (RFC 6762 section 3).
var (
	groupIPv4 = net.UDPAddr{IP: net.IPv4(224, 0, 0, 251), Port: 5353}
	groupIPv6 = net.UDPAddr{IP: net.ParseIP("ff02::fb"), Port: 5353}
)

// question is a one-shot question (RFC 6762 section 5.1). It is sent from a separate port, so that
// answers come by unicast.
type question struct {
	service    string // name to ask for, with a dot at the end
	packet     []byte
	ifi        *net.Interface // nil leaves the choice to the system
	ipv4, ipv6 bool
	log        hclog.Logger
}

// newQuestion prepares the question for the instances of the cluster's service.
func newQuestion(cfg Config) (*question, error) {
	service := serviceType(cfg.Cluster) + "." + domain
	packet, err := packPTRQuestion(service)
	if err != nil {
		return nil, fmt.Errorf("mDNS cluster name %q cannot be part of a DNS name: %w (choose another with -discover)",
			cfg.Cluster, err)
	}
	return &question{
		service: service,
		packet:  packet,
		ifi:     cfg.Interface,
		ipv4:    !cfg.DisableIPv4,
		ipv6:    !cfg.DisableIPv6,
		log:     cfg.Log,
	}, nil
}

// packPTRQuestion encodes a DNS message that asks for the PTR records of a service.
func packPTRQuestion(service string) ([]byte, error) {
	name, err := dnsmessage.NewName(service)
	if err != nil {
		return nil, err
	}
	msg := dnsmessage.Message{Questions: []dnsmessage.Question{
		{Name: name, Type: dnsmessage.TypePTR, Class: dnsmessage.ClassINET},
	}}
	return msg.Pack()
}

// ask asks over IPv4 and IPv6 at the same time and passes on the addresses that arrive within
// queryWindow. It returns an error only if both fail.
func (q *question) ask(ctx context.Context, found chan<- netip.AddrPort) error {
	var wg sync.WaitGroup
	var err4, err6 error
	if q.ipv4 {
		wg.Go(func() { err4 = q.askOver(ctx, "udp4", groupIPv4, found) })
	}
	if q.ipv6 {
		wg.Go(func() { err6 = q.askOver(ctx, "udp6", groupIPv6, found) })
	}
	wg.Wait()

	sent4 := q.ipv4 && err4 == nil
	sent6 := q.ipv6 && err6 == nil
	if sent4 || sent6 {
		return nil
	}
	return errors.Join(err4, err6)
}

// askOver sends the question to the multicast group over "udp4" or "udp6", and passes the addresses
// in the answers to found until queryWindow or ctx ends. It returns an error only if the question
// could not be sent.
func (q *question) askOver(ctx context.Context, network string, group net.UDPAddr, found chan<- netip.AddrPort) error {
	var local net.ListenConfig
	pc, err := local.ListenPacket(ctx, network, ":0")
	if err != nil {
		return err
	}
	defer pc.Close()
	// Closing the connection ends the read loop below.
	stopWatching := context.AfterFunc(ctx, func() { _ = pc.Close() })
	defer stopWatching()

	// IPv4 selects the interface by a socket option, and IPv6 by the zone of the address.
	if q.ifi != nil {
		if network == "udp4" {
			if err := ipv4.NewPacketConn(pc).SetMulticastInterface(q.ifi); err != nil {
				return fmt.Errorf("multicast on %s: %w", q.ifi.Name, err)
			}
		} else {
			group.Zone = q.ifi.Name
		}
	}

	if err := pc.SetReadDeadline(time.Now().Add(queryWindow)); err != nil {
		return err
	}
	if _, err := pc.WriteTo(q.packet, &group); err != nil {
		return err
	}

	buf := make([]byte, 9000) // maximum size of an answer (RFC 6762 section 17)
	for {
		n, from, err := pc.ReadFrom(buf)
		if err != nil {
			return nil // the time is over, or the agent stops
		}
		addrs, err := answers(buf[:n], q.service)
		if err != nil {
			q.log.Debug("no answer that can be read", "from", from, "err", err)
		}
		for _, addr := range addrs {
			select {
			case found <- addr:
			case <-ctx.Done():
				return nil
			}
		}
	}
}
