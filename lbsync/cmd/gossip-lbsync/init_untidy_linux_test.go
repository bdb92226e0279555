package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// startHAProxy starts HAProxy with further sections at the end of its main file.
func (s initSite) startHAProxy(sections string) {
	program, main := lbtest.Program(s.T, "haproxy"), s.haproxyMain("stats socket "+s.path("admin")+" level admin")
	lbtest.Write(s.T, s.etc, "haproxy.cfg", s.read(main)+sections)
	lbtest.Start(s.T, program, "-W", "-S", s.path("master"), "-p", s.path("pid"), "-f", main, "-f", filepath.Join(s.etc, "conf.d"))
	lbtest.Eventually(s.T, func() error { // while the master executes itself again, it has no command line
		reply, err := cli.NewMaster(s.path("master"), time.Second).Do(s.Context(), cli.ShowProcesses())
		if !strings.Contains(reply, "worker") {
			return fmt.Errorf("the master answers %q, %w", reply, err)
		}
		_, err = os.Stat(s.path("pid")) // HAProxy 3.2 writes it later
		return err
	})
}

func (s initSite) read(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		s.Fatal(err)
	}
	return string(text)
}

// addWeb adds a member that offers the service web.
func (s initSite) addWeb(name string, handler http.HandlerFunc) {
	server := httptest.NewServer(handler)
	s.Cleanup(server.Close)
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	s.join(name, port)
}

func (s initSite) join(name, port string) {
	a := agenttest.Start(s.T, name, nil)
	if err := agenttest.Client(s.T, a).UpdateTags(s.Context(), map[string]string{"svc:web": port}, nil); err != nil {
		s.Fatal(err)
	}
	if _, err := agenttest.Client(s.T, a).Join(s.Context(), []string{s.agent.GossipAddr()}, false); err != nil {
		s.Fatal(err)
	}
}

func (s initSite) awaitAnswerOf(addr, name string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		if got, err := (&lbtest.Balancer{Addr: addr}).Get(); got != name {
			return fmt.Errorf("got %q, %w; want %q", got, err, name)
		}
		return nil
	})
}

// A request that ends the worker on each server must not fail other requests.
func TestInitSurvivesBadRequest(t *testing.T) {
	t.Parallel()
	for kind, most := range map[string]int64{"haproxy": 1, "nginx": 3} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s, listen := newInitSite(t), lbtest.FreeAddr(t, "127.0.0.1")
			if kind == "nginx" {
				s.startNginx()
			} else {
				s.startHAProxy("defaults\n    retry-on all-retryable-errors\n    timeout client 10s\n    timeout server 10s\n    default-server observe layer4 error-limit 1 on-error mark-down\n")
			}
			s.serves(s.init(kind, "web", listen), "web", listen)
			s.daemon()
			var crashes atomic.Int64
			names := []string{"a", "b", "c", "d"}
			for _, name := range names {
				s.addWeb(name, func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/bad" {
						crashes.Add(1)
						panic(http.ErrAbortHandler)
					}
					w.Header().Set("Connection", "close") // nginx does not count a try on a kept connection
					_, _ = io.WriteString(w, name)
				})
			}
			if err := agenttest.Client(t, s.agent).UpdateTags(t.Context(), nil, []string{"svc:web"}); err != nil {
				t.Fatal(err)
			}
			for _, name := range names {
				s.awaitAnswerOf(listen, name)
			}
			lbtest.Eventually(t, func() error { // until the first server, which survives the request, is out
				for range 10 {
					if got, _ := (&lbtest.Balancer{Addr: listen}).Get(); got == "web" {
						return fmt.Errorf("%s still answers", got)
					}
				}
				return nil
			})
			client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			for range names {
				// An old worker of nginx can still accept a connection after a new one has answered.
				var resp *http.Response
				lbtest.Eventually(t, func() (err error) {
					crashes.Store(0)
					if resp, err = client.Get("http://" + listen + "/bad"); err != nil {
						t.Fatal(err)
					}
					defer resp.Body.Close()
					if got, _ := io.ReadAll(resp.Body); string(got) == "web" {
						return fmt.Errorf("%s still answers", got)
					}
					return nil
				})
				if n := crashes.Load(); resp.StatusCode != http.StatusBadGateway || n != most {
					t.Errorf("got %s after %d servers, want %d", resp.Status, n, most)
				}
				if _, err := (&lbtest.Balancer{Addr: listen}).Get(); err != nil {
					t.Fatalf("the next request fails: %v", err)
				}
			}
		})
	}
}

