package follow

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
)

func TestInstallerComesAndGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var release atomic.Pointer[string]
		var dials, open, keys atomic.Int32
		group := life.New(t.Context())
		defer func() { _ = group.Stop(t.Context()) }()
		in := New(group, func(context.Context, string) (net.Conn, error) {
			if dials.Add(1); release.Load() == nil {
				return nil, errors.New("no socket")
			}
			own, theirs := net.Pipe()
			open.Add(1)
			go func() { _, _ = io.Copy(io.Discard, own); open.Add(-1) }()
			go func() {
				_ = json.NewEncoder(own).Encode(protocol.Report{Order: protocol.Order{Release: *release.Load()}, Accepts: &api.Acceptance{Keys: []string{"a"}}})
			}()
			return theirs, nil
		})
		in.OnKeys = func(string) { keys.Add(1) }
		in.Follow([]string{"web"})
		time.Sleep(5 * time.Minute)
		r, _, _ := in.Report("web")
		if d := r.Observed.Find(api.DifferenceUnknown); d == nil || time.Duration(d.Age) != 5*time.Minute || dials.Load() > 20 {
			t.Fatalf("without an installer: %+v after %d connections", d, dials.Load())
		}
		for _, want := range []string{"v1", "v2"} {
			release.Store(&want)
			seen := in.Look(t.Context(), "web")
			synctest.Wait()
			if r, _, _ = in.Report("web"); seen.Order.Release != want || r.Order != seen.Order || open.Load() != 1 {
				t.Errorf("a look has %+v, and the report %+v, with %d connections; want %s", seen, r, open.Load(), want)
			}
		}
		if keys.Load() != 1 {
			t.Errorf("one key was announced %d times", keys.Load())
		}
		in.Follow(nil)
		synctest.Wait()
		if _, followed, _ := in.Report("web"); followed || open.Load() != 0 {
			t.Errorf("a removed service is still followed, with %d connections", open.Load())
		}
	})
}
