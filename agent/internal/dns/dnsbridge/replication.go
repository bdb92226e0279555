package dnsbridge

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver/notify"
	"github.com/gossip/gossip/dnsserver/transfer"
	"github.com/gossip/gossip/dnsserver/tsig"
	"github.com/gossip/gossip/dnsserver/update"
)

// replication copies the zone to other DNS servers: by zone transfers, NOTIFY and dynamic updates.
type replication struct {
	bridge      *Bridge
	keys        atomic.Pointer[tsig.Keyring]
	transfers   *transfer.Server
	offered     atomic.Bool                     // a rule allows transfers
	notifier    atomic.Pointer[notify.Notifier] // nil before start and after close
	secondaries atomic.Pointer[[]notify.Secondary]
	updater     *update.Updater // nil without dns_update_server
}

// peers are the keys, and the servers that use them.
type peers struct {
	file        string
	keys        *tsig.Keyring
	rules       []transfer.Rule
	secondaries []notify.Secondary
	update      *tsig.Key // nil: none
}

// newReplication prepares zone transfers, and dynamic updates if dns_update_server is set. Nothing
// is sent before start.
func newReplication(b *Bridge) (*replication, error) {
	cfg := b.cfg.Replication
	p, err := newPeers(cfg)
	if err != nil {
		return nil, err
	}

	r := &replication{bridge: b, transfers: transfer.New(transfer.Config{Source: b.zoneForSecondaries, Log: b.log})}
	if cfg.UpdateServer != "" {
		server, err := hostPort(cfg.UpdateServer)
		if err != nil {
			return nil, fmt.Errorf("dns_update_server: %w", err)
		}
		r.updater, err = update.New(update.Config{
			Server:   server,
			Zone:     cfg.UpdateZone,
			Name:     cmp.Or(cfg.UpdateName, cfg.UpdateZone),
			Owner:    cfg.UpdateOwner,
			Source:   b.reliableZone,
			Distrust: r.distrust,
			Log:      b.log,
			Guard:    newRemovals(b.cfg.StaleLimit, func() []*view.Member { return b.store.Load().Nodes() }),
		})
		if err != nil {
			return nil, fmt.Errorf("dns_update_server: %w", err)
		}
	}

	r.setPeers(p)
	return r, nil
}

// newPeers reads the TSIG keys, and parses the settings for transfers, NOTIFY and updates. It returns
// an error if a setting names a key that the file lacks.
func newPeers(cfg config.Replication) (p peers, err error) {
	p.file = cfg.Keys
	if p.file != "" {
		if p.keys, err = tsig.Load(textfile.ReadFile, cfg.Keys); err != nil {
			return p, err
		}
	}

	for _, text := range cfg.Transfer {
		rule, err := transfer.ParseRule(text)
		if err == nil && rule.Key != "" {
			_, err = p.key(rule.Key)
		}
		if err != nil {
			return p, fmt.Errorf("dns_transfer: %w", err)
		}
		p.rules = append(p.rules, rule)
	}

	for _, text := range cfg.Notify {
		secondary, err := p.secondary(text)
		if err != nil {
			return p, fmt.Errorf("dns_notify: %q: %w", text, err)
		}
		p.secondaries = append(p.secondaries, secondary)
	}

	if cfg.UpdateServer != "" && cfg.UpdateKey != "" {
		if p.update, err = p.key(cfg.UpdateKey); err != nil {
			return p, fmt.Errorf("dns_update_key: %w", err)
		}
	}
	return p, nil
}

// secondary parses HOST[:PORT], optionally followed by " key=NAME" to sign messages.
func (p *peers) secondary(text string) (s notify.Secondary, err error) {
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > 2 {
		return s, errors.New("write HOST[:PORT], or HOST[:PORT] key=NAME")
	}
	s.Addr, err = hostPort(words[0])
	if err != nil || len(words) == 1 {
		return s, err
	}
	name, ok := strings.CutPrefix(words[1], "key=")
	if !ok {
		return s, fmt.Errorf("%q is not key=NAME", words[1])
	}
	s.Key, err = p.key(name)
	return s, err
}

func (p *peers) key(name string) (*tsig.Key, error) {
	if key, ok := p.keys.Key(name); ok {
		return key, nil
	}
	if p.keys == nil {
		return nil, fmt.Errorf("there is no key %q, as dns_tsig_keys names no file", name)
	}
	return nil, fmt.Errorf("there is no key %q in %s, only %s", name, p.file, strings.Join(p.keys.Names(), ", "))
}

