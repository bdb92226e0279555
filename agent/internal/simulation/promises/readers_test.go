package promises

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
)

const (
	readerA       = "A"
	readerSRV     = "SRV"
	readerHTTP    = "HTTP"
	readerWatcher = "Watcher"
	readerCatalog = "catalog" // all instances, also those without traffic
)

// reading has all answers of one agent at one revision.
type reading struct {
	ready   bool // by /readyz
	trusted bool // by the view, which does not depend on room for entries
	answers []answer
	active  map[string]int // instances with traffic by service, from the metrics; nil if not read
}

// answer has the instances of a service that a reader returns.
type answer struct {
	reader, service string
	failed          bool // the agent reported an error
	kept            bool // no instance passes, so keep_critical applies
	late            bool // instances that answer late serve beside those that pass
	stale           bool // by DNS: it is marked as the last known one
	ports           []port
	addrs           []string
}

func (a answer) String() string {
	var content any = a.ports
	if a.failed {
		content = "error"
	} else if a.reader == readerA {
		content = a.addrs
	}
	return fmt.Sprintf("%s of %s = %v", a.reader, a.service, content)
}

func (a *answer) add(p port, addr string) {
	a.ports, a.addrs = append(a.ports, p), append(a.addrs, addr)
}

func (a answer) sorted() answer {
	slices.Sort(a.ports)
	slices.Sort(a.addrs)
	a.addrs = slices.Compact(a.addrs)
	return a
}

// read takes no virtual time, so all its answers belong to the same revision.
func (p *process) read(services []string, warnings bool) reading {
	view, _ := p.watcher.Watch()
	r := reading{answers: readView(view, services)}
	r.ready, r.trusted = p.readiness()
	for _, name := range services {
		passing := p.readHealth(name, "", warnings)
		srv, a := p.askDNS(readerSRV, name, ".service", dnsmessage.TypeSRV), p.askDNS(readerA, name, ".service", dnsmessage.TypeA)
		srv.kept, a.kept = len(passing.ports) == 0, len(passing.ports) == 0
		srv.late = choose(view, name).late
		a.late = srv.late
		r.answers = append(r.answers, passing, srv, a)
	}
	return r
}

func (p *process) readiness() (ready, trusted bool) {
	view, _ := p.watcher.Watch()
	status, _ := p.get("/readyz")
	return status == http.StatusOK, view.Connected && view.Confidence.Distrust() == ""
}

// candidate is an instance in a view.
type candidate struct {
	service.Instance
	addr   string
	steady bool
}

// candidates returns the instances of a service whose checks alone decide about their traffic.
func candidates(view client.View, name string) (open []candidate, all []port) {
	for _, m := range view.Members {
		for _, i := range must(m.Instances()) {
			if i.Name != name {
				continue
			}
			up := m.Status == "alive" || m.Held && !slices.Contains(m.Down, i.ID)
			if all = append(all, port(i.Port)); up && !i.Drain && i.Weight > 0 {
				open = append(open, candidate{i, m.Addr.String(), !m.Damped && !i.Flapping})
			}
		}
	}
	return open, all
}

// choose applies the rule for traffic. It does not use the agent's function for that, so the other
// readers are compared with an independent result.
func choose(view client.View, name string) answer {
	a := answer{reader: readerWatcher, service: name, failed: !view.Connected || !view.Confidence.Synced}
	open, _ := candidates(view, name)
	chosen := slices.DeleteFunc(slices.Clone(open), func(c candidate) bool { return passes(string(c.Status)) != yes })
	busy := slices.ContainsFunc(chosen, func(c candidate) bool { return c.Busy && c.Priority == 0 })
	steady, usable := map[uint16]int{}, map[uint16]int{} // by priority
	for _, c := range chosen {
		if usable[c.Priority]++; c.steady {
			steady[c.Priority]++
		}
	}
	chosen = slices.DeleteFunc(chosen, func(c candidate) bool { return !c.steady && 2*steady[c.Priority] >= usable[c.Priority] })
	if a.kept = len(chosen) == 0; a.kept {
		chosen = slices.DeleteFunc(open, func(c candidate) bool { return !c.KeepCritical })
	} else {
		// Only polledSlot can answer late, and it is never a backup.
		late := slices.DeleteFunc(open, func(c candidate) bool { return !c.Late })
		if a.late = busy && len(late) > 0 && len(late) >= usable[0]; a.late {
			chosen = append(chosen, late...)
		}
	}
	for _, c := range chosen {
		if !slices.ContainsFunc(chosen, func(better candidate) bool { return better.Priority < c.Priority }) {
			a.add(port(c.Port), c.addr)
		}
	}
	return a.sorted()
}

// readView returns the answers that follow from the members that RPC returns.
func readView(view client.View, services []string) (answers []answer) {
	for _, name := range services {
		serving := choose(view, name)
		all := answer{reader: readerCatalog, service: name, failed: serving.failed}
		_, all.ports = candidates(view, name)
		answers = append(answers, all.sorted(), serving)
	}
	return answers
}

