package dnsserver

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/dnsserver/tsig"
)

// verifyTSIG checks the signature of a message (TSIG, RFC 8945) and removes it. It returns the
// error to refuse the message with, if any.
func verifyTSIG(req *request, qc *queryContext) *tsig.Error {
	if !req.signed || req.broken {
		return nil
	}
	plain, exchange, err := qc.keys.tsig.VerifyRequest(req.packet, qc.now)
	if tsigErr, ok := errors.AsType[*tsig.Error](err); ok {
		return tsigErr
	}
	req.broken = err != nil
	if !req.broken {
		*req = parseRequest(plain)
		qc.tsig = exchange
	}
	return nil
}

// signTSIG signs the reply if the query was signed.
func signTSIG(out, query []byte, qc queryContext, tsigErr *tsig.Error) []byte {
	switch {
	case tsigErr != nil:
		return qc.keys.tsig.SignError(out, query, tsigErr, qc.now)
	case qc.tsig != nil:
		return qc.tsig.Sign(out, qc.now)
	}
	return out
}

// signPending signs the reply to a forwarded query when it is ready, if the query was signed.
func signPending(pending pendingReply, exchange *tsig.Exchange) pendingReply {
	if exchange == nil {
		return pending
	}
	return func(ctx context.Context) []byte {
		out := pending(ctx)
		if out == nil {
			return nil
		}
		return exchange.Sign(out, time.Now())
	}
}

// tsigSize returns how many octets the signature will add to the reply.
func (qc *queryContext) tsigSize() int {
	if qc.tsig == nil {
		return 0
	}
	return qc.tsig.Overhead()
}