// hostPort adds the default port to HOST[:PORT].
func hostPort(text string) (string, error) {
	host, port, err := config.SplitHostPort(text, 53)
	malformedHost := strings.ContainsAny(host, ":/ ") && net.ParseIP(host) == nil
	if err != nil || port == 0 || host == "" || malformedHost {
		return "", fmt.Errorf("%q is not HOST[:PORT]", text)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port))), nil
}

// active reports whether other servers may have a copy of the zone.
func (r *replication) active() bool {
	return r.updater != nil || r.offered.Load() || len(*r.secondaries.Load()) > 0
}

// setPeers replaces keys and access rules. Transfers in progress are not interrupted.
func (r *replication) setPeers(p peers) {
	r.keys.Store(p.keys)
	r.transfers.SetRules(p.rules)
	r.offered.Store(len(p.rules) > 0)
	r.secondaries.Store(&p.secondaries)
	if n := r.notifier.Load(); n != nil {
		n.SetSecondaries(p.secondaries)
	}
	if r.updater != nil {
		r.updater.SetKey(p.update)
	}
}

// start starts notifications and updates. source is the local address for NOTIFY.
func (r *replication) start(source netip.Addr) {
	cfg := notify.Config{
		Source:      r.bridge.zoneForSecondaries,
		Advance:     r.bridge.advance,
		Secondaries: *r.secondaries.Load(),
		Local:       source,
		Log:         r.bridge.log,
	}
	r.notifier.Store(notify.Start(cfg))
	if r.updater != nil {
		r.updater.Start()
	}
}

// changed reports a new version of the zone.
func (r *replication) changed() {
	if n := r.notifier.Load(); n != nil {
		n.Changed()
	}
	if r.updater != nil {
		r.updater.Changed()
	}
}

// close stops everything and waits for it.
func (r *replication) close() {
	if n := r.notifier.Swap(nil); n != nil {
		n.Close()
	}
	if r.updater != nil {
		r.updater.Close()
	}
}

// distrust returns why the zone may lack members; "" if it is reliable.
func (r *replication) distrust() string {
	c := r.bridge.store.Load().Confidence
	switch {
	case c.Isolated && !c.Remaining:
		return "the agent appears isolated"
	case c.Stale:
		return "the agent that reports the members cannot be reached"
	}
	return ""
}

// counts returns the counters of transfers, NOTIFY and updates, for each of them that is configured.
// The keys are the names in docs/reference/dns/server.md.
func (r *replication) counts() map[string]uint64 {
	m := map[string]uint64{}
	if r.offered.Load() {
		s := r.transfers.Stats()
		m["transfers_full"] = s.Full
		m["transfers_incremental"] = s.Incremental
		m["transfers_fallback"] = s.Fallback
		m["transfers_refused"] = s.Refused + s.Busy
		m["transfers_failed"] = s.Failed
	}
	if n := r.notifier.Load(); n != nil && len(*r.secondaries.Load()) > 0 {
		s := n.Stats()
		m["notifies_sent"] = s.Sent
		m["notifies_answered"] = s.Answered
		m["notifies_failed"] = s.Failed
	}
	if r.updater != nil {
		s := r.updater.Stats()
		m["updates"] = s.Updates
		m["update_records"] = s.Records
		m["update_failures"] = s.Failures
	}
	return m
}

// gauges returns the present values by the names in docs/reference/dns/server.md.
func (r *replication) gauges() map[string]int {
	m := map[string]int{}
	if r.offered.Load() {
		m["journal_changes"] = r.transfers.Stats().Versions
	}
	if len(*r.secondaries.Load()) > 0 {
		m["secondaries_behind"] = len(r.secondariesBehind())
	}
	if r.updater != nil {
		s := r.updater.Stats()
		m["update_names"] = s.Names
		m["update_pending"] = s.Pending
		m["update_held"] = s.Held
		m["update_foreign"] = s.Foreign
		m["update_rejected"] = s.Rejected
		m["update_blocked"] = 0
		if s.Blocked {
			m["update_blocked"] = 1
		}
	}
	return m
}

// secondariesBehind describes the servers of dns_notify that lack a change.
func (r *replication) secondariesBehind() []string {
	n := r.notifier.Load()
	if n == nil {
		return nil
	}
	return n.Behind()
}

// updateError returns the error of the last update; "" if it succeeded.
func (r *replication) updateError() string {
	if r.updater == nil {
		return ""
	}
	return r.updater.Stats().Error
}