// readHealth asks for passing instances. As in Consul, that leaves out those with a warning. So if there
// are any, it takes all instances without a critical check.
func (p *process) readHealth(service, parameters string, warnings bool) answer {
	has := func(status string) func(healthEntry) bool {
		return func(e healthEntry) bool { return slices.Contains(e.Checks, healthCheck{status}) }
	}
	entries, failed := p.health(service + "?" + parameters + "passing")
	if warnings {
		if all, _ := p.health(service + "?" + parameters); slices.ContainsFunc(all, has("warning")) {
			entries = slices.DeleteFunc(slices.Clone(all), has("critical"))
		}
	}
	a := answer{reader: readerHTTP, service: service, failed: failed}
	for _, e := range entries {
		a.add(e.Service.Port, e.Node.Address)
	}
	return a.sorted()
}

type healthEntry struct {
	Node    struct{ Address string }
	Service struct{ Port port }
	Checks  []healthCheck
}

type healthCheck struct{ Status string }

func (p *process) health(query string) (entries []healthEntry, failed bool) {
	status, body := p.get("/v1/health/service/" + query)
	if status >= http.StatusInternalServerError {
		return nil, true
	}
	entries, ok := p.parsed[string(body)]
	if !ok {
		must(0, json.Unmarshal(body, &entries))
		p.parsed[string(body)] = entries
	}
	return entries, false
}

func (p *process) askDNS(reader, service, below string, kind dnsmessage.Type) answer {
	var edns dnsmessage.ResourceHeader
	must(0, edns.SetEDNS0(len(p.packet), dnsmessage.RCodeSuccess, false))
	name := dnsmessage.MustNewName(service + below + ".gossip.")
	msg := dnsmessage.Message{
		Questions:   []dnsmessage.Question{{Name: name, Type: kind, Class: dnsmessage.ClassINET}},
		Additionals: []dnsmessage.Resource{{Header: edns, Body: new(dnsmessage.OPTResource)}},
	}
	must(p.dns.Write(must(msg.Pack())))
	var parser dnsmessage.Parser
	header := must(parser.Start(p.packet[:must(p.dns.Read(p.packet[:]))]))
	must(0, parser.SkipAllQuestions())
	a := answer{reader: reader, service: service, failed: header.RCode == dnsmessage.RCodeServerFailure}
	best := uint16(math.MaxUint16)
	for _, record := range must(parser.AllAnswers()) {
		switch r := record.Body.(type) {
		case *dnsmessage.AResource:
			a.addrs = append(a.addrs, netip.AddrFrom4(r.A).String())
		case *dnsmessage.SRVResource: // a client uses only the best priority
			if r.Priority < best {
				best, a.ports = r.Priority, nil
			}
			if r.Priority == best {
				a.ports = append(a.ports, port(r.Port))
			}
		}
	}
	must(0, parser.SkipAllAuthorities())
	for _, record := range must(parser.AllAdditionals()) {
		const extendedError = 15
		if opt, ok := record.Body.(*dnsmessage.OPTResource); ok && !a.failed {
			a.stale = slices.ContainsFunc(opt.Options, func(o dnsmessage.Option) bool { return o.Code == extendedError })
		}
	}
	return a.sorted()
}

var activeMetric = regexp.MustCompile(`gossip_service_traffic\{service="(\w+)",state="\w+",traffic="active"\} (\d+)`)

func (p *process) readMetrics() map[string]int {
	_, body := p.get("/metrics")
	active := map[string]int{}
	for _, match := range activeMetric.FindAllStringSubmatch(string(body), -1) {
		active[match[1]] += must(strconv.Atoi(match[2]))
	}
	return active
}

// get uses one connection without an http.Client, because it runs at each revision.
func (p *process) get(path string) (status int, body []byte) {
	must(fmt.Fprintf(p.http, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, httpAddr))
	resp := must(http.ReadResponse(p.responses, nil))
	return resp.StatusCode, must(io.ReadAll(resp.Body))
}

func (p *process) put(ctx context.Context, path string, body []byte) error {
	return p.send(ctx, http.MethodPut, "agent/"+path, body)
}

// send sends a change to Consul's API, and returns an error unless it is confirmed.
func (p *process) send(ctx context.Context, method, path string, body []byte) error {
	conn := must(p.sockets.Dial(ctx, "tcp", httpAddr))
	defer conn.Close()
	req := must(http.NewRequestWithContext(ctx, method, "http://"+httpAddr+"/v1/"+path, bytes.NewReader(body)))
	must(0, req.Write(conn))
	resp := must(http.ReadResponse(bufio.NewReader(conn), req))
	if text := must(io.ReadAll(resp.Body)); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	return nil
}
