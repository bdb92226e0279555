//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// siteStorm is the number of checks of an agent, so that a site has as many as 100 agents in testStorm.
const siteStorm = 100 * stormChecks / siteSize

// sparsely is the time between two questions while all agents are busy.
const sparsely = 50 * time.Millisecond

func appName(k int) string { return fmt.Sprint("app-", k) }

// offerApps registers the services of the storm on all agents.
func (s *site) offerApps() error {
	return each(s.all, func(i int) (err error) {
		for k := 0; k < siteStorm && err == nil; k++ {
			err = s.offer(i, appName(k))
		}
		return err
	})
}

// overflow adds external services of over 1 MiB together.
func (s *site) overflow() (err error) {
	const instances = 1000
	definition := fmt.Appendf(nil, `{"name": %q, "address": "10.9.0.1", "meta": {"a": "%0500d", "b": "%0500d"}}`, appName(siteStorm), 0, 0)
	for i := 0; i < instances && err == nil; i++ {
		_, err = s.agents[0].rpc.ExternalRegister(s.ctx, api.ExternalRegisterRequest{Node: fmt.Sprint("x", i), Definition: definition})
	}
	return err
}

// testOverload lets us change faster than max_rate of ap allows, and then grow beyond max_size of both
// other sites.
func (b *bench) testOverload() error {
	const lowRate = 50
	return b.federate(b.gossip(siteAgents), func(f *federation) error {
		eu, us, ap := f.sites[0], f.sites[1], f.sites[2]
		last := appName(siteStorm-1) + ".service.us"
		if err := errors.Join(us.offerApps(), eu.answers(last, us.addrs(us.all...)), ap.answers(last, us.addrs(us.all...))); err != nil {
			return err
		}
		took, err := eu.changes("db.service", eu, "db", 10)
		if err = errors.Join(err, ap.relink(us.link(fmt.Sprint("max_rate = ", lowRate)))); err != nil {
			return err
		}
		b.add("a local check fails: in DNS of all five agents", "ms", noTarget, took...)

		storm := fmt.Sprintf("storm of %d checks in another site", siteStorm*siteSize)
		began, exported := time.Now(), eu.probe("web0.service.us", sparsely, eu.all...)
		defer exported.stop()
		err = f.unaffected(storm, us.flap, func() error {
			return ap.reports(fmt.Sprintf("storm, with `max_rate = %d`", lowRate), "us", "max_rate")
		})
		if err != nil {
			return err
		}
		_, other := exported.count(began, us.addrs(offering...))
		b.add("storm, with the default limits: changed answers about another service of that site", "", atMost(0), other)

		const large = "its catalog grows above `max_size`"
		return f.unaffected(large, func() error {
			return errors.Join(eu.relink(us.link("max_size = 1")), ap.relink(us.link("max_size = 1")), us.overflow())
		}, func() error { return eu.reports(large, "us", "max_size") })
	}, threeSites...)
}

// flap changes each check of the services of testOverload in each turn of a storm.
func (s *site) flap() error {
	began := time.Now()
	return each(s.all, func(i int) (err error) {
		for k := 0; k < stormTurns*siteStorm && err == nil; k++ {
			s.sleep(time.Until(began.Add(time.Duration(k) * stormTurn / siteStorm)))
			err = s.report(i, appName(k%siteStorm), k/siteStorm)
		}
		return err
	})
}

// unaffected runs all steps at once, and meanwhile observes the local answers in eu and ap.
func (f *federation) unaffected(what string, steps ...func() error) error {
	eu, ap := f.sites[0], f.sites[2]
	began, probes := time.Now(), map[*probe]string{
		eu.probe("web0.query", sparsely, eu.all...):   eu.addrs(offering[1]),
		eu.probe("web0.service", sparsely, eu.all...): eu.addrs(offering[1]),
		ap.probe("web0.service", sparsely, ap.all...): ap.addrs(offering...),
	}
	done := make(chan error, 1)
	go func() { done <- each(steps, func(step func() error) error { return step() }) }()
	var took []float64
	var err error
	for err == nil && (len(done) == 0 || len(took) < 10) {
		var more []float64
		more, err = eu.changes("db.service", eu, "db", 1)
		took = append(took, more...)
	}
	err = errors.Join(err, <-done)
	for p, want := range probes {
		_, other := p.count(began, want)
		eu.sum(what+": changed or missing local answers", atMost(0), other)
	}
	f.add(what+": a local check fails", "ms", noTarget, took...)
	return err
}

// reports waits until a gateway reports a cause for another site, and counts the commands that do not
// name it on an agent that is no gateway.
func (s *site) reports(what, other, cause string) error {
	// The first problem can be a closed connection. If the cause never follows, the commands show that.
	_, _ = s.awaitSite(other, func(other api.Site) bool {
		return other.State != api.SiteUp && strings.Contains(fmt.Sprint(other.Gateways), cause)
	})
	const wait = 5 * time.Second // gateways report details only every two seconds
	silent := 0.0
	for _, command := range []string{"sites", "doctor"} {
		for began := time.Now(); ; s.sleep(500 * time.Millisecond) {
			out, err := s.output(0, exec.CommandContext(s.ctx, s.kind.path, command, "-rpc-addr="+s.agents[0].rpcAddr.String())) //nolint:gosec // the measured program
			if _, failed := errors.AsType[*exec.ExitError](err); err != nil && !failed {
				return err
			}
			if strings.Contains(out, cause) {
				break
			}
			if time.Since(began) > wait {
				fmt.Fprintf(os.Stderr, "bench: %s: gossip %s does not print %q:\n%s", what, command, cause, out)
				silent++
				break
			}
		}
	}
	s.add(what+": of `gossip sites` and `doctor`, those that do not name the cause", "", atMost(0), silent)
	return nil
}

// testMistakes breaks the link from eu to us in three ways, and repairs it.
func (b *bench) testMistakes() error {
	return b.federate(b.gossip(siteAgents), func(f *federation) error {
		eu, us, twin := f.sites[0], f.sites[1], f.sites[2]
		certify := func(valid time.Duration) func() error {
			return func() error { // a certificate is checked only for a new connection
				return errors.Join(us.certify(time.Now().Add(valid)), inTurn(gateways, func(i int) error { return us.restart(i, 0) }))
			}
		}
		relink := func(l link) func() error { return func() error { return eu.relink(l) } }
		for _, m := range []struct {
			what, cause  string
			make, repair func() error
		}{
			{"a wrong token", "token is missing or was refused", relink(link{to: us, token: twin.file("token")}), relink(us.link(""))},
			{"an expired certificate", "certificate has expired", certify(-time.Hour), certify(24 * time.Hour)},
			{"two sites with one name", "two sites have the name us", relink(twin.link("")), relink(us.link(""))},
		} {
			began, p := time.Now(), eu.probe("web0.service.us", sparsely, eu.all...)
			defer p.stop()
			if err := errors.Join(m.make(), eu.reports(m.what, "us", m.cause), m.repair()); err != nil {
				return fmt.Errorf("%s: %w", m.what, err)
			}
			if _, err := eu.awaitSite("us", sound); err != nil {
				return fmt.Errorf("%s: %w", m.what, err)
			}
			_, other := p.count(began, us.addrs(offering...))
			b.add(m.what+": answers that differ from the last copy", "", atMost(0), other)
		}
		return nil
	}, "eu", "us", "us")
}
