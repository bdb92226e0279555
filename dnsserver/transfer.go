package dnsserver

import (
	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/transfer"
)

// isTransfer reports whether a message requests a zone transfer that the client may have. Other
// clients get the same REFUSED as without transfers.
func (r *responder) isTransfer(req *request, qc queryContext) bool {
	if r.settings.Transfers == nil {
		return false
	}

	validQuery := req.opcode == dns.OpcodeQuery && !req.broken && req.questions == 1
	unknownEDNS := req.edns.present && req.edns.version > 0
	if !validQuery || unknownEDNS {
		return false
	}
	if t := req.question.Qtype; t != dns.TypeAXFR && t != dns.TypeIXFR {
		return false
	}

	// After a wrong signature, qc.tsig is nil, so only a rule without a key admits the client. RFC 8945
	// requires NOTAUTH, but that would stop a lenient secondary that works with the unsigned transfer.
	return r.settings.Transfers.Admits(qc.client, qc.tsig)
}

// sendTransfer serves a zone transfer. It sends all messages but the last, which it returns. It
// returns nil if sending fails.
func (r *responder) sendTransfer(req *request, qc queryContext) []byte {
	request := transfer.Request{
		Packet: req.packet,
		From:   qc.client,
		TCP:    qc.tcp,
		Limit:  qc.limit(req),
		Signed: qc.tsig,
	}

	// Hold each message back until the next one shows that it is not the last.
	var last []byte
	err := r.settings.Transfers.Serve(request, func(packet []byte) error {
		if last != nil {
			if err := qc.send(last); err != nil {
				return err
			}
		}
		last = packet
		return nil
	})
	if err != nil {
		r.stats.errors.Add(1)
		return nil
	}

	r.stats.types[typeIndex(req.question.Qtype)].Add(1)
	return last
}
