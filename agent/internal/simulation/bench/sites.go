//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/api"
)

var threeSites = []string{"eu", "us", "ap"}

// finePollEvery is the time between two questions where milliseconds count.
const finePollEvery = 5 * time.Millisecond

func (b *bench) testRemote() error {
	return b.federated(func(f *federation) error { return untilError(f.remoteChange, f.remoteQuestion) }, threeSites...)
}

// remoteChange measures how long a failed check takes to reach DNS in another site.
func (f *federation) remoteChange() error {
	eu := f.sites[0]
	us := f.sites[1]
	took, err := eu.changes("web0.service.us", us, "web0", 20)
	if err != nil {
		return err
	}
	goal := atMost(ms(roundTrip) + 50)
	eu.add("a check fails in another site: in DNS of all five agents", "ms", goal, took...)
	eu.add("the slowest of these 20", "ms", goal, slices.Max(took))
	return nil
}

// changes lets an instance of a service in the site origin fail and recover, n times. For each
// failure, it returns the milliseconds until all agents of s answer a DNS query for name without
// the instance.
func (s *site) changes(name string, origin *site, service string, n int) (took []float64, err error) {
	interval := finePollEvery
	if s.kind.label == consul { // it forwards each question through three agents, which share the processors
		interval = pollEvery
	}
	p := s.probe(name, interval, s.all...)
	defer p.stop()

	// The two agents in offering have an instance each. The second fails, so that only the first is left.
	for range n {
		if _, err := p.await(origin.addrs(offering...)); err != nil {
			return nil, err
		}
		s.sleep(150*time.Millisecond + rand.N(100*time.Millisecond)) //nolint:gosec // any moment between two timers

		began := time.Now()
		if err := origin.setCheck(offering[1], service, checkFails); err != nil {
			return nil, err
		}
		last, err := p.await(origin.addrs(offering[0]))
		recoverErr := origin.setCheck(offering[1], service, checkPasses)
		if err = errors.Join(err, recoverErr); err != nil {
			return nil, err
		}
		took = append(took, ms(last.received.Sub(began)))
		s.sleep(150 * time.Millisecond)
	}
	return took, nil
}

// testFailover kills the agent of the last local instance, and then cuts the next site off. It
// mostly waits, so both programs run at the same time.
func (b *bench) testFailover() error {
	measure := func(f *federation) error {
		eu := f.sites[0]
		trials := min(5, b.set.trials)
		var balanced *probe // requests through HAProxy; nil for Consul, or without HAProxy
		if eu.kind.label == consul {
			trials = 1 // it takes up to two minutes
		} else {
			var stop func()
			var err error
			if balanced, stop, err = f.balance(); err != nil {
				return err
			}
			defer stop()
		}

		for trial := range trials {
			if trial > 0 {
				// Undo the faults of the previous trial: reconnect the site, and restart the agent.
				f.net.Cut(-1)
				_, err := eu.awaitSite("us", siteHealthy)
				err = errors.Join(err, eu.restart(offering[1], 0), eu.offer(offering[1], "web0"))
				if err != nil {
					return err
				}
			}
			if err := f.failOver(balanced); err != nil {
				return err
			}
		}
		return nil
	}

	return inParallel(b.gossipAndConsul(siteAgents), func(kind agentKind) error {
		return b.federate(kind, measure, threeSites...)
	})
}

