package update

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/exchange"
	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/tsig"
)

const (
	dialTimeout = 5 * time.Second
	// messageTimeout is the time limit for an answer, or for the next message of one.
	messageTimeout = 30 * time.Second
)

// RcodeError is an error response of the primary.
type RcodeError struct {
	Rcode int
	What  string // the request
}

func (e *RcodeError) Error() string {
	name, ok := dns.RcodeToString[e.Rcode]
	if !ok {
		name = fmt.Sprintf("code %d", e.Rcode)
	}
	hint := ""
	switch e.Rcode {
	case dns.RcodeRefused:
		hint = "; check that it allows this for this address and key"
	case dns.RcodeNotAuth:
		hint = "; check that it is the primary of this zone and has the key"
	case dns.RcodeNotZone:
		hint = "; check that the name is in the zone"
	}
	return fmt.Sprintf("the primary answers %s to %s%s", name, e.What, hint)
}

// isPrerequisiteError reports whether an update failed because the primary's records are not as
// expected (RFC 2136 section 3.2).
func isPrerequisiteError(err error) bool {
	return isRcode(err, dns.RcodeYXDomain, dns.RcodeYXRrset, dns.RcodeNXRrset, dns.RcodeNameError)
}

// isRcode reports whether err is one of these response codes.
func isRcode(err error, codes ...int) bool {
	var e *RcodeError
	return errors.As(err, &e) && slices.Contains(codes, e.Rcode)
}

// conn is a TCP connection to the primary. It is used by one goroutine, and only until the first
// error that is not an RcodeError.
type conn struct {
	newer *newerMarkers // the session's list; reads add the markers of a newer format to it
	net.Conn
	key  *tsig.Key
	stop func() bool // cancels closing the connection with the updater
}

func dial(ctx context.Context, addr string, key *tsig.Key) (*conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	c, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, key: key}, nil
}

// request sends a message and returns the answer.
func (c *conn) request(m *dns.Msg, what string) (*dns.Msg, error) {
	reply, err := exchange.One(c, m, c.key, messageTimeout)
	if err != nil {
		return nil, err
	}

	// NXDOMAIN is a valid answer to a query. For an update it means that a prerequisite has failed.
	nameIsAbsent := reply.Rcode == dns.RcodeNameError && m.Opcode != dns.OpcodeUpdate
	if reply.Rcode != dns.RcodeSuccess && !nameIsAbsent {
		return nil, &RcodeError{reply.Rcode, what}
	}
	return reply, nil
}

// readNegativeTTL returns how long resolvers keep a negative answer of a zone (RFC 2308 section 5).
// Its time limit is short, because updates wait meanwhile.
func (c *conn) readNegativeTTL(zone string) (time.Duration, error) {
	m := new(dns.Msg).SetQuestion(zone, dns.TypeSOA)
	m.RecursionDesired = false
	reply, err := exchange.One(c, m, c.key, dialTimeout)
	if err != nil {
		return 0, err
	}
	for _, rr := range reply.Answer {
		if soa, ok := rr.(*dns.SOA); ok {
			return time.Duration(min(soa.Hdr.Ttl, soa.Minttl)) * time.Second, nil
		}
	}
	return 0, errors.New("the primary sends no SOA record")
}

// content is what the primary has below the published name.
type content struct {
	marked   map[string][]record.Record // published record types, by name
	unmarked map[string]struct{}        // names without the marker
}

// isPublishedType reports whether a record type is published, and so may be removed at marked
// names.
func isPublishedType(t uint16) bool {
	switch t {
	case dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypeTXT, dns.TypePTR:
		return true
	}
	return false
}

