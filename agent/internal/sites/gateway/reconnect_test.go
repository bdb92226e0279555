package gateway

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/errno"
)

// A firewall refuses new connections, and keeps the open one. One failed attempt is not reported.
func TestNextConnectionIsTestedWithoutReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &source{addr: "127.0.0.1:7373", replica: &replica{}}
		l := &link{sources: []*source{s}, cfg: Config{
			Now: time.Now, Log: hclog.NewNullLogger(),
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errno.ConnRefused },
		}}
		go l.keepTesting(t.Context(), s, config.Site{})
		after := func(d time.Duration) (faults []string) {
			time.Sleep(d)
			l.update(func() { faults, _ = l.faults() })
			return faults
		}
		if got := after(testPause + time.Second); got != nil {
			t.Errorf("after one attempt: %q", got)
		}
		if got := after(failedTestPause); !slices.Equal(got, []string{"127.0.0.1:7373: the next connection would fail: connection refused"}) {
			t.Errorf("after two attempts: %q", got)
		}
	})
}
