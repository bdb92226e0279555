package check

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

const (
	maxHeaders = 64 << 10 // bytes of an answer
	bufferSize = 1 << 10  // of a connection in each direction; small, because each run has a new connection
)

func probeHTTP(ctx context.Context, c definition.Check) outcome {
	method := c.Method
	if method == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, c.HTTP, strings.NewReader(c.Body))
	if err != nil {
		return outcome{service.Critical, "the URL or method is not valid"}
	}
	for name, values := range c.Header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	req.Header.Set(access.CheckHeader, "1")
	req.Host = req.Header.Get("Host")
	for name, value := range map[string]string{"User-Agent": "Gossip Health Check", "Accept": "text/plain, text/*, */*"} {
		if req.Header.Get(name) == "" {
			req.Header.Set(name, value)
		}
	}
	what := "HTTP " + method + " " + shown(req.URL)
	client := newClient(ctx, c, func(p *http.Protocols) { p.SetHTTP1(true) })
	hops := redirects{check: c}
	client.CheckRedirect = hops.follow
	resp, err := client.Do(req)
	if err != nil {
		o := unanswered(ctx, c, what, withoutURL(err))
		if hops.seen {
			o.output += ", after a redirect" + advice(c, req)
		}
		return o
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, int64(c.OutputMaxSize)))
	// The status decides. Small health scripts often announce a wrong length, or cause a reset because
	// they exit without reading the request.
	if err != nil && ctx.Err() != nil {
		if resp.StatusCode/100 == 2 {
			return unanswered(ctx, c, what+": "+resp.Status, err)
		}
		return failed(ctx, what+": "+resp.Status, err)
	}
	status := service.Critical
	answer := resp.Status
	switch {
	case resp.StatusCode/100 == 2:
		status = service.Passing
	case resp.StatusCode == http.StatusTooManyRequests:
		status = service.Warning
	case hops.away != nil:
		body = nil // it repeats the whole URL
		answer += " to " + shown(hops.away) + advice(c, req)
		if c.Redirects != definition.RedirectsLocal {
			status = redirected // earlier releases followed it, and an upgrade must turn nothing critical
		}
	case resp.StatusCode == http.StatusBadRequest, resp.StatusCode/100 == 3:
		answer += advice(c, req)
	}
	return outcome{status, fmt.Sprintf("%s: %s Output: %s", what, answer, body)}
}

// newClient returns a client for one request. It uses no proxy: the check is about the service, not
// about the way to it. Its connections end with ctx. net/http itself would continue to connect and to
// wait for a handshake after the end of the request.
func newClient(ctx context.Context, c definition.Check, protocols func(*http.Protocols)) *http.Client {
	t := &http.Transport{
		DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
			return dialClientFirst(ctx, network, addr)
		},
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaders,
		ReadBufferSize:         bufferSize,
		WriteBufferSize:        bufferSize,
		TLSClientConfig:        tlsFor(c, true),
		Protocols:              new(http.Protocols),
	}
	protocols(t.Protocols)
	return &http.Client{Transport: t}
}

// clientFirst is a connection that reads only after its first write. Health scripts behind inetd or
// socat answer without waiting for the request, and net/http rejects an answer that precedes it.
type clientFirst struct {
	net.Conn
	begun chan struct{}
	begin func()
}

func dialClientFirst(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	begun := make(chan struct{})
	c := clientFirst{conn, begun, sync.OnceFunc(func() { close(begun) })}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return c, nil
}

func (c clientFirst) Read(p []byte) (int, error) {
	<-c.begun
	return c.Conn.Read(p)
}

func (c clientFirst) Write(p []byte) (int, error) {
	c.begin()
	return c.Conn.Write(p)
}

func (c clientFirst) Close() error {
	c.begin()
	return c.Conn.Close()
}

// withoutURL removes the URL from an error: it may contain a password.
func withoutURL(err error) error {
	if e := (*url.Error)(nil); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// States of the gRPC health protocol.
var grpcStates = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// probeGRPC calls Check of the standard service grpc.health.v1.Health.
func probeGRPC(ctx context.Context, c definition.Check) outcome {
	what := "gRPC check " + c.GRPC
	target, name, _ := strings.Cut(c.GRPC, "/")
	// HealthCheckRequest has the name of the service as field 1.
	message := []byte{}
	if name != "" {
		message = append(binary.AppendUvarint([]byte{1<<3 | 2}, uint64(len(name))), name...)
	}
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // a short name
	scheme := "http"
	protocols := func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) }
	if c.GRPCUseTLS {
		scheme = "https"
		protocols = func(p *http.Protocols) { p.SetHTTP2(true) }
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+"://"+target+"/grpc.health.v1.Health/Check", strings.NewReader(string(frame)))
	if err != nil {
		return failed(ctx, what, withoutURL(err))
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set(access.CheckHeader, "1")
	req.Header.Set("Te", "trailers")
	req.Header.Set("User-Agent", "Gossip Health Check")
	resp, err := newClient(ctx, c, protocols).Do(req)
	if err != nil {
		return failed(ctx, what, withoutURL(err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, definition.MaxOutput))
	if err != nil {
		return failed(ctx, what, err)
	}
	header := resp.Trailer
	if resp.Header.Get("Grpc-Status") != "" { // an error without a message
		header = resp.Header
	}
	if code := header.Get("Grpc-Status"); resp.StatusCode != http.StatusOK || code != "0" {
		return outcome{service.Critical, fmt.Sprintf("%s: %s, gRPC status %q %s", what, resp.Status, code, header.Get("Grpc-Message"))}
	}
	state := grpcState(body)
	if state != "SERVING" {
		return outcome{service.Critical, what + ": " + state}
	}
	return passing("%s: SERVING", what)
}

// grpcState reads field 1 of HealthCheckResponse.
func grpcState(frame []byte) string {
	if len(frame) == 5 {
		return grpcStates[0]
	}
	if len(frame) < 7 || frame[5] != 1<<3 || int(frame[6]) >= len(grpcStates) {
		return "not an answer of the health service"
	}
	return grpcStates[frame[6]]
}
