package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"

	"github.com/gossip/gossip/agent/agenttest"
)

func onlyHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// offerHTTP2 makes a server without HTTP/1 the instance of a service.
func (s initSite) offerHTTP2(service string, handler http.HandlerFunc) {
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = onlyHTTP2()
	server.Start()
	s.Cleanup(server.Close)
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	if err := agenttest.Client(s.T, s.agent).UpdateTags(s.Context(), map[string]string{"svc:" + service: port}, nil); err != nil {
		s.Fatal(err)
	}
}

// unimplemented answers as a gRPC server without the health service.
func unimplemented(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Grpc-Status", "12")
}

func TestInitGRPC(t *testing.T) {
	t.Parallel()
	program, s := lbtest.Program(t, "haproxy"), newInitSite(t)
	s.offerHTTP2("api", unimplemented)
	s.offerHTTP2("broken", func(http.ResponseWriter, *http.Request) {})
	main := s.haproxyMain("zero-warning")
	lbtest.Start(t, program, "-W", "-S", s.path("master"), "-p", s.path("pid"), "-f", main, "-f", filepath.Join(s.etc, "conf.d"))
	s.awaitAnswer(s.old)
	first, second := lbtest.FreeAddr(t, "127.0.0.1"), lbtest.FreeAddr(t, "127.0.0.1")

	s.unchanged(exitError, "-mode grpc", func() result { return s.init("haproxy", "api", first) })
	for _, service := range []string{"web", "broken"} {
		s.unchanged(exitError, "does not answer gRPC", func() result { return s.init("haproxy", service, first, "-mode", "grpc") })
	}

	for _, addr := range []string{first, second} {
		r := s.init("haproxy", "api", addr, "-mode", "grpc")
		if r.code != exitOK {
			t.Fatalf("%+v", r)
		}
		transport := &http.Transport{Protocols: onlyHTTP2(), DisableKeepAlives: true}
		resp, err := (&http.Client{Transport: transport}).Post("http://"+addr+"/a.B/C", "application/grpc", nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.Header.Get("Grpc-Status") != "12" {
			t.Errorf("%s answers %+v", addr, resp)
		}
	}
	s.unchanged(exitOK, "Nothing to change.", func() result { return s.init("haproxy", "api", first) })

	// HAProxy's own answer is no success.
	text, err := os.ReadFile(main)
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Write(t, s.etc, "haproxy.cfg", strings.ReplaceAll(string(text), "    default_backend api", "    http-request return status 200\n    default_backend api"))
	r := s.init("haproxy", "web", lbtest.FreeAddr(t, "127.0.0.1")) // loads that edit
	if r.code != exitOK {
		t.Fatalf("%+v", r)
	}
	s.unchanged(exitError, "does not serve api yet", func() result { return s.init("haproxy", "api", first, "-timeout", "2s") })
}

// A client of gRPC sends all calls over one connection, and buffers little of a stream.
func TestStreamsDoNotBlockCalls(t *testing.T) {
	t.Parallel()
	s := newInitSite(t)
	s.startHAProxy("global\n zero-warning\ndefaults\n mode http\n timeout connect 2s\n timeout client 10s\n timeout server 10s\n")
	var sent atomic.Int64
	s.offerHTTP2("api", func(w http.ResponseWriter, r *http.Request) {
		unimplemented(w, r)
		if !strings.HasPrefix(r.URL.Path, "/stream") {
			return
		}
		for r.URL.Path == "/stream/unread" && r.Context().Err() == nil {
			n, _ := w.Write(make([]byte, 4096))
			sent.Add(int64(n))
		}
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	addr := lbtest.FreeAddr(t, "127.0.0.1")
	if r := s.init("haproxy", "api", addr, "-mode", "grpc"); r.code != exitOK {
		t.Fatalf("%+v", r)
	}
	s.daemon()

	const window = 64 << 10
	for path, streams := range map[string]int{"/stream/idle": 150, "/stream/unread": 1} {
		t.Run(path, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			channel := &http.Transport{
				Protocols:       onlyHTTP2(),
				MaxConnsPerHost: 1,
				HTTP2:           &http.HTTP2Config{StrictMaxConcurrentRequests: true, MaxReceiveBufferPerStream: window},
			}
			call := func(path string) {
				req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+path, nil)
				if resp, err := channel.RoundTrip(req); err != nil || resp.StatusCode != http.StatusOK {
					t.Fatalf("%s: %v, %v", path, resp, err)
				}
			}

			for range streams {
				call(path)
			}
			lbtest.Eventually(t, func() error {
				if n := sent.Load(); path == "/stream/unread" && n < 3*window/2 {
					return fmt.Errorf("the stream has only %d bytes", n)
				}
				return nil
			})
			for range 50 {
				call("/unary")
			}
		})
	}
}