// failOver is one trial with two failovers of web0. First the agent of the only instance in eu is
// killed, so that traffic moves to us. Then us drops all packets, so that it moves to ap. balanced
// sends requests through HAProxy, and is nil without HAProxy.
func (f *federation) failOver(balanced *probe) error {
	eu := f.sites[0]
	us := f.sites[1]
	ap := f.sites[2]
	names := eu.probe("web0.query", pollEvery, eu.without(offering[1])...)
	defer names.stop()

	// awaitMove waits until DNS and HAProxy use the instances on some agents of a site. It returns the
	// times at which each began to do so.
	awaitMove := func(to *site, agents ...int) (resolved, sent time.Time, err error) {
		var request answer
		last, err := names.await(to.addrs(agents...))
		if balanced != nil && err == nil {
			request, err = balanced.await(to.name)
		}
		return last.received, request.sent, err
	}

	// step causes a fault, and adds rows for the time until the traffic has moved to a site.
	step := func(what string, goal target, fault func(), to *site) error {
		f.sleep(2*time.Second + rand.N(time.Second)) //nolint:gosec // any moment between two probes
		began := time.Now()
		fault()
		resolved, sent, err := awaitMove(to, offering...)
		if err != nil {
			// If Consul does not reach the third site in time, that is a result, and not an error.
			if to == ap && eu.kind.label == consul && f.ctx.Err() == nil {
				f.note("After the second site dropped all packets, Consul's DNS did not have the third within %.0f s.",
					stepTimeout.Seconds())
				return nil
			}
			return err
		}

		eu.add(what+": DNS has the next site", "s", goal, resolved.Sub(began).Seconds())
		if balanced != nil {
			eu.add(what+": HAProxy sends requests there", "s", goal, sent.Sub(began).Seconds())
		}
		return nil
	}

	if _, _, err := awaitMove(eu, offering[1]); err != nil {
		return err
	}
	began := time.Now()
	killAgent := eu.agents[offering[1]].kill
	if err := step("the agent of the last local instance is killed", atMost(2), killAgent, us); err != nil {
		return err
	}
	cutSecondSite := func() { f.net.Cut(1) }
	if err := step("that site drops all packets", atMost(5), cutSecondSite, ap); err != nil {
		return err
	}

	asked, other := names.count(began, eu.addrs(offering[1]), us.addrs(offering...), ap.addrs(offering...))
	eu.sum("queries during both failovers", noTarget, asked)
	eu.sum("of these without an answer in 2 s, or without an instance", atMost(0), other)
	return nil
}

// sum adds to a count in the column of the cluster's program.
func (c *cluster) sum(what string, goal target, n float64) { c.increase(c.kind.label, what, goal, n) }

// balance starts a web server for each instance of web0, which answers with the name of its site, and
// HAProxy in the first site. The probe sends requests to HAProxy. It is nil if that is not installed.
func (f *federation) balance() (p *probe, stop func(), err error) {
	var stops []func()
	stop = func() {
		for _, stopOne := range slices.Backward(stops) {
			stopOne()
		}
	}

	for _, s := range f.sites {
		for _, i := range offering {
			l, err := f.net.ListenTCP(s.first+i, 80)
			if err != nil {
				stop()
				return nil, nil, err
			}
			web := serveHTTP(l, s.name)
			stops = append(stops, func() { _ = web.Close() })
		}
	}

	eu := f.sites[0]
	host := offering[0]
	l, err := eu.startBalancer(host, 1, "failover = true")
	if err != nil {
		stop()
		return nil, nil, err
	}
	if l == nil {
		return nil, stop, nil
	}

	client := &http.Client{
		Timeout: answerTime,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return f.net.Dial(ctx, eu.first+host, netip.MustParseAddrPort(addr))
			},
		},
	}
	p = startProbe(f.ctx, "HAProxy", pollEvery, func() string { return fetch(client, "http://"+l.addr) })
	stops = append(stops, l.stop, p.stop)
	return p, stop, nil
}

// testGateways ends a gateway on either side of a link, while a service has failed over across it.
func (b *bench) testGateways() error {
	return b.federate(b.gossip(siteAgents), func(f *federation) error {
		eu := f.sites[0]
		us := f.sites[1]
		err := errors.Join(eu.setCheck(offering[1], "web0", checkFails), eu.awaitAnswer("web0.query", us.addrs(offering...)))
		if err != nil {
			return err
		}

		return inTurn([]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}, func(signal syscall.Signal) error {
			return errors.Join(f.loseGateway(eu, signal), f.loseGateway(us, signal))
		})
	}, threeSites...)
}

