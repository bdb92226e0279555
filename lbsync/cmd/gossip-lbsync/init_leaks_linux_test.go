package main

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// The addresses of inOwnNetwork.
const publicIP, cloudIP, floatingIP = "203.0.113.7", "10.1.2.3", "10.9.9.100"

// inOwnNetwork reports whether the test runs in a network namespace that has publicIP and cloudIP, and
// may bind floatingIP. Otherwise it runs the test there, and the caller returns.
func inOwnNetwork(t *testing.T) bool {
	const variable = "LBSYNC_TEST_NETWORK"
	if os.Getenv(variable) != "" {
		return true
	}
	lbtest.Program(t, "ip")
	if exec.Command("unshare", "-n", "true").Run() != nil {
		t.Skip("cannot create a network namespace")
	}

	t.Parallel()
	script := fmt.Sprintf(`ip link set lo up; ip address add %s dev lo; ip address add %s dev lo
		echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; exec "$@"`, publicIP, cloudIP)
	cmd := exec.CommandContext(t.Context(), "unshare", "-n", "sh", "-ec", script, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

var forged = []string{"X-Forwarded-For", "192.0.2.1", "X-Forwarded-Proto", "https", "X-Forwarded-Host", "claimed"}

func TestPublicPeerLosesForwardingHeaders(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	forBothBalancers(t, func(s frontSite) {
		const url = "http://shop.test/"
		s.must("web")
		s.gets("[192.0.2.1, "+cloudIP+"] [https] [claimed]", cloudIP, url, forged...)
		s.gets("["+publicIP+"] [http] []", publicIP, url)
		s.gets("["+publicIP+"] [https] []", publicIP, url, forged...) // a CDN causes no redirect loop
		s.must("web -trusted-proxy " + publicIP)
		s.gets("[192.0.2.1] [https] [claimed]", publicIP, url, forged...)
	})
}

// leaks checks that only 'status -check' fails, and that both forms name the repair.
func (s initSite) leaks(repair string) {
	s.Helper()
	for flag, code := range map[string]int{"-check=false": exitOK, "-check": exitError} {
		if r := command(s.Context(), "status", flag, "-config", s.config); r.code != code || !strings.Contains(r.stderr, repair) {
			s.Errorf("status %s: got %+v, want %d and %q", flag, r, code, repair)
		}
	}
}

func (s initSite) awaitStatus(text string, flags ...string) {
	s.Helper()
	lbtest.Eventually(s.T, func() error {
		r := command(s.Context(), append([]string{"status", "-config", s.config}, flags...)...)
		if r.code != exitOK || !strings.Contains(r.stdout, text) {
			return fmt.Errorf("got %+v, want %q", r, text)
		}
		return nil
	})
}

// editMain changes haproxy.cfg, without a reload.
func (s initSite) editMain(pattern, replacement string) {
	text := s.read(filepath.Join(s.etc, "haproxy.cfg"))
	lbtest.Write(s.T, s.etc, "haproxy.cfg", regexp.MustCompile(pattern).ReplaceAllString(text, replacement))
}

// loadEdits reloads the load balancer, by adding a port for another service.
func (s initSite) loadEdits(kind string) {
	s.Helper()
	if r := s.init(kind, "api", lbtest.FreeAddr(s.T, "127.0.0.1")); r.code != exitOK {
		s.Fatalf("%+v", r)
	}
}

func TestRepairOfEarlierPort(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	forBothBalancers(t, func(s frontSite) {
		const url = "http://shop.test/"
		mux := http.NewServeMux()
		mux.Handle("/", mirror("web"))
		mux.HandleFunc("/events", events)
		server := httptest.NewServer(mux)
		s.Cleanup(server.Close)
		s.Cleanup(server.CloseClientConnections)
		s.offer("web", server.Listener.Addr().String())

		s.must("web")
		if s.kind == "nginx" {
			site := strings.Replace(s.read("../../internal/setup/testdata/site-0.10.0.conf"), "listen 80", "listen "+s.plain, 1)
			lbtest.Write(s.T, s.etc, fmt.Sprintf("conf.d/zz-web-%d.conf", portOf(s.plain)), site)
		} else {
			s.editMain(`.*(private_peer|claimed_proto).*\n`, "")
		}
		s.loadEdits(s.kind)
		s.gets("[192.0.2.1, "+publicIP+"] [https] [claimed]", publicIP, url, forged...)

		s.daemon()
		s.leaks("init " + s.kind + " -service web -listen " + s.plain)
		s.awaitStatus(`"balancer-leak"`, "-format=json")

		s.must("web")
		s.awaitStatus("", "-check")
		s.gets("["+publicIP+"] [https] []", publicIP, url, forged...)
		s.gets("[192.0.2.1, "+cloudIP+"] [https] [claimed]", cloudIP, url, forged...)
		s.getsEvent(url + "events" + unchunked)
	})
}

func TestAddressOfTCPFrontend(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	s := newInitSite(t)
	s.startHAProxy("defaults\n mode http\n timeout connect 2s\n timeout client 10s\n timeout server 10s\n")
	tcp := func(listen string, more ...string) func() result {
		return func() result { return s.init("haproxy", "web", listen, append(more, "-mode", "tcp")...) }
	}
	s.unchanged(exitError, "-listen 0.0.0.0:6379", tcp(":6379"))
	s.serves(tcp("0.0.0.0:6379")(), "web", publicIP+":6379")

	// The frontend of 0.10.0 stays, until init gets an address.
	s.editMain(`bind 0\.0\.0\.0:6379`, "bind :6379")
	s.daemon()
	before := s.files()
	r := tcp(":6379")()
	after := s.files()
	record := filepath.Join(s.etc, "conf.d/.lbsync.cfg.init")
	after[record] = before[record]
	if !strings.Contains(r.stdout, "Nothing to change") || r.code != exitOK || !maps.Equal(before, after) {
		t.Errorf("got %+v, and the files %q", r, after)
	}
	s.leaks("-listen 0.0.0.0:6379")
	s.serves(tcp(cloudIP+":6379")(), "web", cloudIP+":6379")
	s.awaitStatus("", "-check")
	lbtest.Eventually(t, func() error {
		if conn, err := net.Dial("tcp", publicIP+":6379"); err == nil {
			conn.Close()
			return fmt.Errorf("%s is still open", conn.RemoteAddr())
		}
		return nil
	})
}

// The standby is set up first, so no host answers at the floating address.
func TestInitOnStandby(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	s := newInitSite(t)
	s.startHAProxy("defaults\n mode http\n timeout connect 2s\n timeout client 10s\n timeout server 10s\n")
	s.offerHTTP2("api", unimplemented)
	for i, c := range [][2]string{{"web", "tcp"}, {"api", "grpc"}} {
		if r := s.init("haproxy", c[0], fmt.Sprint(floatingIP, ":", 6379+i), "-mode", c[1], "-timeout", "20s"); r.code != exitOK {
			t.Fatalf("%+v", r)
		}
	}

	// A backend without a working server is no success.
	down := cli.On("set server", cli.Ref{Backend: "web", Server: "init-1"}, "state", "maint")
	if err := cli.New(s.path("admin"), time.Minute).Change(t.Context(), down); err != nil {
		t.Fatal(err)
	}
	if r := s.init("haproxy", "web", floatingIP+":6379", "-timeout", "3s"); r.code != exitError || !strings.Contains(r.stderr, "health check") {
		t.Errorf("got %+v", r)
	}

	if out, err := exec.Command("ip", "address", "add", floatingIP, "dev", "lo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if r := s.init("haproxy", "api", floatingIP+":6380"); r.code != exitOK || strings.Contains(r.stdout, "does not have") {
		t.Errorf("with the address: %+v", r)
	}
}

func TestStatusFailsForReadablePassword(t *testing.T) {
	t.Parallel()
	s := newInitSite(t)
	dest := lbtest.Write(t, s.etc, "pools.yml", "web:\n  redis_auth: secret\n")
	lbtest.Write(t, s.etc, "lbsync.hcl", s.read(s.config)+fmt.Sprintf(`target "twemproxy" "cache" {
  file { dest = %q }
  pool "web" {
    service  = "web"
    listen   = "127.0.0.1:22121"
    redis    = true
    settings = { redis_auth = "secret" }
  }
}
`, dest))
	for mode, leaks := range map[os.FileMode]bool{0o644: true, 0o640: false} {
		if err := os.Chmod(dest, mode); err != nil {
			t.Fatal(err)
		}
		if leaks {
			s.leaks("sudo chmod 640")
		} else if r := command(t.Context(), "status", "-config", s.config); r.code != exitOK || r.stderr != "" {
			t.Errorf("got %+v", r)
		}
	}
}
