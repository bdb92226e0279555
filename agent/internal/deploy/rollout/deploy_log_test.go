package rollout

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/follow"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// logEcho connects to an installer whose log is the name of the service and the ID of the rollout.
func logEcho(_ context.Context, name string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		line, _ := bufio.NewReader(far).ReadBytes('\n')
		var call protocol.Call
		if json.Unmarshal(line, &call) == nil && call.Log {
			_ = json.NewEncoder(far).Encode(protocol.Answer{Log: name + " " + call.Rollout})
		}
	}()
	return near, nil
}

func TestCachedLogIsForOneKeyAndRollout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		group := life.New(t.Context())
		defer func() { _ = group.Stop(context.Background()) }()
		m := &Manager{cfg: Config{Self: "a", Installs: follow.New(group, logEcho)}, life: group, logs: map[string]logAnswer{}}
		m.cfg.Installs.Follow([]string{"db", "web"})

		for _, step := range []struct{ service, id string }{{"web", "1"}, {"web", "2"}, {"db", "2"}} {
			options := api.RolloutOptions{Service: step.service, Deploy: true}
			failed := decide.Rollout{
				Plan:    &decide.Plan{ID: step.id, Key: api.DeployKey(step.service), Options: options},
				Reports: map[string]decide.Report{"a": {ID: step.id, Error: "it has crashed"}},
			}
			m.answerLog(failed)
			synctest.Wait()
			if got, want := m.answerLog(failed), step.service+" "+step.id; got.Text != want {
				t.Errorf("got %+v, want the log %q", got, want)
			}
		}
	})
}

func TestFailedFetchOfALogIsNotCached(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		group := life.New(t.Context())
		defer func() { _ = group.Stop(context.Background()) }()
		var running atomic.Bool
		dial := func(ctx context.Context, name string) (net.Conn, error) {
			if !running.Load() {
				return nil, errors.New("the installer does not run")
			}
			return logEcho(ctx, name)
		}
		m := &Manager{cfg: Config{Self: "a", Installs: follow.New(group, dial)}, life: group, logs: map[string]logAnswer{}}
		m.cfg.Installs.Follow([]string{"web"})
		failed := decide.Rollout{
			Plan:    &decide.Plan{ID: "1", Key: api.DeployKey("web"), Options: api.RolloutOptions{Service: "web", Deploy: true}},
			Reports: map[string]decide.Report{"a": {ID: "1", Error: "it has crashed"}},
		}
		fetch := func() logAnswer {
			m.answerLog(failed)
			synctest.Wait()
			return m.answerLog(failed)
		}

		if got := fetch(); got.Error == "" {
			t.Fatalf("without an installer: got %+v, want an error", got)
		}
		running.Store(true)
		if got := fetch(); got.Text != "web 1" {
			t.Errorf("after the start of the installer: got %+v, want the log", got)
		}
	})
}
