package setup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/advertise"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

const (
	seedTimeout = 3 * time.Second
	seedPause   = 500 * time.Millisecond
)

// survey is what the network says about the seeds.
type survey struct {
	// sources has the address from which this host reaches the seed that has answered, or else each seed.
	sources  []netip.Addr
	self     bool   // a seed is this host
	onlySelf bool   // no seed is another host
	site     string // of the seed that has answered
}

// survey finds the routes to the seeds. A host that joins also waits until a seed accepts the invitation.
// With NoWait, it asks once, and refuses nothing.
func (h host) survey(ctx context.Context, d decision, opts Options) (survey, error) {
	if d.role == joiner && opts.NoStart {
		return survey{}, nil
	}
	limited, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()
	// Only the user of the agent may run a command of an invitation.
	commands := slices.ContainsFunc(d.seeds, config.IsSeedCommand)
	var last error
	for {
		found, others, failures := h.resolve(limited, d.seeds)
		found.onlySelf = found.onlySelf && !commands
		if d.role == founder || found.onlySelf {
			return found, nil
		}
		addr, listing, refusals := askSeeds(limited, others, d)
		other, listed := listing.Members[h.node]
		taken := listed && !h.is(other)
		found.site = listing.Site
		if opts.NoWait {
			if taken {
				opts.Note(fmt.Sprintf("The live member at %s has the name %q. This host joins when that member has stopped.", other, h.node))
			}
			return found, nil
		}
		failures = append(failures, refusals...)
		err := h.seedError(failures)
		switch {
		case taken:
			err = fmt.Errorf("the live member at %s has the name %q; if that is another host, give this one a name with -node. "+
				"To replace it, add -no-wait: this host then joins when that member has stopped", other, h.node)
		case addr.IsValid():
			return survey{sources: []netip.Addr{advertise.Source(addr)}, site: found.site}, nil
		case errors.Is(err, gossip.ErrRefused):
			return survey{}, err
		case commands:
			return found, nil
		}
		if last == nil && inTime(limited) {
			opts.Note(fmt.Sprintf("Waiting up to %v: %v.", opts.Timeout, err))
		}
		if last == nil || inTime(limited) { // otherwise err is only about the time limit
			last = err
		}
		if !pause(limited, seedPause) {
			return survey{}, last
		}
	}
}

// resolve returns the addresses of the seeds that are other hosts.
func (h host) resolve(ctx context.Context, seeds []string) (found survey, others []netip.AddrPort, failures []error) {
	for _, text := range seeds {
		if config.IsSeedCommand(text) {
			continue
		}
		addrs, err := seed.Resolver{Port: h.bind.Port()}.Resolve(ctx, text)
		if err != nil {
			failures = append(failures, err)
		}
		for _, addr := range addrs {
			// The name of this host may also have a loopback address.
			if source := advertise.Source(addr); source.IsGlobalUnicast() {
				found.sources = append(found.sources, source)
			}
			if h.is(addr) {
				found.self = true
			} else {
				others = append(others, addr)
			}
		}
	}
	found.onlySelf = len(others) == 0 && len(failures) == 0
	return found, others, failures
}

// is reports whether the agent of this host will answer at an address.
func (h host) is(addr netip.AddrPort) bool {
	local := addr.Addr().IsLoopback() || slices.Contains(h.candidates, addr.Addr())
	return addr == h.advertise || addr == h.bind || local && h.bind.Addr().IsUnspecified() && addr.Port() == h.bind.Port()
}

// askSeeds returns the first seed that accepts the name and the key with its members, or else all failures.
func askSeeds(ctx context.Context, addrs []netip.AddrPort, d decision) (accepted netip.AddrPort, listing gossip.Listing, failures []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	var first sync.Once
	failures = make([]error, len(addrs))
	for i, addr := range addrs {
		running.Go(func() {
			list, err := gossip.ListMembers(ctx, addr, d.invitation.Cluster, d.invitation.Key, seedTimeout)
			if err != nil {
				failures[i] = fmt.Errorf("%s: %w", addr, err)
				return
			}
			first.Do(func() {
				accepted = addr
				listing = list
			})
			cancel()
		})
	}
	running.Wait()
	if accepted.IsValid() {
		return accepted, listing, nil
	}
	return accepted, listing, failures
}

// seedError names the cause of failures. A refusal says more than a seed that is down.
func (h host) seedError(failures []error) error {
	which := "seed"
	if len(h.cfg.RetryJoin) > 0 {
		which = "seed of retry_join in " + h.origins["retry_join"]
	}
	var texts []string
	for _, err := range failures {
		switch {
		case errors.Is(err, gossip.ErrOtherKey):
			return fmt.Errorf("a %s refuses the invitation: %w. The key has been replaced, or the seed belongs to another cluster; "+
				"print a new invitation with 'gossip invite' on a member", which, err)
		case errors.Is(err, gossip.ErrOtherName):
			return fmt.Errorf("a %s refuses the invitation: %w; print a new invitation with 'gossip invite' on a member", which, err)
		}
		texts = append(texts, err.Error())
	}
	return fmt.Errorf("no %s answers (%s); start one, name another member with -seed, or add -no-wait to let the agent keep trying",
		which, strings.Join(phrase.Shorten(texts, 3), "; "))
}

// pause reports false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// inTime also reads the clock, because a connection can time out before its context has ended.
func inTime(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() == nil && (!limited || time.Now().Before(deadline))
}
