// Package dnsclient sends one query to a DNS server and returns the answer as text. It does not
// follow CNAMEs, search lists or delegations.
package dnsclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// udpSize is the advertised UDP payload size: it avoids fragmentation (DNS flag day 2020).
	udpSize = 1232
	// udpTries is the number of attempts over UDP.
	udpTries = 3
	// tryTimeout is the time limit of one attempt.
	tryTimeout = 2 * time.Second
)

// Record is a resource record as text.
type Record struct {
	Name string `json:"name"` // owner, fully qualified, as spelled by the server
	TTL  uint32 `json:"ttl"`  // seconds
	Type string `json:"type"` // "A", "SRV", ...; "TYPE123" if unknown
	Data string `json:"data"` // in zone file format
}

// String returns the record as a line of a zone file.
func (r Record) String() string {
	return fmt.Sprintf("%s\t%d\tIN\t%s\t%s", r.Name, r.TTL, r.Type, r.Data)
}

// Answer is the server's answer, also for a name that does not exist.
type Answer struct {
	Rcode         string   `json:"status"`           // "NOERROR", "NXDOMAIN", "SERVFAIL", "REFUSED", ...
	Reason        string   `json:"reason,omitempty"` // Extended DNS Error (RFC 8914); usually empty
	Authoritative bool     `json:"authoritative"`
	Truncated     bool     `json:"-"` // over TCP: the answer exceeds the maximum message size
	Proto         string   `json:"-"` // "udp" or "tcp"
	Records       []Record `json:"answers"`
	Authority     []Record `json:"-"`          // SOA record of a negative answer
	Additional    []Record `json:"additional"` // addresses of SRV targets
}

// Question is a query and the server to send it to.
type Question struct {
	Server    string // host:port
	Name      string
	Type      string // such as "SOA"; "" means A
	TCP       bool   // use only TCP
	Recursive bool   // sets the RD bit, for resolvers
	Unchecked bool   // sets the CD bit: no DNSSEC validation by the resolver
	// UDPSize is the advertised UDP payload size. If it is set, truncated answers are returned and
	// not retried over TCP. 0 means 1232 octets, and TCP for longer answers.
	UDPSize uint16
}

// Lookup queries the server (host:port) for the records of a type, such as "A", at a name. An empty
// type means A. Truncated answers are retried over TCP. An error means that there was no usable
// answer; error codes such as SERVFAIL are in Answer.
func Lookup(ctx context.Context, server, name, qtype string) (Answer, error) {
	return Ask(ctx, Question{Server: server, Name: name, Type: qtype})
}

// Ask sends a question to its server, and returns the answer. Unless the question sets TCP or
// UDPSize, it uses UDP, and TCP if the answer is truncated. Errors are as for Lookup.
func Ask(ctx context.Context, q Question) (Answer, error) {
	query, err := question(q.Name, q.Type)
	if err != nil {
		return Answer{}, err
	}
	query.RecursionDesired = q.Recursive
	query.CheckingDisabled = q.Unchecked

	var reply *dns.Msg
	proto := "tcp"
	switch {
	case q.TCP:
		reply, err = send(ctx, "tcp", q.Server, query)
	case q.UDPSize > 0:
		query.IsEdns0().SetUDPSize(q.UDPSize)
		reply, err = exchangeUDP(ctx, q.Server, query)
		proto = "udp"
	default:
		reply, proto, err = exchange(ctx, q.Server, query)
	}
	if err != nil {
		return Answer{}, fmt.Errorf(
			"dns server %s did not answer: %w; check the address and that the server is running", q.Server, err)
	}
	return answer(reply, proto), nil
}

func question(name, qtype string) (*dns.Msg, error) {
	if qtype == "" {
		qtype = "A"
	}
	code, ok := dns.StringToType[strings.ToUpper(qtype)]
	if !ok {
		return nil, fmt.Errorf("dns type %q is not known; try A, AAAA, SRV, TXT, SOA or NS", qtype)
	}
	if _, ok := dns.IsDomainName(name); !ok || name == "" {
		return nil, fmt.Errorf("%q is not a domain name: labels have 1 to 63 characters, the whole at most 253", name)
	}
	query := new(dns.Msg).SetQuestion(normalizeName(dns.Fqdn(name)), code)
	query.SetEdns0(udpSize, false)
	return query, nil
}