func TestInitIgnoresForeignChecks(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string]string{
		"proxy": "default-server send-proxy-v2 check-send-proxy",
		"redis": "option redis-check",
		"port":  "option httpchk GET /primary\n default-server port 1 check-ssl verify none",
		"rules": "option tcp-check\n tcp-check send PING\\r\\n\n tcp-check expect string +PONG",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, listen := newInitSite(t), lbtest.FreeAddr(t, "127.0.0.1")
			s.startHAProxy("defaults\n mode tcp\n timeout client 10s\n timeout server 10s\n " + lines + "\n")
			s.serves(s.init("haproxy", "web", listen), "web", listen)
			s.daemon()
			s.join("added", web(t, "added")) // gets requests only after it has passed the check
			s.awaitAnswerOf(listen, "added")
			s.awaitAnswerOf(listen, "web")
			if r := command(t.Context(), "check", "-config", s.config); r.code != exitOK || strings.Contains(r.stderr, "inherits") {
				t.Errorf("got %+v", r)
			}
		})
	}
}

// The daemon is ready although its target fails, and checks with the present variables of the unit.
func TestStartWithFailingTarget(t *testing.T) {
	s, listen := newInitSite(t), lbtest.FreeAddr(t, "127.0.0.1")
	s.startHAProxy("")
	s.serves(s.init("haproxy", "web", listen), "web", listen)
	main := filepath.Join(s.etc, "haproxy.cfg")
	lbtest.Write(t, s.etc, "haproxy.cfg", s.read(main)+"defaults\n    balance \"$METHOD\"\n")
	variables := lbtest.Write(t, s.etc, "default", "METHOD=top-secret\n")
	script := lbtest.Write(t, s.run, "systemctl", fmt.Sprintf("#!/bin/sh\necho 'ExecStart={ argv[]=haproxy -f %s -f %s/conf.d ; ignore_errors=no }'\necho 'EnvironmentFiles=%s'\n", main, s.etc, variables))
	if err := os.Chmod(script, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", s.run+":"+os.Getenv("PATH"))
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.path("notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = notify.Close() }()
	t.Setenv("NOTIFY_SOCKET", s.path("notify"))
	var log output
	start := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan int)
		go func() { done <- execute(ctx, []string{"run", "-config", s.config}, &log, &log) }()
		_ = notify.SetReadDeadline(time.Now().Add(time.Minute))
		for buf := make([]byte, 100); !strings.HasPrefix(string(buf), "READY=1"); {
			if _, err := notify.Read(buf); err != nil {
				t.Fatalf("not ready: %v\n%s", err, log.String())
			}
		}
		return func() { cancel(); <-done }
	}
	shows := func(want string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			if r := command(t.Context(), "status", "-config", s.config); !strings.Contains(r.stdout, want) {
				return fmt.Errorf("got %+v, want %q", r, want)
			}
			return nil
		})
	}

	stop := start()
	shows("rejected")
	lbtest.Write(t, s.etc, "default", "METHOD=leastconn\n")
	shows("in sync")
	stop()
	lbtest.Write(t, s.etc, "haproxy.cfg", s.read(main)+"    \"$KEY\"\n")
	lbtest.Write(t, s.etc, "default", "METHOD=leastconn\nKEY=top-secret\n")
	stop = start()
	shows("'$KEY'")
	stop()
	if strings.Contains(log.String(), "top-secret") {
		t.Errorf("the log has a secret:\n%s", log.String())
	}

	// Without an agent and a saved state, there is no first pass.
	text := strings.NewReplacer(s.agent.RPCAddr(), lbtest.FreeAddr(t, "127.0.0.1"), s.path("state"), s.path("new"), "  settle", "  timeout = \"100ms\"\n  settle").Replace(s.read(s.config))
	lbtest.Write(t, s.etc, "lbsync.hcl", text)
	defer start()()
	shows("waiting")
}
