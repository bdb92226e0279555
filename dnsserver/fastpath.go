package dnsserver

import (
	"github.com/gossip/gossip/dnsserver/internal/cookie"
	"github.com/gossip/gossip/dnsserver/internal/fastpath"
	"github.com/gossip/gossip/dnsserver/internal/rrl"
	"github.com/gossip/gossip/dnsserver/zone"
)

// fastPath answers plain queries without parsing, building and packing a message: see package
// fastpath. It leaves all other queries to responder.slowPath. It is used by one goroutine.
type fastPath struct {
	responder *fastpath.Responder
	settings  *replySettings
	stats     *counters
}

// fastReplySize is the initial size of the reply buffer; longer replies are rare.
const fastReplySize = 2048

func newFastPath(settings *replySettings, stats *counters) *fastPath {
	cfg := fastpath.Config{Size: advertisedSize, Cookies: settings.cookies != nil}
	return &fastPath{responder: fastpath.New(cfg), settings: settings, stats: stats}
}

// respond writes the reply into out, up to its capacity, and returns it. It reports false if the
// packet needs the slow path. A nil reply means that rate limiting dropped it. The time of the
// query must be set.
func (f *fastPath) respond(out, packet []byte, z *zone.Zone, qc queryContext) (reply []byte, ok bool) {
	if z == nil {
		return nil, false
	}

	reply, result := f.responder.Respond(out, packet, z, fastpath.Options{
		TCP:      qc.tcp,
		UDPLimit: qc.udpLimit,
		Signed:   f.settings.keys.load().dnssec != nil,

		NoFirstCookie: f.settings.withholdsFirstCookie(qc.client),
	})
	if reply == nil {
		return nil, false
	}

	// A TCP handshake or a valid cookie proves that the client's address is not spoofed.
	verified := qc.tcp
	if result.Cookie != nil {
		good := f.settings.cookies.Check(result.Cookie, qc.client, qc.now) == cookie.Good
		verified = verified || good
		if !verified && f.settings.Cookies == CookiesRequire {
			return nil, false // the slow path answers BADCOOKIE
		}
		f.fillCookie(reply, result.Cookie, good, qc)
	}

	if f.settings.limiter != nil && !verified {
		action := f.settings.limiter.Decide(qc.client, kindOf(result.Outcome), qc.now.Sub(f.settings.started))
		switch action {
		case rrl.Drop:
			f.stats.dropped.Add(1)
			return nil, true
		case rrl.Slip: // over the limit: an empty reply makes a real client retry
			f.stats.slipped.Add(1)
			reply = result.Slip(reply)
		}
	}

	if f.settings.forwardsFor(qc.client) {
		reply[3] |= flagRA
	}

	f.stats.rcodes[result.Rcode].Add(1)
	f.stats.types[typeIndex(result.Type)].Add(1)
	if result.Truncated {
		f.stats.truncated.Add(1)
	}
	return reply, true
}

// fillCookie writes a new cookie at the end of the reply and counts the query's cookie.
func (f *fastPath) fillCookie(reply, sent []byte, good bool, qc queryContext) {
	fresh := f.settings.cookies.Make([cookie.ClientSize]byte(sent), qc.client, qc.now)
	copy(reply[len(reply)-len(fresh):], fresh[:])
	switch {
	case good:
		f.stats.cookiesGood.Add(1)
	case len(sent) > cookie.ClientSize:
		f.stats.cookiesBad.Add(1)
	}
}

// kindOf returns how rate limiting classifies a reply.
func kindOf(o zone.Outcome) rrl.Kind {
	switch o {
	case zone.NXDomain:
		return rrl.NXDomain
	case zone.NoData, zone.Down:
		return rrl.NoData
	case zone.Success, zone.Dynamic:
		return rrl.Answer
	default:
		return rrl.Error
	}
}
