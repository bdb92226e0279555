// Package seed finds the addresses behind a seed: a host name, SRV records, or a command.
package seed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/subprocess"
)

const (
	lookupTimeout  = 10 * time.Second
	commandTimeout = 30 * time.Second // the command lines of clouds need several seconds
	maxOutput      = 256 << 10
	// parallelLookups is how many host names of one list are resolved at the same time, without slow ones.
	parallelLookups = 32
	// slowLookup is how long a lookup may hold back other names and addresses.
	slowLookup = 100 * time.Millisecond
)

// ErrNotConfigured means that a command comes from elsewhere than the settings.
var ErrNotConfigured = errors.New("exec= is allowed only in start_join and retry_join of the agent's settings")

// DNS is the part of net.Resolver that seeds need.
type DNS interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// Resolver resolves seeds.
type Resolver struct {
	DNS        DNS      // nil is the resolver of this host
	Port       uint16   // of addresses that have none
	Configured []string // the seeds of the settings; no other command is run
}

// Resolve returns the current addresses of a seed. With an error, they are incomplete: the lookup of
// some names of a list has failed. Without one, there is at least one address.
func (r Resolver) Resolve(ctx context.Context, text string) (addrs []netip.AddrPort, err error) {
	err = r.Each(ctx, text, func(more []netip.AddrPort) { addrs = append(addrs, more...) })
	return addrs, err
}

// Each is Resolve for callers that must not wait for the slowest lookup. It calls found, in the
// goroutine of the caller, whenever there are new addresses.
func (r Resolver) Each(ctx context.Context, text string, found func([]netip.AddrPort)) error {
	if r.DNS == nil {
		r.DNS = net.DefaultResolver
	}
	err := r.resolve(ctx, text, found)
	if err != nil {
		err = fmt.Errorf("failed to resolve %s: %w", config.SeedLabel(text), err)
	}
	return err
}

// resolve turns a seed into a list of hosts, and passes their addresses to found. The hosts are the
// output of a command, the targets of SRV records, or the seed itself.
func (r Resolver) resolve(ctx context.Context, text string, found func([]netip.AddrPort)) error {
	s, err := config.ParseSeed(text, r.Port)
	if err != nil {
		return err
	}

	hosts := []config.Seed{s} // unless the seed is a command or an SRV name
	if s.Command != "" {
		// Run only commands from the settings.
		if !slices.Contains(r.Configured, text) {
			return ErrNotConfigured
		}
		if hosts, err = r.run(ctx, s.Command); err != nil {
			return err
		}
	}

	// The time limit for DNS begins after the command, which has its own.
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if s.SRV != "" {
		if hosts, err = r.targets(ctx, s.SRV); err != nil {
			return err
		}
	}
	return r.lookupAll(ctx, hosts, found)
}

// targets returns the hosts of SRV records, in the order of their priorities and weights.
func (r Resolver) targets(ctx context.Context, name string) ([]config.Seed, error) {
	_, records, err := r.DNS.LookupSRV(ctx, "", "", name)
	if len(records) == 0 && err != nil { // with records, the error is about invalid ones that are left out
		return nil, err
	}
	var hosts []config.Seed
	for _, record := range records {
		if record.Target != "." { // means that there is no such service
			hosts = append(hosts, config.Seed{Host: record.Target, Port: record.Port})
		}
	}
	return hosts, nil
}

// run runs a seed command, and returns the hosts that it prints.
func (r Resolver) run(ctx context.Context, command string) ([]config.Seed, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commandTimeout, fmt.Errorf("did not end within %v", commandTimeout))
	defer cancel()
	output, err := subprocess.Capture(ctx, subprocess.Shell(command), maxOutput)
	if err != nil {
		return nil, err
	}
	return parseOutput(string(output), r.Port)
}

var hostName = regexp.MustCompile(`^[\w][\w.-]*$`)

// parseOutput reads addresses that are separated by white space or commas. One wrong word fails
// all, because the output is then probably a message or JSON.
func parseOutput(output string, port uint16) ([]config.Seed, error) {
	var hosts []config.Seed
	separates := func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == '\ufeff' }
	for word := range strings.FieldsFuncSeq(output, separates) {
		var s config.Seed
		var err error
		s.Host, s.Port, err = config.SplitHostPort(word, port)
		_, literal := s.Literal()
		valid := err == nil && (literal || hostName.MatchString(s.Host))
		if !valid {
			return nil, fmt.Errorf("printed %.40q, which is not HOST or HOST:PORT", word)
		}
		hosts = append(hosts, s)
	}
	return hosts, nil
}

// answer is the result for one host of a list.
type answer struct {
	index int
	ips   []netip.Addr
	err   error
}

// lookup resolves hosts concurrently, and sends one answer for each. The channel must have room for
// all.
func (r Resolver) lookup(ctx context.Context, hosts []config.Seed, answers chan<- answer) {
	var names []int // the indexes of the hosts that need a lookup
	for i, host := range hosts {
		if addr, ok := host.Literal(); ok { // an IP address is answered even after ctx has ended
			answers <- answer{index: i, ips: []netip.Addr{addr.Addr()}}
		} else {
			names = append(names, i)
		}
	}

	// A lookup gives up its slot after slowLookup, so that slow names do not hold back the others.
	slots := make(chan struct{}, parallelLookups)
	for _, i := range names {
		slots <- struct{}{}
		go func() {
			release := sync.OnceFunc(func() { <-slots })
			slow := time.AfterFunc(slowLookup, release)
			ips, err := r.DNS.LookupNetIP(ctx, "ip", hosts[i].Host)
			slow.Stop()
			release()
			answers <- answer{i, ips, err}
		}()
	}
}

// lookupAll resolves hosts, and passes their addresses to found in batches, each address once. It
// keeps the order of the hosts, except for slow ones. It returns the first error of a lookup. A
// name that does not exist is no error if another one does: lists keep removed hosts for a while.
func (r Resolver) lookupAll(ctx context.Context, hosts []config.Seed, found func([]netip.AddrPort)) error {
	answers := make(chan answer, len(hosts))
	go r.lookup(ctx, hosts, answers)

	failures := make([]error, len(hosts))
	seen := map[netip.AddrPort]bool{}
	for open := len(hosts); open > 0; {
		batch := collect(answers, open)
		open -= len(batch)

		var addrs []netip.AddrPort
		for _, a := range batch {
			failures[a.index] = a.err
			for _, ip := range a.ips {
				if addr := netip.AddrPortFrom(ip.Unmap(), hosts[a.index].Port); !seen[addr] {
					seen[addr] = true
					addrs = append(addrs, addr)
				}
			}
		}
		if len(addrs) > 0 {
			found(addrs)
		}
	}

	for _, err := range failures {
		var dns *net.DNSError
		notFound := errors.As(err, &dns) && dns.IsNotFound
		harmless := notFound && len(seen) > 0
		if err != nil && !harmless {
			return err
		}
	}
	if len(seen) == 0 {
		return errors.New("it lists no address")
	}
	return nil
}

// collect waits for an answer, and briefly for the other open ones. The result is in the order of the hosts.
func collect(answers <-chan answer, open int) []answer {
	batch := []answer{<-answers}
	limit := time.After(slowLookup)
	late := false
	for !late && len(batch) < open {
		select {
		case a := <-answers:
			batch = append(batch, a)
		case <-limit:
			late = true
		}
	}
	slices.SortFunc(batch, func(a, b answer) int { return a.index - b.index })
	return batch
}
