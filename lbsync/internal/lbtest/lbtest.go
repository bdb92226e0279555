// Package lbtest starts real load balancers and web servers for tests. They listen on free loopback
// ports, and stop at the end of the test.
package lbtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// Program returns the path of a program. If it is missing the test is skipped.
// With -short, the test is always skipped.
func Program(t testing.TB, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts", name)
	}
	path, err := exec.LookPath(name)
	if err == nil {
		return path
	}
	t.Skipf("%s is not installed; make deps gets it", name)
	return ""
}

// FreeAddr returns a free address on the host.
func FreeAddr(t testing.TB, host string) string {
	t.Helper()
	addr, err := loopback.FreeAddr(host)
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// Process is a running program.
type Process struct {
	*os.Process
	mu   sync.Mutex
	out  bytes.Buffer
	done chan struct{}
}

// Start starts a program. The end of the test stops it with SIGTERM, and after some seconds with
// SIGKILL.
func Start(t testing.TB, argv ...string) *Process {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	p := &Process{done: make(chan struct{})}
	cmd.Stdout = p
	cmd.Stderr = p
	cmd.WaitDelay = time.Second // a child that outlives it keeps the output open
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	p.Process = cmd.Process
	go func() {
		defer close(p.done)
		_ = cmd.Wait() // how it ends is up to the test
	}()

	t.Cleanup(func() {
		p.terminate()
		_ = p.Kill() // it may have ended
		<-p.done
		if t.Failed() {
			t.Logf("output of %s:\n%s", argv[0], p.Output())
		}
	})
	return p
}

// terminate sends SIGTERM until the process has ended, for at most five seconds. One signal is not
// enough: a master that is just loading its configuration misses it.
func (p *Process) terminate() {
	for range 10 {
		_ = p.Signal(syscall.SIGTERM) // it may have ended
		select {
		case <-p.done:
			return
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// Write collects the program's output.
func (p *Process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(b)
}

// Output returns what the program printed so far.
func (p *Process) Output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

// Done returns a channel that is closed when the program has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Eventually polls until the condition is nil, and fails the test with its last error after two minutes.
func Eventually(t testing.TB, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within two minutes: %v", err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Kill ends a process that a program of the test has started.
func Kill(pid int) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return process.Kill()
}

// Write writes a file in the directory and returns its path.
func Write(t testing.TB, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// Balancer is a running load balancer with one web address.
type Balancer struct {
	*Process
	Addr    string // host:port of the web address
	Dir     string // its files
	Main    string // path of its main configuration
	Dest    string // path of the file for gossip-lbsync
	Socket  string // HAProxy's master socket
	Admin   string // HAProxy's Runtime API
	PIDFile string
}

// HAProxyLines are further lines of an HAProxy's configuration.
type HAProxyLines struct{ Global, Defaults, Frontend, Backend string }

// HAProxy starts HAProxy. Its frontend uses backend "web" from Dest, which is empty at first. Admin
// is its Runtime API.
func HAProxy(t testing.TB) *Balancer {
	t.Helper()
	return HAProxyWith(t, func(*Balancer) HAProxyLines { return HAProxyLines{} })
}

// HAProxyWith starts HAProxy with additional lines in its configuration.
func HAProxyWith(t testing.TB, lines func(*Balancer) HAProxyLines) *Balancer {
	t.Helper()
	program := Program(t, "haproxy")
	b := newBalancer(t, "haproxy.cfg", "web.cfg")
	b.Socket = filepath.Join(b.Dir, "master.sock")
	b.Admin = filepath.Join(b.Dir, "admin.sock")

	more := lines(b)
	Write(t, b.Dir, "haproxy.cfg", fmt.Sprintf(`global
    hard-stop-after 10s
    stats socket %s mode 600 level admin
    %s
defaults
    mode http
    timeout connect 2s
    timeout check 2s # the default is the interval, which a busy machine can miss
    timeout client 10s
    timeout server 10s
    timeout queue 5s
    option idle-close-on-response
    %s
frontend www
    bind %s
    default_backend web
    %s
`, b.Admin, more.Global, more.Defaults, b.Addr, more.Frontend))
	Write(t, b.Dir, "web.cfg", "backend web\n    "+more.Backend+"\n")

	b.Process = Start(t, program, "-W", "-S", b.Socket, "-p", b.PIDFile, "-f", b.Main, "-f", b.Dest)
	b.awaitReady(t)
	return b
}

// Nginx starts nginx. It forwards all requests to upstream "web" from Dest, which has no working
// server at first.
func Nginx(t testing.TB) *Balancer {
	t.Helper()
	program := Program(t, "nginx")
	b := newBalancer(t, "nginx.conf", "web.conf")
	Write(t, b.Dir, "nginx.conf", fmt.Sprintf(`daemon off;
worker_processes 1;
pid %[1]s/pid;
error_log stderr notice;
events {}
http {
    access_log off;
    client_body_temp_path %[1]s/body;
    proxy_temp_path %[1]s/proxy;
    fastcgi_temp_path %[1]s/fastcgi;
    uwsgi_temp_path %[1]s/uwsgi;
    scgi_temp_path %[1]s/scgi;
    include %[1]s/web.conf;
    server {
        listen %[2]s;
        location / { proxy_pass http://web; }
    }
}
`, b.Dir, b.Addr))
	Write(t, b.Dir, "web.conf", "upstream web { server 127.0.0.1:1 down; }\n")

	b.Process = Start(t, program, "-p", b.Dir, "-c", b.Main)
	b.awaitReady(t)
	return b
}

func newBalancer(t testing.TB, main, dest string) *Balancer {
	t.Helper()
	dir := t.TempDir()
	return &Balancer{
		Addr:    FreeAddr(t, "127.0.0.1"),
		Dir:     dir,
		Main:    filepath.Join(dir, main),
		Dest:    filepath.Join(dir, dest),
		PIDFile: filepath.Join(dir, "pid"),
	}
}

// awaitReady waits until the load balancer accepts connections and has written its pid file, and
// until its master socket answers, if it has one.
func (b *Balancer) awaitReady(t testing.TB) {
	t.Helper()
	Eventually(t, func() error {
		select {
		case <-b.Done():
			t.Fatalf("it ended: %s", b.Output())
		default:
			// It still runs.
		}

		conn, err := net.Dial("tcp", b.Addr)
		if err != nil {
			return err
		}
		if data, err := os.ReadFile(b.PIDFile); err != nil || len(data) == 0 {
			return errors.Join(errors.New("no process id yet"), err)
		}
		if err := conn.Close(); err != nil || b.Socket == "" {
			return err
		}

		// A master that has not answered yet would miss a signal.
		return pingMaster(b.Socket)
	})
}

// pingMaster returns an error unless the master socket of HAProxy answers within a second.
func pingMaster(socket string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "show proc;quit\n"); err != nil {
		return err
	}
	if reply, err := io.ReadAll(conn); err != nil || len(reply) == 0 {
		return errors.Join(errors.New("the master is silent"), err)
	}
	return nil
}

// Get requests a page over a new connection and returns its text.
func (b *Balancer) Get() (string, error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	return get(&client, b.Addr)
}

func get(client *http.Client, addr string) (string, error) {
	resp, err := client.Get("http://" + addr + "/")
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %s", resp.Status)
	}
	return strings.TrimSpace(string(body)), err
}

// Web starts a web server on 127.0.0.1 that answers each request with its name.
func Web(t testing.TB, name string) *httptest.Server {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, name) // the client may be gone
	}))
	t.Cleanup(srv.Close)
	return srv
}

