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
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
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

// survey finds the routes to the seeds. For a host that joins, it also waits up to opts.Timeout
// until a seed accepts the invitation, and no other live member has the name of this host. With
// NoWait, it asks once, and returns no error.
func (h host) survey(ctx context.Context, d decision, opts Options) (survey, error) {
	if d.role == joiner && opts.NoStart {
		return survey{}, nil // the files may be for a machine image that runs elsewhere
	}
	limited, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()

	// A seed may be a command that prints addresses. Only the agent's system account may run such a
	// command, so these addresses stay unknown here.
	hasCommands := slices.ContainsFunc(d.seeds, config.IsSeedCommand)
	var lastErr error
	for {
		found, others, failures := h.resolve(limited, d.seeds)
		found.onlySelf = found.onlySelf && !hasCommands
		if d.role == founder || found.onlySelf {
			return found, nil // there is no member to ask
		}

		addr, listing, refusals := askSeeds(limited, others, d)
		other, listed := listing.Members[h.node]
		nameTaken := listed && !h.isOwnAddress(other)
		found.site = listing.Site
		if opts.NoWait {
			if nameTaken {
				opts.Note(fmt.Sprintf("The live member at %s has the name %q. "+
					"This host joins when that member has stopped.", other, h.node))
			}
			return found, nil
		}

		failures = append(failures, refusals...)
		err := h.seedError(failures)
		switch {
		case nameTaken:
			// Keep trying, because that member may stop.
			err = fmt.Errorf("the live member at %s has the name %q; if that is another host, give this one a name with -node. "+
				"To replace it, add -no-wait: this host then joins when that member has stopped", other, h.node)
		case addr.IsValid():
			// A seed has accepted the invitation.
			return survey{sources: []netip.Addr{advertise.Source(addr)}, site: found.site}, nil
		case errors.Is(err, gossip.ErrRefused):
			// The key or the name of the cluster is wrong, so waiting does not help.
			return survey{}, err
		case hasCommands:
			// No listed seed answers, but the agent may find others with the command.
			return found, nil
		}

		// Tell the user at once why the command waits.
		isFirstFailure := lastErr == nil
		if isFirstFailure && InTime(limited) {
			opts.Note(fmt.Sprintf("Waiting up to %v: %v.", opts.Timeout, err))
		}

		// An attempt that the timeout has interrupted must not hide the real failure before it.
		if isFirstFailure || InTime(limited) {
			lastErr = err
		}
		if life.Sleep(limited, seedPause) != nil {
			return survey{}, lastErr
		}
	}
}

// resolve looks up the seeds, except for commands, without contacting them. It returns the routes
// to them, the addresses that are other hosts, and the errors of failed lookups.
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
			// Leave out routes over loopback: the name of this host may also have such an address.
			if source := advertise.Source(addr); source.IsGlobalUnicast() {
				found.sources = append(found.sources, source)
			}
			if h.isOwnAddress(addr) {
				found.self = true
			} else {
				others = append(others, addr)
			}
		}
	}
	found.onlySelf = len(others) == 0 && len(failures) == 0
	return found, others, failures
}

// isOwnAddress reports whether the agent of this host will answer at an address.
func (h host) isOwnAddress(addr netip.AddrPort) bool {
	local := addr.Addr().IsLoopback() || slices.Contains(h.candidates, addr.Addr())
	boundByWildcard := local && h.bind.Addr().IsUnspecified() && addr.Port() == h.bind.Port()
	return addr == h.advertise || addr == h.bind || boundByWildcard
}

// askSeeds asks all seeds for their members at once. It returns the first that accepts the cluster
// name and the key, with its answer. If none does, accepted is invalid, and each seed has a
// failure.
func askSeeds(
	ctx context.Context, addrs []netip.AddrPort, d decision,
) (accepted netip.AddrPort, listing gossip.Listing, failures []error) {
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

// seedError returns one error for the failures of all seeds. A refusal takes precedence, because it
// says more than a seed that is down.
func (h host) seedError(failures []error) error {
	which := "seed"
	if len(h.cfg.RetryJoin) > 0 {
		which = "seed of retry_join in " + h.origins["retry_join"]
	}

	var texts []string
	for _, err := range failures {
		switch {
		case errors.Is(err, gossip.ErrOtherKey):
			return fmt.Errorf("a %s refuses the invitation: %w. "+
				"The key has been replaced, or the seed belongs to another cluster; "+
				"print a new invitation with '%s' on a member", which, err,
				suggest.Command("gossip invite"))
		case errors.Is(err, gossip.ErrOtherName):
			return fmt.Errorf("a %s refuses the invitation: %w; "+
				"print a new invitation with '%s' on a member", which, err,
				suggest.Command("gossip invite"))
		}
		texts = append(texts, err.Error())
	}
	return fmt.Errorf("no %s answers (%s); start one, name another member with -seed, "+
		"or add -no-wait to let the agent keep trying",
		which, strings.Join(phrase.Shorten(texts, 3), "; "))
}

// InTime reports whether ctx still has time. It also reads the clock, because a connection can time
// out before its context has ended.
func InTime(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() == nil && (!limited || time.Now().Before(deadline))
}
