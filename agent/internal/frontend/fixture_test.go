package frontend_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	tokens "github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

var bothNames = []string{"mine", "other"}

// fixture is an agent with the data that the type rule describes.
type fixture struct {
	*testing.T
	agent *node.Agent
	log   *accessLog
	// Tokens: scoped has the level operate for the names that begin with "mine".
	scoped, reader, writer, expired string

	tokensFile string
}

// accessLog keeps the lines about changes and refusals.
type accessLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *accessLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(string(p)) {
		if strings.Contains(line, " access: ") {
			l.lines = append(l.lines, line)
		}
	}
	return len(p), nil
}

// takeLog returns the lines since the last call.
func (f *fixture) takeLog() string {
	f.agent.Logger("access").Info("mark")
	var text string
	agenttest.Poll(f, "the log", func() bool {
		f.log.mu.Lock()
		defer f.log.mu.Unlock()
		text, f.log.lines = text+strings.Join(f.log.lines, ""), nil
		return strings.Contains(text, "access: mark")
	}, func() string { return text })
	return text[:strings.LastIndex(text[:strings.Index(text, "access: mark")], "\n")+1]
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func newFixture(t *testing.T, change func(*agent.Config)) *fixture {
	f, cfg := &fixture{T: t, log: &accessLog{}}, agenttest.Config("n1")
	cfg.HTTPAddr, cfg.TokensFile, cfg.KVWriteRate = "127.0.0.1:0", filepath.Join(t.TempDir(), "tokens"), 10000
	cfg.EventHandlers = []string{"user:mine=true", "user:other=true"}
	scope := &tokens.Scope{Keys: []string{"mine/", "deploy/mine/"}, Services: []string{"mine", "mine-*"}, Events: []string{"mine"}}
	for secret, token := range map[*string]tokens.Token{
		&f.scoped:  {Name: "team", Level: tokens.Operate, Scope: scope},
		&f.reader:  {Name: "reader", Level: tokens.Read},
		&f.writer:  {Name: "writer", Level: tokens.Write},
		&f.expired: {Name: "old", Level: tokens.Operate, Expires: time.Now().Add(-time.Hour)},
	} {
		var err error
		*secret, err = tokens.AddToken(cfg.TokensFile, token)
		f.check(err)
	}
	f.tokensFile = cfg.TokensFile
	if change != nil {
		change(&cfg)
	}
	f.check(loopback.Rebind(func() (err error) {
		if f.agent, err = node.New(cfg, node.Options{LogOutput: f.log}); err != nil {
			return err
		}
		return f.agent.Start(t.Context())
	}))
	t.Cleanup(func() { nodetest.Stop(t, f.agent) })
	f.agent.ReleaseLog()
	f.check(f.agent.Session().UpdateTags(t.Context(), map[string]string{"svc:mine-tag": "80", "svc:other-tag": "80", "role": "other-role"}, nil))
	f.reset()
	return f
}

// reset restores what a request may have changed.
func (f *fixture) reset() {
	for _, name := range bothNames {
		definition := `{"id": "NAME-1", "name": "NAME", "port": 80, "check": {"id": "NAME-ttl", "ttl": "1h", "status": "passing"}}`
		_, err := f.agent.Session().ServiceRegister(f.Context(), api.ServiceRegisterRequest{
			Definition: []byte(strings.ReplaceAll(definition, "NAME", name)), ReplaceChecks: true,
		})
		f.check(err)
		_, err = f.agent.Session().CheckUpdate(f.Context(), api.CheckUpdateRequest{ID: name + "-ttl", Status: "passing"})
		f.check(err)
		_, err = f.agent.Session().ServiceMaintenance(f.Context(), api.ServiceMaintenanceRequest{ID: name + "-1"})
		f.check(err)
		f.write(api.KVWrite{
			Key:   "_external/" + name + ".host/service/x",
			Value: []byte(`{"name": "` + name + `-x", "address": "` + name + `-host.invalid", "weights": {"passing": 1}}`),
		})
		f.write(api.KVWrite{Key: name + "/key", Value: []byte(name)})
		c := f.dial(f.writer)
		_, err = c.KVProtect(f.Context(), api.KVProtectRequest{Key: name + "/protected"})
		f.check(errors.Join(err, c.Close()))
	}
	f.takeLog()
}

func (f *fixture) write(w api.KVWrite) {
	_, err := f.agent.Session().KVWrite(f.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}})
	f.check(err)
}

