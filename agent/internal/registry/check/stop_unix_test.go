//go:build unix

package check

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

func TestTerminatedScriptRunsAgain(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]service.Status{
		`[ -e "$0" ] || { touch "$0"; kill $$; }`:  service.Passing,
		`[ -e "$0" ] || { touch "$0"; exit 143; }`: service.Passing,
		`[ -e "$0" ] || { touch "$0"; exit 2; }`:   service.Critical,
		`kill $$`:                                  service.Critical,
	} {
		if got := probe(t, definition.Check{Args: []string{"sh", "-c", script, filepath.Join(t.TempDir(), "ran")}}); got.status != want {
			t.Errorf("%s: got %+v, want %s", script, got, want)
		}
	}
}

func TestResultsDuringAStopDoNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		life, stop := context.WithCancel(t.Context())
		r := newRig(t, Config{Life: life})
		r.set("a", service.Passing, "")
		r.Set([]definition.Check{{ID: "a", Type: definition.TypeScript, Interval: time.Second, Timeout: time.Second}})
		time.Sleep(5 * time.Second)
		stop()
		r.set("a", service.Critical, "the agent's DNS is gone")
		time.Sleep(5 * time.Second)
		if got := r.Result("a"); got.Status != service.Passing {
			t.Errorf("got %+v", got)
		}
	})
}
