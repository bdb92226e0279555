package check

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

const (
	maxHeaders = 64 << 10 // bytes of an answer
	bufferSize = 1 << 10  // of a connection in each direction; small, because each run has a new connection
)

// newHTTPRequest returns the request of an HTTP check, with its headers and the default ones.
func newHTTPRequest(ctx context.Context, c definition.Check) (*http.Request, error) {
	method := c.Method
	if method == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, c.HTTP, strings.NewReader(c.Body))
	if err != nil {
		return nil, err
	}

	for name, values := range c.Header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	req.Header.Set(access.CheckHeader, "1")
	req.Host = req.Header.Get("Host")
	if req.Header.Get("User-Agent") == "" {
		req.Header.Set("User-Agent", "Gossip Health Check")
	}
	if req.Header.Get("Accept") == "" {
		req.Header.Set("Accept", "text/plain, text/*, */*")
	}
	return req, nil
}

// describeHTTP returns how the output of an HTTP check begins.
func describeHTTP(c definition.Check) string {
	what := "HTTP " + cmp.Or(c.Method, http.MethodGet)
	if target, err := url.Parse(c.HTTP); err == nil {
		what += " " + redactedURL(target)
	}
	return what
}

// requestHTTP runs an HTTP check once. It also returns the answer for a smoke test, without Passes.
//
// An application that forces HTTPS or its public name redirects before it runs its health page. So the
// instance is asked again, with the headers that a load balancer would send. Only 2xx and 5xx replace
// the first outcome: any other result may come from a login or a filter, and says nothing about health.
func requestHTTP(ctx context.Context, c definition.Check, dial Dial) (outcome, Page) {
	began := time.Now()
	hops := &redirects{check: c}
	first, firstPage := sendHTTP(ctx, hops, dial)
	if first.status != redirected || !hops.samePath {
		return first, firstPage
	}

	// End before the run does, which would otherwise count as timed out.
	ctx, cancel := context.WithDeadline(ctx, began.Add(cmp.Or(c.RunTimeout, c.Timeout)*9/10))
	defer cancel()
	second, page := sendHTTP(ctx, &redirects{check: c, public: hops.away}, dial)
	if page.Status/100 == 2 || page.Status/100 == 5 || second.status == notStarted {
		return second, page
	}
	return first, firstPage
}

// sendHTTP sends the request of hops.check. A status of 2xx passes, 429 is a warning, and others are
// critical. The exception is a redirect to another host that was not followed: it passes, unless
// the check allows only local redirects.
func sendHTTP(ctx context.Context, hops *redirects, dial Dial) (outcome, Page) {
	c := hops.check
	req, err := newHTTPRequest(ctx, c)
	if err != nil {
		return outcome{service.Critical, "the URL or method is not valid"}, Page{}
	}
	if hops.public != nil {
		req.Host = hops.public.Host
		req.Header.Set("X-Forwarded-Proto", hops.public.Scheme)
	}

	what := describeHTTP(c)
	client := newClient(ctx, c, dial, func(p *http.Protocols) { p.SetHTTP1(true) })
	client.CheckRedirect = hops.follow
	var answered atomic.Bool // the latest request; each redirect is a new one
	trace := &httptrace.ClientTrace{
		GetConn:              func(string) { answered.Store(false) },
		GotFirstResponseByte: func() { answered.Store(true) },
	}
	resp, err := client.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if resp == nil && answered.Load() && ctx.Err() == nil { // a refused redirect has a response
		// The error quotes the answer, so it is as private as a page.
		return outcome{service.Critical, what + ": the answer is not valid HTTP" + bodyLabel + withoutURL(err).Error()}, Page{}
	}
	if err != nil {
		o := unanswered(ctx, c, what, withoutURL(err))
		if hops.seen {
			o.output += ", after a redirect" + advice(c, req)
		}
		return o, Page{Loop: hops.loop}
	}
	defer resp.Body.Close()
	page := Page{Status: resp.StatusCode}

	// An error in the body counts only if the time is up. Small health scripts often announce a wrong
	// length, or cause a reset because they exit without reading the request.
	body, err := io.ReadAll(io.LimitReader(resp.Body, int64(c.OutputMaxSize)))
	if err != nil && ctx.Err() != nil {
		if resp.StatusCode/100 == 2 { // the service is only slow, and has reported no error
			return unanswered(ctx, c, what+": "+resp.Status, err), Page{}
		}
		return failed(ctx, what+": "+resp.Status, err), page
	}

	status := service.Critical
	answer := resp.Status
	if hops.public != nil {
		answer += " for " + redactedURL(hops.public)
	}
	switch {
	case resp.StatusCode/100 == 2:
		status = service.Passing
	case resp.StatusCode == http.StatusTooManyRequests:
		status = service.Warning
	case hops.away != nil: // a redirect to another host
		body = nil // it repeats the whole URL
		answer += " to " + redactedURL(hops.away) + advice(c, req)
		if c.Redirects != definition.RedirectsLocal {
			status = redirected // only a check with redirects = local fails for that
		}
	case resp.StatusCode == http.StatusBadRequest, resp.StatusCode/100 == 3:
		// The application may expect the headers of a load balancer.
		answer += advice(c, req)
	}
	return outcome{status, what + ": " + answer + bodyLabel + string(body)}, page
}

