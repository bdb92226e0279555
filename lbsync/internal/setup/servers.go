package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/probe"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

const (
	pause        = 100 * time.Millisecond // between two attempts
	connectLimit = 3 * time.Second
)

// await repeats a test until it passes. After the timeout, it returns the last error.
func (r *run) await(ctx context.Context, test func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	var last error
	for {
		err := test(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // prefer an error that the timeout has not caused
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(pause):
		}
	}
}

// planGenerated asks the agent for the servers, and plans the generated file if the backend is new
// or gets new settings. It fails unless this host can reach an instance, which must answer HTTP or
// gRPC if the backend requires that. It retries for the settle time, so that an agent that has just
// joined can learn of instances.
func (r *run) planGenerated(ctx context.Context) error {
	cfg := *r.cfg
	cfg.Targets = []config.Target{r.target}
	maxWait := min(cfg.Source.Settle, r.Timeout)
	deadline := time.Now().Add(maxWait)

	for first := true; ; first = false {
		report, err := r.Preview(ctx, &cfg)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(report.Services, func(s decide.Status) bool { return s.Service.Name == r.Service })
		st := report.Services[i]
		outcome := report.Targets[0]

		var notReady error // a problem that may end by itself
		switch {
		case len(st.Service.Ready()) == 0 && !r.Routes: // routes need no instance
			notReady = noInstances(st)
		case outcome.Err != nil:
			return outcome.Err
		case outcome.Skipped != "":
			notReady = fmt.Errorf("target %s cannot be changed now: %s", outcome.ID, outcome.Skipped)
		case !r.Routes:
			notReady = checkReachable(ctx, st.Service)
		}

		if notReady == nil {
			if r.renewsBackend || !slices.Contains(r.backendNames(r.generated.old), r.Name) {
				r.generated.next = outcome.New[0]
			}
			if r.needsGRPC {
				return checkSpeaksGRPC(ctx, st.Service)
			}
			if r.needsHTTP && !r.Routes {
				return r.checkSpeaksHTTP(ctx, st.Service)
			}
			return nil
		}

		if time.Now().After(deadline) {
			return notReady
		}
		if first {
			r.say("Waiting up to %v for instances of service %s.", maxWait, r.Service)
		}
		select {
		case <-ctx.Done():
			return notReady
		case <-time.After(5 * pause):
		}
	}
}

func noInstances(st decide.Status) error {
	reasons := []string{cmp.Or(st.Waiting, "check its name, and the health checks of its instances, with: "+
		suggest.Command("gossip status"))}
	for _, r := range st.Refused {
		reasons = append(reasons, fmt.Sprintf("%q is ignored: %s", r.Member, r.Reason))
	}
	return fmt.Errorf("service %s has no instance that can take requests; %s", st.Service.Name, strings.Join(reasons, "\n"))
}

// checkReachable returns an error unless a server of the service accepts a connection.
func checkReachable(ctx context.Context, s pool.Service) (err error) {
	ctx, cancel := context.WithCancel(ctx) // ends the other attempts after a success
	defer cancel()

	servers := s.Ready()
	results := make(chan error, len(servers))
	for _, server := range servers {
		go func() { results <- probe.Dial(ctx, server.AddrPort()) }()
	}

	for range servers {
		if err = <-results; err == nil {
			return nil
		}
	}
	return fmt.Errorf("this host can reach no instance of service %s: %w; check its port, and the firewalls", s.Name, err)
}

// inUse reports whether a program listens at the address. HAProxy would not notice another HAProxy
// there, because both set SO_REUSEPORT.
func inUse(at netip.AddrPort) (bool, error) {
	network := "tcp"
	if at.Addr().Is4() {
		network = "tcp4"
	}
	l, err := net.Listen(network, at.String())
	switch {
	case err == nil:
		return false, l.Close()
	case errors.Is(err, errno.AddrInUse):
		return true, nil
	case errors.Is(err, fs.ErrPermission): // a low port, without root
		conn, err := net.DialTimeout("tcp", local(at).String(), connectLimit)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil, nil
	case errors.Is(err, errno.AddrNotAvailable):
		return false, fmt.Errorf("this host lacks the address %s; choose another -listen, "+
			"or for a floating address, set ip_nonlocal_bind = 1 with sysctl", at.Addr())
	}
	return false, fmt.Errorf("%w; choose another -listen", err)
}

// hasAddress reports whether a connection to an address stays on this host. A standby lacks its
// floating address.
func hasAddress(addr netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	if err != nil || addr.IsUnspecified() || addr.IsLoopback() {
		return true
	}
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(addr.AsSlice())
	})
}

// hasIPv6 reports whether IPv6 is on. The host may get its public address later.
func hasIPv6() bool {
	l, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		return false
	}
	return l.Close() == nil
}

// inUseOnIPv6 reports whether a program listens on the port at an IPv6 address.
func inUseOnIPv6(port uint16) bool {
	l, err := net.Listen("tcp6", fmt.Sprintf("[::]:%d", port))
	if err == nil {
		_ = l.Close()
	}
	return errors.Is(err, errno.AddrInUse)
}

// local returns where this host reaches a listener.
func local(at netip.AddrPort) netip.AddrPort {
	switch at.Addr() {
	case netip.IPv4Unspecified():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	case netip.IPv6Unspecified():
		return netip.AddrPortFrom(netip.IPv6Loopback(), at.Port())
	}
	return at
}

func (r *run) status(ctx context.Context) (reconcile.Status, error) {
	return control.Ask[reconcile.Status](ctx, r.cfg.StateDir, control.Status, control.Subject{})
}

// checkInSync returns an error unless the running gossip-lbsync has updated the load balancer. The
// outage of another service is no obstacle.
func (r *run) checkInSync(ctx context.Context) error {
	status, err := r.status(ctx)
	if err != nil {
		return err
	}
	for _, t := range status.Targets {
		if t.Target != r.target.ID() {
			continue
		}
		switch t.State {
		case reconcile.InSync, reconcile.Outage, reconcile.Isolated:
			return nil
		default:
			return fmt.Errorf("target %s: %s: %s", t.Target, t.State, cmp.Or(t.Error, t.Waits))
		}
	}
	return fmt.Errorf("the running gossip-lbsync has no target %s; does it read %s?", r.target.ID(), r.Config)
}
