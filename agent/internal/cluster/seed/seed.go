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
	"github.com/gossip/gossip/agent/subprocess"
)

const (
	lookupTimeout  = 10 * time.Second
	commandTimeout = 30 * time.Second // the command lines of clouds need several seconds
	maxOutput      = 256 << 10
	// parallelLookups is how many host names of one list are resolved at the same time.
	parallelLookups = 32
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
func (r Resolver) Resolve(ctx context.Context, text string) ([]netip.AddrPort, error) {
	if r.DNS == nil {
		r.DNS = net.DefaultResolver
	}
	addrs, err := r.resolve(ctx, text)
	if err != nil {
		err = fmt.Errorf("failed to resolve %s: %w", config.SeedLabel(text), err)
	}
	return addrs, err
}

func (r Resolver) resolve(ctx context.Context, text string) ([]netip.AddrPort, error) {
	s, err := config.ParseSeed(text, r.Port)
	if err != nil {
		return nil, err
	}
	hosts := []config.Seed{s}
	if s.Command != "" {
		if !slices.Contains(r.Configured, text) {
			return nil, ErrNotConfigured
		}
		if hosts, err = r.run(ctx, s.Command); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if s.SRV != "" {
		if hosts, err = r.targets(ctx, s.SRV); err != nil {
			return nil, err
		}
	}
	return r.lookupAll(ctx, hosts)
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
		if _, literal := s.Literal(); err != nil || !literal && !hostName.MatchString(s.Host) {
			return nil, fmt.Errorf("printed %.40q, which is not HOST or HOST:PORT", word)
		}
		hosts = append(hosts, s)
	}
	return hosts, nil
}

// lookupAll keeps the order of the hosts. A name that does not exist is no error if another one
// does: lists keep removed hosts for a while.
func (r Resolver) lookupAll(ctx context.Context, hosts []config.Seed) ([]netip.AddrPort, error) {
	found, failures := make([][]netip.Addr, len(hosts)), make([]error, len(hosts))
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelLookups)
	for i, host := range hosts {
		if addr, ok := host.Literal(); ok { // also after ctx has ended
			found[i] = []netip.Addr{addr.Addr()}
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			found[i], failures[i] = r.DNS.LookupNetIP(ctx, "ip", host.Host)
			<-slots
		})
	}
	running.Wait()
	var addrs []netip.AddrPort
	seen := map[netip.AddrPort]bool{}
	for i, ips := range found {
		for _, ip := range ips {
			if addr := netip.AddrPortFrom(ip.Unmap(), hosts[i].Port); !seen[addr] {
				seen[addr], addrs = true, append(addrs, addr)
			}
		}
	}
	for _, err := range failures {
		var dns *net.DNSError
		if err != nil && (len(addrs) == 0 || !errors.As(err, &dns) || !dns.IsNotFound) {
			return addrs, err
		}
	}
	if len(addrs) == 0 {
		return nil, errors.New("it lists no address")
	}
	return addrs, nil
}