// normalizeName returns a name with the escapes that the DNS library uses when it reads a reply,
// for example for a space.
func normalizeName(name string) string {
	var wire [255]byte
	if _, err := dns.PackDomainName(name, wire[:], 0, nil, false); err != nil {
		return name // sending it will fail
	}
	if read, _, err := dns.UnpackDomainName(wire[:], 0); err == nil {
		return read
	}
	return name
}

// exchange returns the reply and its transport.
func exchange(ctx context.Context, server string, query *dns.Msg) (*dns.Msg, string, error) {
	reply, err := exchangeUDP(ctx, server, query)
	if err != nil {
		return nil, "", err
	}
	if !reply.Truncated {
		return reply, "udp", nil
	}
	if reply, err = send(ctx, "tcp", server, query); err != nil {
		return nil, "", fmt.Errorf("the answer is too long for UDP, and over TCP: %w", err)
	}
	return reply, "tcp", nil
}

// exchangeUDP sends a query over UDP. It repeats the query only after a time-out.
func exchangeUDP(ctx context.Context, server string, query *dns.Msg) (reply *dns.Msg, err error) {
	for range udpTries {
		reply, err = send(ctx, "udp", server, query)
		if err == nil || ctx.Err() != nil || !isTimeout(err) {
			break
		}
	}
	return reply, err
}

// send sends the query once over network ("udp" or "tcp"), and checks that the reply belongs to it.
// A truncated UDP reply is accepted even if it cannot be parsed completely.
func send(ctx context.Context, network, server string, query *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()

	if network == "tcp" && !query.RecursionDesired {
		// Without RD, the query looks like that of a resolver, which gets only a sample of a large set
		// from an agent. Announce a larger size than resolvers do, to get all records.
		query = query.Copy()
		query.IsEdns0().SetUDPSize(dns.MaxMsgSize - 1)
	}

	client := &dns.Client{Net: network, UDPSize: dns.MaxMsgSize - 1, Timeout: tryTimeout}
	reply, _, err := client.ExchangeContext(ctx, query, server)
	hasReplyHeader := reply != nil && reply.Id == query.Id && reply.Response
	if network == "udp" && hasReplyHeader && reply.Truncated {
		return reply, nil // the rest may end within a record: RFC 2181 section 9
	}
	if err != nil {
		return nil, err
	}
	if !reply.Response || !matchesQuestion(reply, query) {
		return nil, errors.New("the reply does not match the question")
	}
	return reply, nil
}

// matchesQuestion reports whether the reply repeats the question. Error replies may omit it.
func matchesQuestion(reply, query *dns.Msg) bool {
	if len(reply.Question) == 0 {
		return reply.Rcode != dns.RcodeSuccess
	}
	got := reply.Question[0]
	want := query.Question[0]
	return strings.EqualFold(got.Name, want.Name) && got.Qtype == want.Qtype && got.Qclass == want.Qclass
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &ne) && ne.Timeout())
}

// answer converts a reply to text. Of several Extended DNS Errors, the last becomes the reason.
func answer(reply *dns.Msg, proto string) Answer {
	rcode, ok := dns.RcodeToString[reply.Rcode]
	if !ok {
		rcode = fmt.Sprintf("RCODE%d", reply.Rcode)
	}
	a := Answer{
		Rcode:         rcode,
		Authoritative: reply.Authoritative,
		Truncated:     reply.Truncated,
		Proto:         proto,
		Records:       records(reply.Answer),
		Authority:     records(reply.Ns),
		Additional:    records(reply.Extra),
	}

	if opt := reply.IsEdns0(); opt != nil {
		for _, o := range opt.Option {
			if ede, ok := o.(*dns.EDNS0_EDE); ok {
				a.Reason = reason(ede)
			}
		}
	}
	return a
}

func reason(ede *dns.EDNS0_EDE) string {
	text, ok := dns.ExtendedErrorCodeToString[ede.InfoCode]
	if !ok {
		text = fmt.Sprintf("EDE %d", ede.InfoCode)
	}
	if ede.ExtraText != "" {
		text += ": " + ede.ExtraText
	}
	return text
}

func records(rrs []dns.RR) []Record {
	out := []Record{}
	for _, rr := range rrs {
		h := rr.Header()
		if h.Rrtype == dns.TypeOPT {
			continue // not a record of the name
		}
		out = append(out, Record{
			Name: h.Name,
			TTL:  h.Ttl,
			Type: dns.Type(h.Rrtype).String(),
			Data: strings.TrimPrefix(rr.String(), h.String()),
		})
	}
	return out
}
