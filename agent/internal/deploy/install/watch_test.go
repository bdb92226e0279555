package install

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// watchedUnit is a System that can only be observed. Without facts, it does not answer.
type watchedUnit struct {
	System
	facts atomic.Pointer[observe.Facts]
}

func (u *watchedUnit) Observe(observe.Expected) observe.Source { return u }
func (*watchedUnit) Close()                                    {}

func (u *watchedUnit) Read(context.Context) (observe.Facts, error) {
	if f := u.facts.Load(); f != nil {
		return *f, nil
	}
	return observe.Facts{}, io.EOF
}

func TestWatchReportsOnlyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unit := &watchedUnit{}
		in := Installer{Spec: Spec{Service: "jobs", Program: "/install", Units: []string{"jobs"}}, System: unit, StateDir: t.TempDir()}
		connect := func() net.Conn {
			client, server := net.Pipe()
			go func() { // synctest fails if this outlives the client
				if err := in.Serve(context.Background(), server, server); err != nil {
					t.Error(err)
				}
			}()
			return client
		}
		reports := make(chan string, 1000)
		go func() {
			_ = protocol.Watch(t.Context(), connect(), func(r protocol.Report) bool {
				text := fmt.Sprintf("%s/%t", r.Order.Release, r.Settling)
				if r.Observed != nil && len(r.Observed.Differences) > 0 {
					text += "/" + string(r.Observed.Differences[0].Code)
				}
				reports <- text
				return true
			})
		}()
		time.Sleep(watchPause / 2)
		expect := func(err error, want ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			var got []string
			for len(reports) > 0 {
				got = append(got, <-reports)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		}
		expect(nil, "/false")

		unit.facts.Store(&observe.Facts{Instances: []observe.Instance{{Part: "jobs", Phase: observe.Running, Started: time.Now()}}})
		s := state{record: record{Release: "v2", Source: in.Source(), Install: "1"}}
		s.Last = installed{ID: "1", Order: protocol.Order{Release: "v2"}, Expected: observe.Expected{Unit: "jobs", Began: time.Now()}}
		s.Attempt = attempt{Rollout: "7", Log: new(strings.Repeat("<", protocol.MaxMessage) + "the cause")}
		expect(in.save(s), "v2/true", "v2/false")
		if log, err := protocol.Log(t.Context(), connect(), "7"); err != nil || !strings.HasSuffix(log.Text, "<the cause") {
			t.Errorf("the log is %.40q, %v", log.Text, err)
		}
		unit.facts.Store(&observe.Facts{})
		expect(nil, "v2/false/missing")
		unit.facts.Store(nil)
		expect(nil, "v2/false/not-known")
		expect(in.save(state{}), "/false")
		expect(os.WriteFile(in.path(recordFile), []byte(`{"format":99}`), 0o600), "/false/not-known")
	})
}
