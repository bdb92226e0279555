package mdns

import (
	"errors"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// answers returns the addresses of a service's instances in a response: the host and port of each
// SRV record, preferably IPv4. Records of other services and instances without an address are
// ignored, and so are questions and responses with an error code. For a malformed packet, it
// returns an error together with the results before the fault.
func answers(packet []byte, service string) ([]netip.AddrPort, error) {
	var p dnsmessage.Parser
	head, err := p.Start(packet)
	if err != nil {
		return nil, err
	}
	if !head.Response || head.RCode != dnsmessage.RCodeSuccess {
		return nil, nil
	}
	if err := p.SkipAllQuestions(); err != nil {
		return nil, err
	}

	r := records{service: "." + strings.ToLower(service), hosts: map[string]netip.Addr{}}
	readErr := r.readSections(&p)

	var found []netip.AddrPort
	for _, srv := range r.services {
		if ip, ok := r.hosts[srv.target]; ok && srv.port != 0 {
			found = append(found, netip.AddrPortFrom(ip, srv.port))
		}
	}
	return found, readErr
}

// records are the relevant records of a response.
type records struct {
	service  string // the end of an instance's name, in lower case
	services []srvRecord
	hosts    map[string]netip.Addr // by target
}

// srvRecord is the host name, in lower case, and the port of an instance.
type srvRecord struct {
	target string
	port   uint16
}

// readSections reads the answer section and the additional section of a response.
func (r *records) readSections(p *dnsmessage.Parser) error {
	if err := r.read(p.AnswerHeader, p.SkipAnswer, p); err != nil {
		return err
	}
	if err := p.SkipAllAuthorities(); err != nil {
		return err
	}
	return r.read(p.AdditionalHeader, p.SkipAdditional, p)
}

// read collects the SRV records of the service and all addresses from one section. header and skip
// are the methods of p for that section.
func (r *records) read(header func() (dnsmessage.ResourceHeader, error), skip func() error, p *dnsmessage.Parser) error {
	for {
		h, err := header()
		if errors.Is(err, dnsmessage.ErrSectionDone) {
			return nil
		}
		if err != nil {
			return err
		}

		name := strings.ToLower(h.Name.String())
		switch {
		case h.Type == dnsmessage.TypeSRV && strings.HasSuffix(name, r.service):
			srv, err := p.SRVResource()
			if err != nil {
				return err
			}
			r.services = append(r.services, srvRecord{target: strings.ToLower(srv.Target.String()), port: srv.Port})
		case h.Type == dnsmessage.TypeA:
			a, err := p.AResource()
			if err != nil {
				return err
			}
			r.hosts[name] = netip.AddrFrom4(a.A)
		case h.Type == dnsmessage.TypeAAAA:
			a, err := p.AAAAResource()
			if err != nil {
				return err
			}
			// IPv4 is preferred, so an IPv6 address never replaces another one.
			if _, ok := r.hosts[name]; !ok {
				r.hosts[name] = netip.AddrFrom16(a.AAAA).Unmap()
			}
		default:
			if err := skip(); err != nil {
				return err
			}
		}
	}
}
