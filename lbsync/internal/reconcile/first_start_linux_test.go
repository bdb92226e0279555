package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// HAProxy has the servers, nothing is saved, and the list of members is not trusted for an hour.
func TestHAProxyBypassesDuringTheFirstSettle(t *testing.T) {
	t.Parallel()
	a, b := silentPort(t).Addr().String(), lbtest.Web(t, "b").Listener.Addr().String()
	lb := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
		return lbtest.HAProxyLines{Backend: fmt.Sprintf("server a %s weight 100\nserver b %s weight 100", a, b)}
	})
	src := newSource()
	src.members(member("a", a, "alive"), member("b", b, "alive"))
	src.set(func(v *client.View) { v.Since, v.Suspects = time.Now(), []string{"a"} })
	startLoop(t, src, lb.Dir, strings.Replace(head, `settle = "0s"`, `settle = "1h"`, 1)+runtimeTarget)

	lbtest.Eventually(t, func() error {
		if got := servers(t, lb.Admin); len(got) != 2 || got["a"].Weight != 0 || got["b"].Weight != 100 {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}
