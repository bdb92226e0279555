package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/served"
)

// awaitServing waits until a request through the load balancer reaches a server. If none does, the
// changes stay: they are valid, and to undo them could need another restart.
func (r *run) awaitServing(ctx context.Context) error {
	if err := r.await(ctx, r.checkServing); err != nil {
		return fmt.Errorf("%s is set up, but does not serve %s yet: %w\n%s", r.Kind, r.Service, err, r.remedy())
	}

	if len(r.Hosts) == 0 {
		r.say("%s serves %s at %s.", r.Kind, r.Service, r.Listen)
	}
	for _, host := range r.Hosts {
		url, _ := r.url(host)
		r.say("%s serves %s at %s.", r.Kind, r.Service, strings.Replace(url, host, r.certifiedPart(host), 1))
	}
	if r.Routes {
		example := strings.Replace(r.certifiedPart(domainPrefix+r.Domains[0]), "*", "shop", 1)
		r.say("A service gets a route with a tag such as route=%s/api.", example)
	}
	if !hasAddress(r.at.Addr()) {
		r.say("This host does not have %s now, so init has tested only the listener and the servers.", r.at.Addr())
	}
	return nil
}

// checkServing tests once that gossip-lbsync has updated the load balancer, if it is expected to
// run. It then tests that the port, or each host name, answers with the right certificate.
func (r *run) checkServing(ctx context.Context) error {
	if r.daemonRuns || r.daemonUnit.found {
		if err := r.checkInSync(ctx); err != nil {
			return err
		}
	}

	switch {
	case !hasAddress(r.at.Addr()): // a connection would test another host
		return r.checkStandby(ctx)
	case r.Routes: // there may be no route yet, so any status is right
		if _, err := head(ctx, "http://"+r.Domains[0], local(r.at).String()); err != nil {
			return err
		}
		return r.checkServedCertificate(ctx)
	case r.backendMode == modeTCP:
		return checkStaysOpen(ctx, local(r.at))
	case r.backendMode == modeGRPC:
		return callGRPC(ctx, local(r.at).String())
	case len(r.Hosts) == 0:
		return r.checkAnswers(ctx, "")
	}
	for _, host := range r.Hosts {
		if err := r.checkAnswers(ctx, host); err != nil {
			return err
		}
	}
	return r.checkServedCertificate(ctx)
}

// checkStandby returns an error unless the load balancer listens, and HAProxy has a working server.
// nginx reports none, but planGenerated has connected to one.
func (r *run) checkStandby(ctx context.Context) error {
	listens, err := inUse(r.at)
	if err != nil {
		return err
	}
	if !listens {
		return fmt.Errorf("it does not listen at %s", r.at)
	}
	if r.target.HAProxy == nil || r.target.HAProxy.Runtime.Socket == "" || r.Routes {
		return nil
	}

	api := r.target.HAProxy.Runtime
	replies, err := cli.New(api.Socket, api.Timeout).Query(ctx, cli.ShowState(r.Name))
	if err != nil {
		return err
	}
	servers, err := cli.ParseServersState(replies[0])
	works := func(s cli.ServerState) bool {
		return s.Up() && !s.InMaint() && s.Weight > 0 && (s.HealthKnown() || !s.Watched())
	}
	if err == nil && !slices.ContainsFunc(servers, works) {
		return fmt.Errorf("no server of backend %s passes its health check", r.Name)
	}
	return err
}

// url returns what clients use for a name, and where this host reaches it.
func (r *run) url(host string) (string, netip.AddrPort) {
	scheme := "http"
	at := localExcept(r.at, r.taken)
	usual := ":80"
	if host == "" {
		return "http://" + at.String(), at
	}
	if r.front.route(host).secure() {
		scheme = "https"
		at = localExcept(r.tls[0], r.taken)
		usual = ":443"
	}
	return strings.TrimSuffix(fmt.Sprintf("%s://%s:%d", scheme, host, at.Port()), usual), at
}

// checkAnswers sends a request through the load balancer, for a host name or for "". The statuses
// 502 to 504 are errors, because the load balancer sends them if it reaches no server.
func (r *run) checkAnswers(ctx context.Context, host string) error {
	url, at := r.url(host)
	status, err := head(ctx, url, at.String())
	if status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout {
		err = fmt.Errorf("%d %s", status, http.StatusText(status))
	}
	if err != nil {
		return fmt.Errorf("HEAD %s/: %w", url, err)
	}
	return nil
}

// head sends a request to an address, whatever the name in the URL resolves to.
func head(ctx context.Context, url, address string) (status int, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, url+"/", nil)
	if err != nil {
		return 0, err
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   served.Unverified(req.URL.Hostname()),
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// checkServedCertificate returns an error if a name gets another certificate than that of -cert.
func (r *run) checkServedCertificate(ctx context.Context) error {
	if r.chain == nil {
		return nil
	}
	for _, host := range r.Hosts {
		got, err := served.Endpoint{Host: host, At: localExcept(r.tls[0], r.taken)}.Certificate(ctx)
		if err != nil {
			return err
		}
		if !got.Equal(r.chain[0]) {
			return fmt.Errorf("%s gets another certificate than that in %s", host, r.cert.chain)
		}
	}
	return nil
}

// checkStaysOpen tests a TCP frontend. If its backend has no server, HAProxy closes a connection at
// once.
func checkStaysOpen(ctx context.Context, at netip.AddrPort) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(3 * pause))
	if _, err := conn.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("%s closes the connection: %w", at, err)
	}
	return nil
}

// checkSpeaksHTTP returns an error if each server rejects the protocol. A slow server may still
// speak it.
func (r *run) checkSpeaksHTTP(ctx context.Context, s pool.Service) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	for _, server := range s.Ready() {
		host := server.HostPort()
		if len(r.Hosts) > 0 {
			host = r.Hosts[0]
		}
		_, err = head(ctx, "http://"+host, server.HostPort())
		if err == nil || errors.Is(err, context.DeadlineExceeded) {
			return nil
		}
	}
	return fmt.Errorf("service %s does not answer HTTP (%w); for another protocol, use `init haproxy` with -mode tcp or -mode grpc",
		s.Name, err)
}

// remedy returns what to check if the load balancer reaches no server, although this process does.
func (f facts) remedy() string {
	general := "check that the service answers HTTP; see: " + suggest.Command("gossip-lbsync status")
	if f.Mode == modeTCP || f.Mode == modeGRPC {
		general = "see: " + suggest.Command("gossip-lbsync status")
	}
	if mode, _ := fs.ReadFile(f.files, "sys/fs/selinux/enforce"); strings.TrimSpace(string(mode)) != "1" {
		return general
	}
	boolean := "haproxy_connect_any"
	if f.Kind == config.KindNginx {
		boolean = "httpd_can_network_connect"
	}
	return fmt.Sprintf("SELinux may forbid the connections of %s; allow them with: sudo setsebool -P %s 1\notherwise, %s",
		f.Kind, boolean, general)
}