// readAll transfers the primary's zone, and returns what it has at and below the name base. A cluster
// marks each name that it publishes with a TXT record. marker is the text of that record for this
// cluster. Names without this cluster's marker are returned as unmarked.
func (c *conn) readAll(zone, base, marker string) (content, error) {
	all := map[string][]record.Record{}
	marked := map[string]struct{}{}
	soas := 0 // a transfer starts and ends with the SOA record
	err := exchange.Do(c, new(dns.Msg).SetAxfr(zone), c.key, messageTimeout, func(m *dns.Msg) (more bool, err error) {
		if m.Rcode != dns.RcodeSuccess {
			return false, &RcodeError{m.Rcode, "a transfer of " + zone}
		}
		if len(m.Answer) == 0 {
			return false, errors.New("the primary sends a transfer without records")
		}

		for _, rr := range m.Answer {
			owner := dns.CanonicalName(rr.Header().Name)
			if rr.Header().Rrtype == dns.TypeSOA && owner == zone {
				soas++
				continue
			}
			if owner != base && !strings.HasSuffix(owner, "."+base) {
				continue
			}

			if markedName, isMarker := parseMarker(rr, owner, marker); isMarker {
				c.newer.addIfNewer(rr) // notes a marker in the format of a later version
				if markedName != "" {  // the marker is this cluster's
					marked[markedName] = struct{}{}
				}
				continue
			}

			// Record that the name exists, even if it has no type that this package publishes.
			list := all[owner]
			if isPublishedType(rr.Header().Rrtype) {
				if r, err := canonical(rr, owner); err == nil {
					list = append(list, r)
				}
			}
			all[owner] = list
		}
		return soas < 2, nil
	})
	if err != nil {
		return content{}, err
	}

	// A marker may arrive after the records of its name, so the names are divided at the end.
	return divideByMarker(all, marked), nil
}

// divideByMarker divides the names in all into those that this cluster has marked, with their
// records, and the unmarked ones. It deletes the marked names from all.
func divideByMarker(all map[string][]record.Record, marked map[string]struct{}) content {
	found := content{marked: map[string][]record.Record{}, unmarked: map[string]struct{}{}}
	for owner := range marked {
		found.marked[owner] = all[owner]
		delete(all, owner)
	}
	for owner := range all {
		found.unmarked[owner] = struct{}{}
	}
	return found
}

// parseMarker reports whether the record at owner is a marker: a TXT record at _gossip.NAME. marks is
// NAME if the record has the text marker, and "" if it belongs to another publisher.
func parseMarker(rr dns.RR, owner, marker string) (marks string, ok bool) {
	marked, ok := strings.CutPrefix(owner, markerLabel)
	txt, isTXT := rr.(*dns.TXT)
	if !ok || !isTXT {
		return "", false
	}
	if len(txt.Txt) == 1 && txt.Txt[0] == marker {
		return marked, true
	}
	return "", true
}

// canonical returns a record with names in lower case, as they are published.
func canonical(rr dns.RR, owner string) (record.Record, error) {
	rr = dns.Copy(rr)
	rr.Header().Name = owner
	switch rr := rr.(type) {
	case *dns.SRV:
		rr.Target = dns.CanonicalName(rr.Target)
	case *dns.PTR:
		rr.Ptr = dns.CanonicalName(rr.Ptr)
	}
	return record.Pack(rr)
}

// readName reads one name at the primary without a zone transfer. owned reports whether the name has
// this cluster's marker. Only then are its records read, by a query for each published type.
func (c *conn) readName(owner, marker string) (owned bool, have []record.Record, err error) {
	query := func(name string, t uint16) ([]dns.RR, error) {
		m := new(dns.Msg).SetQuestion(name, t)
		m.RecursionDesired = false
		reply, err := c.request(m, "a query for "+name)
		if err != nil {
			return nil, err
		}
		return reply.Answer, nil
	}

	answer, err := query(markerLabel+owner, dns.TypeTXT)
	if err != nil {
		return false, nil, err
	}
	for _, rr := range answer {
		c.newer.addIfNewer(rr) // notes a marker in the format of a later version
		markedName, _ := parseMarker(rr, dns.CanonicalName(rr.Header().Name), marker)
		if markedName == owner {
			owned = true
		}
	}
	if !owned {
		return false, nil, nil
	}

	for _, t := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeSRV, dns.TypeTXT, dns.TypePTR} {
		answer, err := query(owner, t)
		if err != nil {
			return false, nil, err
		}
		for _, rr := range answer {
			if rr.Header().Rrtype != t || dns.CanonicalName(rr.Header().Name) != owner {
				continue
			}
			if r, err := canonical(rr, owner); err == nil {
				have = append(have, r)
			}
		}
	}
	return true, have, nil
}