// newClient returns a client for one request. It uses no proxy: the check is about the service, not
// about the way to it. Its connections end with ctx. net/http itself would continue to connect and to
// wait for a handshake after the end of the request.
func newClient(ctx context.Context, c definition.Check, dial Dial, protocols func(*http.Protocols)) *http.Client {
	const useTLS = true // the transport applies the settings only to https URLs
	t := &http.Transport{
		DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
			return dialClientFirst(ctx, dial, network, addr)
		},
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaders,
		ReadBufferSize:         bufferSize,
		WriteBufferSize:        bufferSize,
		TLSClientConfig:        tlsFor(c, useTLS),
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

func dialClientFirst(ctx context.Context, dial Dial, network, addr string) (net.Conn, error) {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, network, addr)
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
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

// States of the gRPC health protocol.
var grpcStates = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// probeGRPC calls Check of the standard service grpc.health.v1.Health. Only SERVING passes.
func probeGRPC(ctx context.Context, c definition.Check) outcome {
	what := "gRPC check " + c.GRPC
	target, name, _ := strings.Cut(c.GRPC, "/")
	frame := grpcRequest(name)

	scheme := "http"
	protocols := func(p *http.Protocols) { p.SetUnencryptedHTTP2(true) }
	if c.GRPCUseTLS {
		scheme = "https"
		protocols = func(p *http.Protocols) { p.SetHTTP2(true) }
	}
	endpoint := scheme + "://" + target + "/grpc.health.v1.Health/Check"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(string(frame)))
	if err != nil {
		return failed(ctx, what, withoutURL(err))
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set(access.CheckHeader, "1")
	req.Header.Set("Te", "trailers")
	req.Header.Set("User-Agent", "Gossip Health Check")

	resp, err := newClient(ctx, c, nil, protocols).Do(req)
	if err != nil {
		return failed(ctx, what, withoutURL(err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, definition.MaxOutput))
	if err != nil {
		return failed(ctx, what, err)
	}

	// The gRPC status is in the trailer. An error without a message has it in the header.
	header := resp.Trailer
	if resp.Header.Get("Grpc-Status") != "" {
		header = resp.Header
	}
	if code := header.Get("Grpc-Status"); resp.StatusCode != http.StatusOK || code != "0" {
		output := fmt.Sprintf("%s: %s, gRPC status %q", what, resp.Status, code)
		return outcome{service.Critical, output + bodyLabel + header.Get("Grpc-Message")}
	}
	state := grpcState(body)
	if state != "SERVING" {
		return outcome{service.Critical, what + ": " + state}
	}
	return passing("%s: SERVING", what)
}

// grpcRequest returns the frame of a HealthCheckRequest for a service.
func grpcRequest(name string) []byte {
	message := []byte{}
	if name != "" {
		const nameTag = 1<<3 | 2 // protobuf: field 1, with a length
		message = binary.AppendUvarint([]byte{nameTag}, uint64(len(name)))
		message = append(message, name...)
	}

	const uncompressed = 0
	prefix := binary.BigEndian.AppendUint32([]byte{uncompressed}, uint32(len(message))) //nolint:gosec // a short name
	return append(prefix, message...)
}

// grpcState returns the state in the frame of a HealthCheckResponse. The frame has a prefix of 5 bytes,
// the tag of field 1, and its value.
func grpcState(frame []byte) string {
	if len(frame) == 5 { // protobuf leaves out a value of 0
		return grpcStates[0]
	}
	if len(frame) < 7 || frame[5] != 1<<3 || int(frame[6]) >= len(grpcStates) {
		return "not an answer of the health service"
	}
	return grpcStates[frame[6]]
}
