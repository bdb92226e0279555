package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/pool"
)

// healthMethod is the standard health check of gRPC, which changes nothing on a server.
const healthMethod = "/grpc.health.v1.Health/Check"

// callGRPC makes a call without TLS, and returns an error unless a server answers it. Each status
// of gRPC is such an answer, because HAProxy sends none: a server may lack the method.
func callGRPC(ctx context.Context, address string) error {
	emptyMessage := make([]byte, 5) // not compressed, and of length 0
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+healthMethod, bytes.NewReader(emptyMessage))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("TE", "trailers")

	transport := &http.Transport{DisableKeepAlives: true, Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("call of %s: %w", healthMethod, err)
	}
	defer resp.Body.Close()

	isGRPC := strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc")
	// A server that is built on a router for HTTP rejects an unknown method or caller in this way.
	rejected := resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusUnauthorized
	if !isGRPC && !rejected {
		return fmt.Errorf("call of %s: the answer is not gRPC, and has the status %s", healthMethod, resp.Status)
	}
	return nil
}

// checkSpeaksGRPC returns an error if each server rejects the protocol. A slow server may still
// speak it.
func checkSpeaksGRPC(ctx context.Context, s pool.Service) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	for _, server := range s.Ready() {
		err = callGRPC(ctx, server.HostPort())
		if err == nil || errors.Is(err, context.DeadlineExceeded) {
			return nil
		}
	}
	return fmt.Errorf("service %s does not answer gRPC without TLS (%w); for TLS or another protocol, use -mode tcp", s.Name, err)
}
