// Package exchange sends a DNS message to a server and reads the answer. With a TSIG key, both are
// signed.
package exchange

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/tsig"
)

// maxUDP is larger than any valid answer over UDP.
const maxUDP = 4096

// One sends a message and returns the answer, which is a single message.
func One(c net.Conn, m *dns.Msg, key *tsig.Key, timeout time.Duration) (reply *dns.Msg, err error) {
	err = Do(c, m, key, timeout, func(got *dns.Msg) (more bool, err error) {
		reply = got
		return false, nil
	})
	return reply, err
}

// Do sends a message and passes the messages of the answer to take until it returns false. timeout
// is the time limit for each message. A nil key means no signatures.
func Do(
	c net.Conn, m *dns.Msg, key *tsig.Key, timeout time.Duration, take func(*dns.Msg) (more bool, err error),
) error {
	packet, err := m.Pack()
	if err != nil {
		return fmt.Errorf("pack a message: %w", err)
	}
	var signed *tsig.Exchange // nil: answers are not verified
	if key != nil {
		signed = tsig.NewExchange(key)
		packet = signed.Sign(packet, time.Now())
	}

	conn := &dns.Conn{Conn: c, UDPSize: maxUDP}
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(packet); err != nil {
		return err
	}

	for {
		packet, err := conn.ReadMsgHeader(nil)
		if err != nil {
			return err
		}
		reply := new(dns.Msg)
		if err := reply.Unpack(packet); err != nil {
			continue // malformed; the answer may still come
		}
		if reply.Id != m.Id || !reply.Response || reply.Opcode != m.Opcode {
			continue // not the answer to this message, which may still come
		}

		if signed != nil {
			_, err := signed.Verify(packet, time.Now())
			switch {
			case errors.Is(err, tsig.ErrUnsigned) && reply.Rcode != dns.RcodeSuccess:
				signed = nil // servers need not sign errors
			case err != nil:
				return err
			}
		}

		more, err := take(reply)
		switch {
		case err != nil:
			return err
		case !more && signed != nil && !signed.Done():
			return tsig.ErrUnsigned // the last message must have a signature
		case !more:
			return nil
		}

		if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
	}
}
