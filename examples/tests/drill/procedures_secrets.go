package main

import (
	"encoding/json"
	"strings"
	"time"
)

func nameCluster(d *drill) {
	s := d.prod.settings
	s.name = "prod"
	d.switchTo(s)
}

// switchTo gives prod a name or key that its running agents reject. The right way is to restart all
// agents at once; a careless operator forgets one.
func (d *drill) switchTo(s settings) {
	c := d.prod
	hosts := d.shuffled(d.members(c))
	old := c.settings
	c.settings = s

	// Half of the operators restart host by host instead, and return to the old settings if gossip
	// reports a fault. So does each operator whose fleet would lose its entries if all agents stopped.
	if d.chance(2) || !d.fleet.keepsData() {
		d.mistake("the change is rolled out like any other", func() {
			c.settings = old
			for _, h := range d.members(c) {
				if h.settings != old {
					d.restart(h)
				}
			}
		})
		d.roll(hosts)
		d.undoMistake = nil // a roll that has reached its end is not undone
		return
	}

	// At least one host with a disk is not forgotten.
	candidates := without(hosts, withDisk(hosts)[0])
	forgotten := d.pick(candidates)
	if d.fleet.careless {
		d.mistake(forgotten.id+" is forgotten", func() { d.restart(forgotten) })
		hosts = without(hosts, forgotten)
	}
	d.restart(hosts...)
	d.disturb(hosts[0])
	d.awaitReady(hosts...)
}

// encryptCluster encrypts a running cluster in three rounds of restarts, one for each encrypt_mode.
func encryptCluster(d *drill) {
	c := d.prod
	c.settings.keys = d.newKeyring()
	modes := []string{"accept", "send", "require"}

	// In one round, a careless operator skips one host, or gives it a wrong key.
	faultyRound := pick(d.random, modes...)
	victim := d.pick(d.members(c))
	getsWrongKey := d.chance(2)
	otherKeyring := d.newKeyring()

	for _, mode := range modes {
		c.settings.encryptMode = mode
		hosts := d.shuffled(d.members(c))
		if d.fleet.careless && mode == faultyRound {
			hosts = without(hosts, victim)
			correct := func() { d.restart(victim) }
			if getsWrongKey {
				d.mistake(victim.id+" gets another key", correct)
				s := c.settings
				s.keys = otherKeyring
				d.stop(victim)
				d.configure(victim, s)
				d.start(victim)
				d.verify(victim)
			} else {
				d.mistake(victim.id+" misses the round "+mode, correct)
			}
		}
		d.roll(hosts)
	}
}

// forRotation gives invited hosts disks: without one, a restart brings the key of the invitation back.
func forRotation(f *fleet) {
	f.keyed = true
	if f.invited {
		f.storage = persistent
	}
}

// rotateKey replaces the gossip key with the three steps of gossip keys: install, use and remove. A
// key in the settings is replaced by a restart instead.
func rotateKey(d *drill) {
	c := d.prod
	if d.fleet.keyInSettings {
		s := c.settings
		s.keys = d.newKeyring()
		d.switchTo(s)
		return
	}

	var old []string
	d.must(json.Unmarshal([]byte(c.settings.keys), &old))
	hosts := d.shuffled(d.members(c))
	key := d.newKey()
	h := hosts[0]
	absent := hosts[1]

	// A careless operator begins while one agent is stopped.
	if d.fleet.careless {
		d.stop(absent)
		if d.fleet.leaveOnTerminate {
			// The host has left the cluster. It returns after the rotation, and first gets the
			// current keyring file, as the manual says.
			defer func() {
				d.configure(absent, c.settings)
				d.start(absent)
				d.verify(absent)
			}()
		} else {
			d.mistake("the agent of "+absent.id+" is down", func() {
				d.start(absent)
				d.verify(absent)
			})
		}
	}

	for _, step := range [][]string{{"keys", "-install", key}, {"keys", "-use", key}, {"keys", "-remove", old[0]}} {
		d.runKeyStep(h, step, key)
		d.recordKeyring(c, h)
		d.disturb(h)
		d.awaitReady(without(d.members(c), absent)...)
	}

	d.restart(h) // the agent must start with the keyring file that it has saved
	d.verify(h)
}

// runKeyStep repeats a command of a key rotation until it succeeds. After each failure, the
// operator corrects any mistake, and installs newKey again.
func (d *drill) runKeyStep(h *host, args []string, newKey string) {
	for d.try(h, args...).Code != 0 {
		corrected := d.correctMistake()
		if !corrected && time.Now().After(d.oracle.Due()) {
			d.failStuck(h, "cannot replace the key")
		}
		time.Sleep(time.Second)
		d.try(h, "keys", "-install", newKey)
	}
}

