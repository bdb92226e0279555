package main

import (
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// forTokens gives a fleet tokens of the cluster instead of a file.
func forTokens(f *fleet) {
	invited(f)
	f.webs = 2
	f.tokens = false
	f.storage = persistent
	f.newHosts = 0
}

// clusterToken creates a token that may write the keys below app/.
func (d *drill) clusterToken(h *host, name string) string {
	return strings.TrimSpace(d.gossip(h, "token", "new", name, "-level", "write", "-key-prefix", "app/"))
}

// accepts reports whether the agent answers a request with a token.
func (n *namespace) accepts(token string) bool {
	status, _, _ := n.get(httpAddr, "/v1/kv/app/only-prod?token="+token) // an error accepts nothing
	return status == http.StatusOK
}

func (d *drill) requireToken(token string) {
	for _, h := range d.members(d.prod) {
		if h.agent != nil && !h.ns.accepts(token) {
			d.failOn(&oracle.Finding{Kind: oracle.FailedRequest, Host: h.id, Text: "refuses a valid token"})
		}
	}
}

// tryRevoked uses a token on a host until stop is called. revoked returns the time of the
// revocation, or zero before it. refused is called after each request that the agent does not
// accept.
func (d *drill) tryRevoked(h *host, token string, revoked func() time.Time, refused func()) (stop func()) {
	return every(busyInterval, func() {
		asked := time.Now()
		if h.ns.accepts(token) {
			d.failOn(oracle.Accepted(h.id, asked, revoked()))
		} else {
			refused()
		}
	})
}

// revokeToken revokes a token on one host, while the agent of another one is down. The live agents
// must refuse the token within oracle.Revocation, and the absent one from its start. A second token
// must keep working.
func revokeToken(d *drill) {
	d.boot(d.newHosts(d.prod, 1)...)
	d.settle()
	hosts := d.shuffled(d.members(d.prod))
	token := d.clusterToken(hosts[0], "old")
	other := d.clusterToken(hosts[1], "new")
	d.requireToken(token)

	absent := d.pick(d.webs())
	d.stop(absent)
	live := without(hosts, absent)
	d.awaitLoss(live[0], absent.name) // until then, token rm would report that this host has not confirmed

	// The revocation counts from the first refusal by any agent, or else from the end of the
	// command.
	var (
		mu    sync.Mutex
		first time.Time
		stops []func()
	)
	revokedAt := func() time.Time {
		mu.Lock()
		defer mu.Unlock()
		return first
	}
	markRevoked := func() {
		mu.Lock()
		defer mu.Unlock()
		if first.IsZero() {
			first = time.Now()
		}
	}

	for _, h := range live {
		stops = append(stops, d.tryRevoked(h, token, revokedAt, markRevoked))
	}
	d.gossip(live[0], "token", "rm", "old")
	markRevoked()
	d.pause(2 * oracle.Revocation)

	stops = append(stops, d.tryRevoked(absent, token, revokedAt, func() {}))
	d.start(absent)
	d.verify(absent)
	for _, stop := range stops {
		stop()
	}
	d.requireToken(other)
}

// stored are the commands that list what a backup must bring back, besides the values of entries.
var stored = [][]string{
	{"token", "ls"},
	{"kv", "export", "_failover/"},
	{"service", "ls", "-all", "db"},
	{"kv", "export", "_protect/"},
	{"keys", "-list"},
}

func (d *drill) listStored(h *host) (lists []string) {
	for _, args := range stored {
		lists = append(lists, d.gossip(h, args...))
	}
	return lists
}

// checkRestored requires that a host has what the cluster had at the time of the backup. before is
// the result of listStored at that time. valid and revoked are tokens that must have stayed so.
func (d *drill) checkRestored(h *host, before []string, valid, revoked string) {
	for i, now := range d.listStored(h) {
		if now != before[i] {
			d.step(h, "# gossip %s has printed\n%s\nand now prints\n%s", strings.Join(stored[i], " "), before[i], now)
			d.failOn(&oracle.Finding{
				Kind: oracle.LostEntry,
				Host: h.id,
				Text: "lacks a part of the backup: " + strings.Join(stored[i], " "),
			})
		}
	}

	d.requireToken(valid)
	for _, m := range d.members(d.prod) {
		if m.ns.accepts(revoked) {
			d.failOn(&oracle.Finding{
				Kind: oracle.RevokedToken,
				Host: m.id,
				Text: "accepts a token that was revoked before the backup",
			})
		}
	}

	// The key was protected, so a plain write must fail.
	if d.try(h, "kv", "put", "release", "v2").Code == 0 {
		d.failOn(&oracle.Finding{Kind: oracle.LostEntry, Host: h.id, Text: "has lost the protection of release"})
	}
}

// restoreAll makes a backup with tokens, a failover rule, an external service and a protected key.
// It restores the backup into the running cluster after an accident, and again after the loss of
// all hosts.
func restoreAll(d *drill) {
	hosts := d.shuffled(d.members(d.prod))
	h := hosts[0]
	valid := d.clusterToken(h, "deploy")
	revoked := d.clusterToken(h, "former")
	d.gossip(h, "token", "rm", "former")
	d.gossip(h, "failover", "set", "cache", "-to", "us")
	d.gossip(h, "service", "register", "-external=managed", "-name=db", "-address=10.9.0.1", "-port=5432")
	d.gossip(h, "kv", "put", "-protect", "release", "v1")
	before := d.listStored(h)
	entries := d.backUp(h).entries
	file := d.stage.Path("prod.backup")
	d.gossip(h, "backup", file)

	// restore runs gossip restore on h. changed lists the keys that differ from the backup. The
	// oracle expects a write only for these, so it fails the drill if a handler runs for another
	// key. The writes count as confirmed once the command has ended.
	restore := func(h *host, changed []string, args ...string) {
		for _, key := range changed {
			report := d.oracle.Write(d.prod.id, key, entries[key], time.Now())
			defer report(oracle.Confirmed)
		}
		d.gossip(h, append([]string{"restore", "-yes", file}, args...)...)
	}

	d.step(nil, "# the accident")
	d.put(h, "app/db")
	d.remove(h, "app/flag")
	d.gossip(h, "failover", "delete", "cache")
	d.settle()

	restore(hosts[1], []string{"app/db", "app/flag"})
	restore(hosts[2], nil) // a second restore must change nothing
	d.settle()
	d.checkRestored(h, before, valid, revoked)

	d.destroyAll(hosts)

	if d.chanceUnlessFixed(2) { // a boot script starts them with the old invitation
		d.boot(hosts...)
		restore(h, nil, "-found")
	} else { // new machines: the backup sets up the first, which then invites the others
		for _, replaced := range hosts {
			replaced.addr = d.newAddress()
		}
		d.powerOn(h)
		d.setUpHost(h, "restore", "-yes", file)
		h.settings = d.prod.settings
		d.configure(h, h.settings)
		d.start(h)
		restore(h, nil, "-found")
		d.prod.settings.invitation = d.invite(h)
		d.boot(hosts[1:]...)
	}

	d.awaitReady(hosts...)
	d.awaitWebs()
	d.installBalancer()
	d.settle()
	d.checkRestored(hosts[1], before, valid, revoked)
}

// destroyAll powers off the hosts and the load balancer, and deletes their data and settings.
func (d *drill) destroyAll(hosts []*host) {
	d.step(nil, "# all hosts are destroyed")
	d.powerOff(hosts...)
	d.killBalancer()
	for _, h := range hosts {
		d.wipe(h)
		d.must(os.RemoveAll(d.path(h, configDir)))
		h.settings = settings{}
	}
	d.must(os.RemoveAll(d.path(d.edge, "lbsync")))
}
