// Package compare runs gossip beside the real Consul, and with the real consul command and Traefik.
package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/consul/internal/process"
)

// patience is far more than anything takes.
const patience = time.Minute

// installed returns the directory with consul and traefik. They come from conda-forge, into a cache
// outside the tree. REAL_PROGRAMS names another directory with the same versions.
var installed = sync.OnceValues(func() (string, error) {
	if dir := os.Getenv("REAL_PROGRAMS"); dir != "" {
		return dir, nil
	}
	packages := []string{"consul=1.7.3", "traefik=3.7.1"}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "gossip", strings.ReplaceAll(strings.Join(packages, "-"), "=", "-"))
	if _, err := os.Stat(dir); err == nil {
		return filepath.Join(dir, "bin"), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	partial := fmt.Sprint(dir, ".", os.Getpid())
	defer os.RemoveAll(partial)
	args := append([]string{"create", "-y", "-q", "-p", partial, "-c", "conda-forge"}, packages...)
	if out, err := exec.CommandContext(ctx, "micromamba", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w %s", err, out)
	}
	return filepath.Join(dir, "bin"), os.Rename(partial, dir)
})

// program returns the path of gossip, consul or traefik.
func program(t *testing.T, name string) string {
	t.Helper()
	if name == "gossip" {
		return process.Gossip(t)
	}
	dir, err := installed()
	if err != nil {
		t.Skipf("cannot install %s with micromamba: %v", name, err)
	}
	return filepath.Join(dir, name)
}

// command returns a command that ends with the test, and does not look for updates.
func command(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t, name), args...)
	cmd.Env = []string{"CHECKPOINT_DISABLE=1", "PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	return cmd
}

func background(t *testing.T, name string, args ...string) *process.Process {
	t.Helper()
	return process.Start(t, command(t, name, args...))
}

var hosts atomic.Int32

// newHost returns a loopback address that nothing else uses.
func newHost() string { return fmt.Sprintf("127.86.%d.%d", os.Getpid()%250+1, hosts.Add(1)%250+1) }

// agent is an agent of Consul or gossip.
type agent struct {
	*process.Process
	host, http, dns string
	config          string // path; only of gossip
}

// startGossip starts an agent. Its ports differ from those of Consul, so that both can have one address.
func startGossip(t *testing.T, node, host, settings string, args ...string) *agent {
	t.Helper()
	a := &agent{host: host, http: host + ":8501", dns: host + ":8601", config: filepath.Join(t.TempDir(), "agent.hcl")}
	must(t, os.WriteFile(a.config, []byte(settings), 0o600))
	a.Process = background(t, "gossip", append([]string{
		"agent", "-node=" + node, "-bind=" + host, "-rpc-addr=" + host + ":7373", "-http-addr=" + a.http, "-dns-addr=" + a.dns,
		"-dns-alt-zone=consul.", "-data-dir=" + t.TempDir(), "-config-file=" + a.config,
	}, args...)...)
	a.await(t, "catalog/nodes", `"`+node+`"`)
	return a
}

// startConsul starts a server, or with the address of one a client.
func startConsul(t *testing.T, node, host, server string) *agent {
	t.Helper()
	a := &agent{host: host, http: host + ":8500", dns: host + ":8600"}
	args := []string{"agent", "-node=" + node, "-bind=" + host, "-client=" + host, "-log-level=err", "-hcl=" + `
		disable_update_check = true
		check_update_interval = "0s"
		connect { enabled = false }
		ports { grpc = -1, serf_wan = -1 }
		gossip_lan { probe_interval = "10s", probe_timeout = "5s", suspicion_mult = 10 }`}
	if server == "" {
		args = append(args, "-dev")
	} else {
		args = append(args, "-data-dir="+t.TempDir(), "-join="+server)
	}
	a.Process = background(t, "consul", args...)
	a.await(t, "health/node/"+node, "serfHealth")
	a.await(t, "catalog/node/"+node, "lan_ipv4") // the agent has synchronized its state
	return a
}

// reply is an answer over HTTP. The status 0 means that there was none.
type reply struct {
	status int
	body   string
	header http.Header
}

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

func (a *agent) send(ctx context.Context, method, path, body string) reply {
	if !strings.HasPrefix(path, "/") {
		path = "/v1/" + path
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+a.http+path, strings.NewReader(body))
	if err != nil {
		return reply{body: err.Error()}
	}
	return roundTrip(req)
}

func roundTrip(req *http.Request) reply {
	resp, err := client.Do(req)
	if err != nil {
		return reply{body: err.Error()}
	}
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return reply{body: err.Error()}
	}
	return reply{resp.StatusCode, string(text), resp.Header}
}

func (a *agent) put(t *testing.T, path, body string) {
	t.Helper()
	if r := a.send(t.Context(), http.MethodPut, path, body); r.status != http.StatusOK {
		t.Fatalf("PUT %s: got %d %s", path, r.status, r.body)
	}
}

// await waits until an answer contains a text.
func (a *agent) await(t *testing.T, path, text string) {
	t.Helper()
	until(t, path+" to have "+text, func() bool {
		r := a.send(t.Context(), http.MethodGet, path, "")
		return r.status == http.StatusOK && strings.Contains(r.body, text)
	})
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	if !within(patience, done) {
		t.Fatalf("timeout waiting for %s", what)
	}
}

func within(limit time.Duration, done func() bool) bool {
	for end, pause := time.Now().Add(limit), time.Millisecond; !done(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