// recordKeyring is called after the running agents have rewritten their keyring files. It copies
// the keys of h into the settings of these hosts, and into the cluster's settings for new hosts.
func (d *drill) recordKeyring(c *cluster, h *host) {
	c.settings.keys = d.readKeyring(h)
	if d.fleet.invited {
		c.settings.invitation = d.invite(h)
	}
	for _, m := range d.members(c) {
		if m.agent != nil {
			m.settings.keys = c.settings.keys
			m.settings.invitation = c.settings.invitation
		}
	}
}

// rotateTokens replaces the tokens of the operator and of gossip-lbsync: the hosts get the new
// ones, the clients switch, and the old ones are removed. A careless operator forgets a host in the
// first step.
func rotateTokens(d *drill) {
	forgotten := d.pick(d.members(d.prod))
	distribute := func(skip ...*host) {
		d.step(nil, "copy the tokens file to the hosts")
		for _, h := range without(d.members(d.prod), skip...) {
			d.installTokens(h)
		}
	}

	operator := d.newToken("operator-2", "operate")
	balancer := d.newToken("balancer-2", "write")
	if d.fleet.careless {
		d.mistake(forgotten.id+" does not get the new tokens file", func() { distribute() })
		distribute(forgotten)
	} else {
		distribute()
	}
	d.disturb(d.edge)

	d.step(nil, "give the new tokens to the operator and to gossip-lbsync")
	old := d.write("old.token", d.read(d.stage.Path(operatorToken)))
	d.write(operatorToken, operator)
	d.write(balancerToken, balancer)
	d.restartSync()
	d.tryEverywhere(nil, wantAccepted)

	d.tool("token", "rm", "operator", "-tokens-file", d.stage.Path(tokensFile))
	d.tool("token", "rm", "balancer", "-tokens-file", d.stage.Path(tokensFile))
	distribute()
	d.tryEverywhere([]string{"GOSSIP_TOKEN_FILE=" + old}, wantRefused)
	d.boot(d.newHosts(d.prod, 1)...) // the load balancer must still follow
}

// rotateCertificates replaces the certificate authority: all trust both authorities, the clients
// and then the hosts get new certificates, and the old authority is removed. A careless operator
// forgets a host in the first step.
func rotateCertificates(d *drill) {
	forgotten := d.pick(d.members(d.prod))
	old := d.authority
	next := d.newAuthority()
	// distribute gives the hosts the current ca.pem, and a certificate of d.authority.
	distribute := func(skip ...*host) {
		for _, h := range without(d.members(d.prod), skip...) {
			d.installCertificate(h)
		}
	}

	d.step(nil, "add the new authority to ca.pem of the hosts and clients")
	d.write(caFile, old.pem+next.pem)
	if d.fleet.careless {
		d.mistake(forgotten.id+" does not get the new ca.pem", func() { distribute() })
		distribute(forgotten)
	} else {
		distribute()
	}
	d.disturb(d.edge)

	d.step(nil, "give the clients certificates of the new authority")
	d.authority = next
	d.issue(next, "client")
	d.issue(old, "old-client")
	d.restartSync()
	d.tryEverywhere(d.tlsEnv("client"), wantAccepted)

	d.step(nil, "give the hosts certificates of the new authority, then remove the old one")
	distribute() // the new certificates
	d.write(caFile, next.pem)
	distribute() // ca.pem without the old authority
	d.tryEverywhere(d.tlsEnv("client"), wantAccepted)
	d.tryEverywhere(d.tlsEnv("old-client"), wantRefused)

	d.restart(d.edge) // gossip-lbsync has to connect again
	d.verify(d.edge)
	d.boot(d.newHosts(d.prod, 1)...) // the load balancer must still follow
}

// The results that tryEverywhere can require.
const (
	wantAccepted = true
	wantRefused  = false
)

// tryEverywhere requires that all agents accept, or refuse, a client with this environment.
func (d *drill) tryEverywhere(env []string, accept bool) {
	const notice = 3 * time.Second // agents read changed files within a second
	for _, h := range d.members(d.prod) {
		d.step(h, "%s", strings.TrimSpace(strings.Join(env, " ")+" gossip members"))
		d.oracle.Acted(time.Now())
		start := time.Now()
		for {
			late := time.Now().After(d.oracle.Due())
			r := d.run(h, env, "gossip", "members")
			if accepted := r.Code == 0; accepted == accept {
				break
			}

			// An operator who has made a mistake does not wait for the oracle's deadline.
			noticesMistake := time.Since(start) > notice && d.undoMistake != nil
			if late || noticesMistake {
				d.step(h, "# exit code %d: %s", r.Code, r.Stderr)
				if !d.correctMistake() {
					d.failStuck(h, "has not applied the changed files")
				}
			}
			time.Sleep(500 * time.Millisecond)
		}
	}
}