func (f *fixture) dial(token string) *client.Client {
	c, err := client.Dial(f.Context(), client.Config{Addr: f.agent.RPCAddr(), AuthKey: token})
	f.check(err)
	f.Cleanup(func() { _ = c.Close() })
	return c
}

// roll completes a rollout for a service, and returns its ID.
func (f *fixture) roll(key, service, value string) string {
	c := f.dial(f.writer)
	options := api.RolloutOptions{Service: service, NoDrain: true, Watch: new(api.Duration)}
	options.Force = true // the key may be new, and have no handler
	r, err := c.RolloutStart(f.Context(), api.RolloutStartRequest{Key: key, Value: []byte(value), Options: options})
	for err == nil && !r.State.Ended() {
		_, _ = f.agent.Session().CheckUpdate(f.Context(), api.CheckUpdateRequest{ID: service + "-ttl", Status: "passing"})
		r, err = c.RolloutStatus(f.Context(), api.RolloutStatusRequest{ID: r.ID, After: r.Revision, Wait: 20 * time.Millisecond})
	}
	f.check(err)
	return r.ID
}

// result is the answer to a request.
type result struct {
	refused bool
	failure string // of an allowed request
	text    string
}

// http sends a request. Of a stream, it returns the first view and the first list of rollouts.
func (f *fixture) http(token, method, path, body string) result {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+f.agent.HTTPAddr().String()+path, strings.NewReader(body))
	f.check(err)
	req.Header.Set("X-Consul-Token", token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	f.check(err)
	defer func() { _ = resp.Body.Close() }()
	r := result{refused: resp.StatusCode == http.StatusForbidden}
	if resp.Header.Get("Content-Type") == "text/event-stream" {
		for lines := bufio.NewScanner(resp.Body); strings.Count(r.text, "data: ") < 2 && lines.Scan(); {
			r.text += lines.Text()
		}
		return r
	}
	text, err := io.ReadAll(resp.Body)
	f.check(err)
	if r.text = string(text); resp.StatusCode != http.StatusOK && !r.refused {
		r.failure = resp.Status + ": " + r.text
	}
	return r
}

// rpc sends a command on a new connection. The text is what the agent sends until the answer to a
// further command, or for a stream that ends by itself, until that end.
func (f *fixture) rpc(token, command string, body any) (r result) {
	conn, err := new(net.Dialer).DialContext(f.Context(), "tcp", f.agent.RPCAddr())
	f.check(err)
	defer func() { _ = conn.Close() }()
	f.check(conn.SetDeadline(time.Now().Add(time.Minute)))
	const seq, last = 3, 4
	var out []byte
	for _, part := range []any{
		api.RequestHeader{Command: api.CommandHandshake, Seq: 1}, api.HandshakeRequest{Version: api.Version},
		api.RequestHeader{Command: api.CommandAuth, Seq: 2}, api.AuthRequest{AuthKey: token},
		api.RequestHeader{Command: command, Seq: seq}, body,
		api.RequestHeader{Command: api.CommandStop, Seq: last}, api.StopRequest{},
	} {
		if part != nil {
			out, err = frame.Append(out, part)
			f.check(err)
		}
	}
	_, err = conn.Write(out)
	f.check(err)
	end := map[string]string{api.CommandWatch: "Revision", api.CommandServiceUpdate: string(api.UpdateDone)}[command]
	for in, answered := frame.NewReader(conn), false; !answered || !r.refused && !strings.Contains(r.text, end); {
		raw, err := in.Next(nil, 1<<20)
		if err != nil {
			f.Fatalf("%s: %v after %q", command, err, r.text)
		}
		var h api.ResponseHeader
		_ = frame.Decode(raw, &h) // a body has no Seq
		switch {
		case h.Seq == last:
			answered = true
		case h.Seq == seq && h.Error == string(api.ErrAuthRequired):
			r.refused = true
		case h.Seq == seq:
			r.failure += h.Error
		}
		r.text += fmt.Sprintf("%q", raw)
	}
	return r
}
