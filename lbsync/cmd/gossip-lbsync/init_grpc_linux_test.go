package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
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
	if err := s.agent.UpdateTags(s.Context(), map[string]string{"svc:" + service: port}, nil); err != nil {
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