// busyGateway returns the gateway on one side of the link through which the site eu gets its copy
// of the site us. In eu, that is the gateway that writes the copy. In us, it is that gateway's
// source.
func (f *federation) busyGateway(side *site) (int, error) {
	eu := f.sites[0]
	us, err := eu.awaitSite("us", siteHealthy)
	for _, g := range us.Gateways {
		if !g.Writing {
			continue
		}
		for _, i := range gateways {
			isWriter := side == eu && g.Node == eu.agents[i].name
			if isWriter || g.Source == side.tlsAddr(i) {
				return i, nil
			}
		}
	}
	return 0, errors.Join(err, fmt.Errorf("no gateway writes the copy: %+v", us))
}

// loseGateway ends a gateway in the site side with a signal, and starts it again. After SIGTERM it
// restarts at once, as in an upgrade. After SIGKILL it stays down until its absence is noticed.
//
// The site "eu" asks about services of the site "us". loseGateway counts the wrong DNS answers, and
// measures how long a change takes to arrive if it happens just after the gateway has ended.
func (f *federation) loseGateway(side *site, signal syscall.Signal) error {
	eu := f.sites[0]
	us := f.sites[1]
	victim, err := f.busyGateway(side)
	if err != nil {
		return err
	}

	what := "the remote gateway is"
	var absence time.Duration
	agents := eu.all // the agents that get DNS questions
	if side == eu {
		what = "the local gateway is"
		agents = eu.without(victim)
	}
	if signal == syscall.SIGKILL {
		what += " killed"
		absence = 6 * time.Second
	} else {
		what += " restarted"
	}

	// The answers about web0 must stay the same throughout. Those about db will change.
	probes := []*probe{eu.probe("web0.query", pollEvery, agents...), eu.probe("web0.service.us", pollEvery, agents...)}
	changing := eu.probe("db.service.us", pollEvery, agents...)
	for _, p := range append(probes, changing) {
		defer p.stop()
		if _, err := p.await(us.addrs(offering...)); err != nil {
			return err
		}
	}

	// End the gateway, let an instance of db fail, and start the gateway again.
	began := time.Now()
	process := side.agents[victim].cmd
	if err := process.Process.Signal(signal); err != nil {
		return err
	}
	_ = process.Wait() // fails after a signal
	ended := time.Now()
	err = errors.Join(us.setCheck(offering[1], "db", checkFails), side.restart(victim, absence))
	if err != nil {
		return err
	}
	last, err := changing.await(us.addrs(offering[0]))
	f.sleep(4 * time.Second)
	recoverErr := us.setCheck(offering[1], "db", checkPasses)
	if err = errors.Join(err, recoverErr); err != nil {
		return err
	}

	for _, p := range probes {
		_, other := p.count(began, us.addrs(offering...))
		eu.sum(what+": changed or missing answers", atMost(0), other)
	}
	eu.add(what+": a change of that moment arrives", "s", noTarget, last.received.Sub(ended).Seconds())
	return nil
}

// testOutage cuts a link, changes the other site, and restores the link when no other test runs.
// It measures how long DNS then takes to have the change.
func (b *bench) testOutage() error {
	turn := make(chan struct{}, 1) // the programs wait together, but are measured one after the other
	return inParallel(b.gossipAndConsul(siteAgents), func(kind agentKind) error {
		return b.federate(kind, func(f *federation) error {
			eu := f.sites[0]
			us := f.sites[1]
			f.net.Cut(1) // us
			if err := us.setCheck(offering[1], "web0", checkFails); err != nil {
				return err
			}
			cut := time.Now()
			b.sleep(b.set.outage)

			<-b.alone
			turn <- struct{}{}
			defer func() { <-turn }()
			if kind.label == gossip {
				// Make sure that the outage was noticed.
				if _, err := eu.awaitSite("us", func(s api.Site) bool { return s.State != api.SiteUp }); err != nil {
					return err
				}
			}

			p := eu.probe("web0.service.us", pollEvery, eu.all...)
			defer p.stop()
			began := time.Now()
			f.net.Cut(-1) // restores the link
			last, err := p.await(us.addrs(offering[0]))
			if err != nil {
				return err
			}
			eu.add("a link returns: DNS of all five agents is right", "s", atMost(3), last.received.Sub(began).Seconds())
			eu.add("it was cut for", "min", noTarget, began.Sub(cut).Minutes())
			return nil
		}, "eu", "us")
	})
}
