//go:build linux

package programs_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/certificate"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/examples/internal/harness"
)

// request sends an HTTP request on a new connection, and requires status 200.
func request(ctx context.Context, t *testing.T, method, url, body string) io.Reader {
	t.Helper()
	r := must(http.NewRequestWithContext(ctx, method, "http://"+url, strings.NewReader(body)))(t)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, url, resp.Status)
	}
	return resp.Body
}

// prints runs a program, and checks its exit code and a part of its output.
func prints(ctx context.Context, t *testing.T, s *harness.Stage, env []string, code int, text string, command ...string) {
	t.Helper()
	if r := must(s.Run(ctx, env, command[0], command[1:]...))(t); r.Code != code || !strings.Contains(r.Stdout+r.Stderr, text) {
		t.Errorf("%v: got %+v, want exit code %d and %q", command, r, code, text)
	}
}

// All three programs reach an agent over TLS, with the level of their certificate.
func TestClientCertificate(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	ca, agentKey, _ := certificate.Files(t)
	cert, key, _ := certificate.Files(t)
	addr := must(loopback.FreeAddr("127.0.0.1"))(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "secure", Auth: "unused", Args: []string{
		"-config-file=" + must(s.Write("auth.json", `{"rpc_auth": "unused"}`))(t), "-tag=svc:web=8123",
		"-rpc-tls-addr=" + addr, "-tls-cert=" + ca, "-tls-key=" + agentKey, "-tls-client-ca=" + cert, "-tls-client-level=test=read",
	}})
	env := []string{"GOSSIP_RPC_ADDR=tls://" + addr, "GOSSIP_CA_FILE=" + ca, "GOSSIP_CLIENT_CERT_FILE=" + cert, "GOSSIP_CLIENT_KEY_FILE=" + key}
	prints(ctx, t, s, env, 0, "secure", "gossip", "members")
	prints(ctx, t, s, env, 1, "level", "gossip", "event", "deploy")
	prints(ctx, t, s, env[:2], 1, "GOSSIP_CLIENT_CERT_FILE", "gossip", "members")
	prints(ctx, t, s, env[:1], 1, "unknown authority", "gossip", "members")
	if err := harness.Eventually(ctx, func() error {
		if log := a.Log(); strings.Count(log, "TLS handshake failed") != 1 {
			return fmt.Errorf("want one warning for the failed handshakes, got:\n%s", log)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	settings := fmt.Sprintf("{\naddress = %q\nca_file = %q\nclient_cert_file = %q\nclient_key_file = %q\n}\n", "tls://"+addr, ca, cert, key)
	lb := `source "gossip" ` + settings + `state_dir = "state"
service "web" {
  endpoint { allow_loopback = true }
}
target "nginx" "www" {
  file { dest = "web.conf" }
  upstream "web" { service = "web" }
}
`
	prints(ctx, t, s, nil, 0, ":8123", "gossip-lbsync", "render", "nginx/www", "-config="+must(s.Write("lb.hcl", lb))(t))
	plain := must(s.Write("plain.hcl", strings.Replace(lb, "tls://", "", 1)))(t)
	prints(ctx, t, s, nil, 1, "does not begin with tls://", "gossip-lbsync", "check", "-config="+plain)

	need(t, "terraform", "tofu")
	tf := must(s.Terraform(`provider "gossip" ` + settings + `terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
data "gossip_members" "all" {}
output "total" { value = data.gossip_members.all.total }
`))(t)
	must(tf.Must(ctx, "init"))(t)
	if out := must(tf.Must(ctx, "plan"))(t); !strings.Contains(out, "total = 1") {
		t.Errorf("want one member, got:\n%s", out)
	}
}

// A client with a token cannot raise its level or see secrets, and a revocation ends its streams.
func TestTokens(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	const key, password = "cj8v5cqOXyBMtFKgTQWRTw==", "password-of-a-check"
	file, addr := "-tokens-file="+s.Path("tokens"), loopback.Addr(t)
	token := strings.TrimSpace(must(s.Run(ctx, nil, "gossip", "token", "new", "app", "-level=write", file))(t).Stdout)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Args: []string{file, "-http-addr=" + addr, "-encrypt=" + key, "-log-level=trace"}})
	env := []string{"GOSSIP_RPC_ADDR=" + a.RPC, "GOSSIP_TOKEN_FILE=" + must(s.Write("token", token))(t)}
	prints(ctx, t, s, env, 0, "", "gossip", "tags", "-set", "a=b")
	prints(ctx, t, s, env, 1, "level", "gossip", "keys", "-list")
	stream := request(ctx, t, "GET", addr+"/v1/gossip/events?token="+token, "")
	rpc := must(client.Dial(ctx, client.Config{Addr: a.RPC, AuthKey: token}))(t)
	defer rpc.Close()
	read := func(path string) string { return string(must(io.ReadAll(request(ctx, t, "GET", addr+path, "")))(t)) }

	request(ctx, t, "PUT", addr+"/v1/agent/service/register?token="+token, fmt.Sprintf(`{"Name": "x", "Token": %q, "Check": {
		"HTTP": "http://user:%[2]s@%[3]s/v1/event/fire/deploy?p=%[2]s", "Method": "PUT", "Interval": "1s",
		"Header": {"X-Gossip-Check": [], "X-Key": [%[2]q]}}}`, token, password, addr))
	if err := harness.Eventually(ctx, func() error {
		if checks := read("/v1/agent/checks"); !strings.Contains(checks, "comes from a health check") {
			return fmt.Errorf("a check that sends an event is not rejected: %s", checks)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	must(a.Must(ctx, "keys", "-install", key))(t)
	outputs := []string{must(a.Must(ctx, "info"))(t), read("/metrics")}
	outputs = append(outputs, fmt.Sprint(must(rpc.Services(ctx))(t)))
	for path := range strings.FieldsSeq("agent/self agent/services agent/checks health/service/x kv/_service/a/x?raw gossip/info gossip/view") {
		outputs = append(outputs, read("/v1/"+path))
	}
	prints(ctx, t, s, nil, 0, "", "gossip", "token", "rm", "app", file)
	streamed, _ := io.ReadAll(stream) // until the agent closes the connection
	select {
	case <-rpc.Done():
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		t.Fatal("a connection with the revoked token stays open")
	}
	prints(ctx, t, s, env, 1, "Invalid authentication token", "gossip", "members")
	for _, output := range append(outputs, string(streamed), a.Log()) {
		for _, secret := range []string{key, token, password} {
			if strings.Contains(output, secret) {
				t.Errorf("the secret %s is in %s", secret, output)
			}
		}
	}
}

func TestListeners(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	agent := func(args ...string) []string {
		return append([]string{"gossip", "agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-http-addr=", "-dns-addr=", "-data-dir="}, args...)
	}
	cert, key, _ := certificate.Files(t)
	for _, flag := range []string{"-http-addr", "-https-addr", "-rpc-tls-addr"} {
		prints(ctx, t, s, nil, 1, "set tokens_file", agent(flag+"=0.0.0.0:0", "-tls-cert="+cert, "-tls-key="+key)...)
		prints(ctx, t, s, nil, 1, "set tokens_file", agent("-check", flag+"=0.0.0.0:0", "-tls-cert="+cert, "-tls-key="+key)...)
	}
	levels := agent("-check", "-tls-cert="+cert, "-tls-key="+key, "-tls-client-ca="+cert, "-tls-client-level=a=read")
	prints(ctx, t, s, nil, 0, "is valid", append(levels, "-https-addr=0.0.0.0:0")...)
	prints(ctx, t, s, nil, 1, "set tokens_file", append(levels, "-http-addr=0.0.0.0:0")...) // has no certificates
	for flag, text := range map[string]string{
		"-tokens-file=/nowhere": "/nowhere", "-socket-mode=rw": "octal", "-socket-group=no such": "no such", "-tls-client-level=a=read": "tls_client_ca",
	} {
		prints(ctx, t, s, nil, 1, text, agent("-check", flag)...)
	}
	prints(ctx, t, s, nil, 1, "not a socket", agent("-http-addr=unix://"+cert)...)

	group := os.Getgid()
	if os.Geteuid() == 0 {
		group = 1234
	}
	rpc := "-rpc-addr=unix://" + s.Path("rpc")
	for flag, want := range map[string][2]int{ // each run replaces the sockets of a killed agent
		"-socket-mode=": {0o600, os.Getgid()}, "-socket-mode=0666": {0o666, os.Getgid()}, fmt.Sprint("-socket-group=", group): {0o660, group},
	} {
		p := must(s.Start("agent", "gossip", agent(rpc, "-http-addr=unix://"+s.Path("http"), "-default-level=read", flag)[1:]...))(t)
		if err := harness.Eventually(ctx, func() error {
			for _, name := range []string{"rpc", "http"} {
				conn, err := net.Dial("unix", s.Path(name))
				if err != nil {
					return err
				}
				_ = conn.Close()
				var stat syscall.Stat_t
				if err := syscall.Stat(s.Path(name), &stat); err != nil || [2]int{int(stat.Mode & 0o777), int(stat.Gid)} != want {
					t.Errorf("%s: socket %s has mode %o and group %d; error: %v", flag, name, stat.Mode, stat.Gid, err)
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		prints(ctx, t, s, nil, 1, "in use", agent(rpc)...)
		prints(ctx, t, s, nil, 0, "alive", "gossip", "members", rpc)
		prints(ctx, t, s, nil, 1, "level", "gossip", "event", rpc, "deploy")
		p.Kill()
	}
}