// Load sends requests from several clients until it is stopped. Half of them reuse connections;
// half open a new one for each request.
type Load struct {
	OK, Failed atomic.Int64
	mu         sync.Mutex
	firstErr   error
	stop       context.CancelFunc
	wg         sync.WaitGroup
}

// StartLoad starts the clients, which keep cookies. They send POST requests, because Go repeats
// idempotent requests on closed connections.
func StartLoad(t testing.TB, addr string) *Load { return startLoad(t, addr, true) }

// StartLoadOnNewConnections is StartLoad without reused connections. Use it while nginx reloads: nginx
// then closes its idle connections, whatever its files say, and a POST may just use one.
func StartLoadOnNewConnections(t testing.TB, addr string) *Load { return startLoad(t, addr, false) }

func startLoad(t testing.TB, addr string, someReuse bool) *Load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{stop: cancel}
	for i := range 6 {
		jar, _ := cookiejar.New(nil)
		client := &http.Client{
			Transport: &http.Transport{DisableKeepAlives: !someReuse || i%2 == 0},
			Timeout:   10 * time.Second,
			Jar:       jar,
		}
		l.wg.Go(func() {
			defer client.CloseIdleConnections()
			for ctx.Err() == nil {
				err := post(client, addr)

				if err == nil {
					l.OK.Add(1)
				} else {
					l.Failed.Add(1)
					l.mu.Lock()
					if l.firstErr == nil {
						l.firstErr = err
					}
					l.mu.Unlock()
				}

				select {
				case <-time.After(4 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}

	t.Cleanup(func() { _ = l.Stop() }) // the test looked at the error if it cared
	return l
}

// post sends one POST request and reads the response. Any status but 200 is an error.
func post(client *http.Client, addr string) error {
	resp, err := client.Post("http://"+addr+"/", "text/plain", strings.NewReader("x"))
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	if err == nil && resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", resp.Status)
	}
	return err
}

// Stop stops the clients and returns their first error.
func (l *Load) Stop() error {
	l.stop()
	l.wg.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.firstErr
}
