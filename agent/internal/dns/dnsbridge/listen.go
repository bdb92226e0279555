package dnsbridge

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/ports"
	"github.com/gossip/gossip/agent/x/errno"
)

// This file opens the sockets, and hands them to the next run, so that lookups wait during a
// restart. handover_linux_test.go tests that.

// address is one address of dns_addr.
type address struct {
	text  string // as configured
	bound string // "" until the server listens on it
	err   error  // why it does not

	vacancy ports.Vacancy // while another program has it, or has just had it
}

// listenInterval is the pause between attempts to listen on a missing address.
const listenInterval = time.Second

// checkAddrs returns an error if an address is invalid, or is that of a recursor.
func checkAddrs(cfg Config) error {
	for _, text := range config.SplitDNSAddr(cfg.Server.Addr) {
		addr, err := config.ExpandDNSAddr(text)
		if err == nil {
			err = cfg.Server.CheckAddr(addr)
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// isMissing reports whether an error means that this host does not have the address.
func isMissing(err error) bool {
	return errors.Is(err, errno.AddrNotAvailable) || errors.Is(err, config.ErrNoAddress)
}

// listen opens the addresses of dns_addr. It is no error if the host does not have an address yet:
// a network bridge for containers may appear long after the agent has started.
func (b *Bridge) listen() error {
	// The server already has an address if its configuration gave it open sockets.
	if given := b.server.Addr(); given != "" {
		b.addrs.Store(&[]address{{text: given, bound: given}})
		return nil
	}

	var addrs []address
	for _, text := range config.SplitDNSAddr(b.cfg.Server.Addr) {
		a := b.open(text)
		switch {
		case isMissing(a.err):
			b.log.Warn("this host does not have a DNS address; waiting for it", "addr", text)
		case errno.IsAddrTaken(a.err) && b.cfg.AwaitTakenAddr:
			b.log.Warn("another program has the default DNS address; waiting for it", "addr", text)
		case errno.IsAddrTaken(a.err):
			return fmt.Errorf("cannot serve DNS on %s: the address is taken (%w); "+
				"choose another with -dns-addr, or disable DNS with -dns-addr=\"\"",
				text, a.err)
		case a.err != nil:
			return fmt.Errorf("cannot serve DNS on %s: %w; choose another address with -dns-addr", text, a.err)
		}
		addrs = append(addrs, a)
	}
	b.addrs.Store(&addrs)
	return nil
}

// open listens on a configured address. It reuses an open socket, because a template can resolve to
// an address that it had earlier.
func (b *Bridge) open(text string) address {
	addr, err := config.ExpandDNSAddr(text)
	if err == nil && !slices.Contains(b.listening, addr) {
		if addr, err = b.bind(addr); err == nil {
			b.listening = append(b.listening, addr)
		}
	}
	return address{text: text, bound: addr, err: err}
}

// resumeLimit is how long queries at inherited sockets wait for a reliable view. Without the wait, each
// upgrade answers them with SERVFAIL (TestRestartLosesNoLookup). Resolvers give up after 5 s.
const resumeLimit = 3 * time.Second

// Release stops answering, and returns the sockets for Config.Inherited of the next run.
func (b *Bridge) Release() []*os.File { return b.server.Release() }

// bind listens on an address, with the sockets of the last run if they have it.
func (b *Bridge) bind(addr string) (string, error) {
	if bound, ok := b.server.Adopt(addr, b.cfg.Inherited, b.resumed.Done()); ok {
		return bound, nil
	}
	bound, err := b.server.Listen(addr)
	if errno.IsAddrTaken(err) {
		// An inherited socket may be in the way: 127.0.0.1 of the last run blocks a new 0.0.0.0.
		for _, f := range b.cfg.Inherited {
			_ = f.Close()
		}
		return b.server.Listen(addr)
	}
	return bound, err
}

// hasMoved reports whether a template has led to an address that this host no longer has.
func (a address) hasMoved() bool {
	bound, err := netip.ParseAddrPort(a.bound)
	if !a.isTemplate() || err != nil || bound.Addr().IsUnspecified() {
		return false
	}
	own, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(own, func(one net.Addr) bool {
		network, ok := one.(*net.IPNet)
		return ok && network.IP.Equal(bound.Addr().AsSlice())
	})
}

func (a address) isTemplate() bool { return strings.Contains(a.text, "{{") }

// mayChange reports whether an address could not be opened yet, or comes from a template.
func (a address) mayChange() bool { return a.err != nil || a.isTemplate() }

// followAddrs opens addresses that appear or change. It returns when no address can change any more,
// or when the bridge is closed.
func (b *Bridge) followAddrs() {
	for slices.ContainsFunc(*b.addrs.Load(), address.mayChange) {
		if life.Sleep(b.ctx, listenInterval) != nil {
			return
		}

		addrs := slices.Clone(*b.addrs.Load())
		for i, was := range addrs {
			if was.err == nil && !was.hasMoved() {
				continue // the address is open, and the host still has it
			}
			if b.awaitsOtherProgram(was) && !addrs[i].vacancy.Observe(time.Now(), ports.Taken(was.text)) {
				continue
			}

			current := b.open(was.text)
			addrs[i] = current
			switch {
			case current.err == nil && was.err == nil && current.bound == was.bound:
				// The template still resolves to the same address, so there is nothing to log.
			case current.err == nil:
				b.logAddr(current.bound)
			case was.err == nil || current.err.Error() != was.err.Error():
				// Each error is logged once, not at each attempt.
				b.log.Error("cannot serve DNS on an address; trying again", "addr", was.text, "error", current.err)
			}
		}
		b.addrs.Store(&addrs)
	}
}

func (b *Bridge) awaitsOtherProgram(a address) bool {
	return b.cfg.AwaitTakenAddr && errno.IsAddrTaken(a.err)
}

// TakenAddr returns the default address while the server waits for another program to free it, or "".
func (b *Bridge) TakenAddr() string {
	addrs := *b.addrs.Load()
	if i := slices.IndexFunc(addrs, b.awaitsOtherProgram); i >= 0 {
		return addrs[i].text
	}
	return ""
}

func (b *Bridge) logAddr(addr string) {
	b.log.Info("serving DNS", "addr", addr, "zone", b.zone.Load().Origin())
}

// Addrs returns the addresses that the server listens on, in the configured order.
func (b *Bridge) Addrs() (list []string) {
	for _, a := range *b.addrs.Load() {
		if a.err == nil {
			list = append(list, a.bound)
		}
	}
	return list
}

// Addr returns the first of Addrs, or "".
func (b *Bridge) Addr() string {
	if list := b.Addrs(); len(list) > 0 {
		return list[0]
	}
	return ""
}

// Waiting returns the addresses that the server does not listen on yet, each with the reason.
func (b *Bridge) Waiting() (list []string) {
	for _, a := range *b.addrs.Load() {
		if isMissing(a.err) {
			list = append(list, a.text+" (not an address of this host)")
		} else if errno.IsAddrTaken(a.err) {
			list = append(list, a.text+" (taken by another program)")
		} else if a.err != nil {
			list = append(list, fmt.Sprintf("%s (%v)", a.text, a.err))
		}
	}
	return list
}

// notifySource returns the source address for NOTIFY: the first that other hosts can reach, or else
// the first. Secondaries accept NOTIFY only from their primary.
func (b *Bridge) notifySource() (source netip.Addr) {
	for _, a := range *b.addrs.Load() {
		text := a.bound
		if a.err != nil {
			text = a.text
		}
		addr, _ := netip.ParseAddrPort(text) // for a template without a result, the system chooses
		if !addr.Addr().IsLoopback() {
			return addr.Addr()
		}
		if !source.IsValid() {
			source = addr.Addr()
		}
	}
	return source
}
