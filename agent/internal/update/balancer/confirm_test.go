package balancer

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

func TestConfirm(t *testing.T) {
	type fault func(*rig, *Change)
	var (
		killed  fault = func(r *rig, _ *Change) { r.detach() }
		failed  fault = func(r *rig, _ *Change) { r.publish(); r.setStatus(view.StatusFailed) }
		preStop fault = func(r *rig, _ *Change) { r.lb.PreStop() }
		booted  fault = func(r *rig, _ *Change) { New(r.lb.cfg).publishProblems() }
		removed fault = func(r *rig, _ *Change) { r.setStatus(view.StatusLeft) }
		silent  fault = func(r *rig, _ *Change) { r.callErr = peer.ErrNoAnswer }
		left    fault = func(r *rig, _ *Change) { r.leave() }
		pruned  fault = func(r *rig, _ *Change) { r.view.Publish([]*view.Member{{Name: "web"}}) }
		reaped  fault = func(r *rig, _ *Change) { r.web.Removed("lb") }
		forced  fault = func(_ *rig, c *Change) { c.SkipGone = true }
		forget  fault = func(r *rig, _ *Change) { _, _ = r.web.Forget("lb") }
		another fault = func(r *rig, _ *Change) { _, _, _ = r.web.Attach(api.BalancerRequest{Name: "new"}) }
		serving fault = func(_ *rig, c *Change) { c.Serving = true }
		other   fault = func(_ *rig, c *Change) { c.Service = "db" }
		serf    fault = func(r *rig, _ *Change) { r.callErr = peer.ErrStock }
		cut     fault = func(r *rig, _ *Change) { r.view.SetAssessor(synced{isolated: true}) }
		returns fault = func(r *rig, _ *Change) { time.AfterFunc(10*time.Second, func() { r.setStatus(view.StatusAlive) }) }
	)
	after := func(d time.Duration) fault { return func(*rig, *Change) { time.Sleep(d) } }
	const gone, nothing = `load balancer on lb: gossip-lbsync \(edge\) has not been connected .*forget-balancer lb.*`, `^0s 0 \[\] \[\] <nil>`
	for name, c := range map[string]struct {
		faults []fault
		limit  time.Duration
		want   string // time, confirmed, warnings, unconfirmed, error
	}{
		"confirmed":             {nil, time.Minute, `^1s 1 \[\] \[\] <nil>`},
		"busy":                  {nil, 400 * time.Millisecond, `^0s 0 \[\] \[\] lb: 3 sessions`},
		"another service":       {[]fault{other}, 0, nothing},
		"killed":                {[]fault{killed}, time.Minute, `^15s 0 \[\] \[` + gone + `\] <nil>`},
		"killed, short limit":   {[]fault{killed}, 5 * time.Second, `^5s 0 \[\] \[` + gone + `\] <nil>`},
		"gone for long":         {[]fault{killed, after(time.Hour)}, time.Minute, `^0s 0 \[\] \[` + gone + `\] <nil>`},
		"gone for a day":        {[]fault{killed, after(forgetTime)}, time.Minute, `^0s 0 \[\] \[` + gone + `\] <nil>`},
		"killed, forced":        {[]fault{killed, forced}, time.Minute, `^0s 0 \[` + gone + `\] \[\] <nil>`},
		"killed, serving":       {[]fault{killed, serving}, time.Minute, `^0s 0 \[` + gone + `\] \[\] <nil>`},
		"killed, forgotten":     {[]fault{killed, forget}, time.Minute, nothing},
		"silent agent":          {[]fault{silent}, time.Minute, `^15s 0 \[\] \[.*cannot ask its agent.*\] <nil>`},
		"silent, forced":        {[]fault{silent, forced}, time.Minute, `^15s 0 \[.*cannot ask its agent.*\] \[\] <nil>`},
		"isolated, forced":      {[]fault{cut, failed, silent, forced}, time.Minute, `^0s 0 \[.*no answer.*\] \[\] <nil>`},
		"rolled back to Serf":   {[]fault{serf}, time.Minute, `^0s 0 \[\] \[.*runs Serf.*\] <nil>`},
		"failed member":         {[]fault{failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"host is off":           {[]fault{preStop, killed, failed}, time.Minute, nothing},
		"killed, then off":      {[]fault{killed, preStop, failed}, time.Minute, nothing},
		"host begins to stop":   {[]fault{preStop}, time.Minute, `^1s 1 \[\] \[\] <nil>`},
		"both are stopped":      {[]fault{killed, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"outlives the host":     {[]fault{preStop, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"fails after a boot":    {[]fault{preStop, killed, booted, failed}, time.Minute, `^15s 0 \[\] \[.*has failed.*\] <nil>`},
		"agent restarts":        {[]fault{left, returns}, time.Minute, `^11s 1 \[\] \[\] <nil>`},
		"force-leave":           {[]fault{removed}, time.Minute, nothing},
		"only the agent left":   {[]fault{left}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left, not listed":      {[]fault{left, pruned}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left a day ago":        {[]fault{left, after(forgetTime + time.Second)}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left a week ago":       {[]fault{left, pruned, reaped, after(7 * forgetTime), another}, time.Minute, `^15s 0 \[\] \[.*has left.*\] <nil>`},
		"left, forgotten":       {[]fault{left, pruned, forget}, time.Minute, nothing},
		"left, then shut down":  {[]fault{preStop, left, killed, failed, pruned}, time.Minute, nothing},
		"failed, not listed":    {[]fault{failed, pruned}, time.Minute, `^15s 0 \[\] \[.*is not listed.*forget-balancer lb.*\] <nil>`},
		"failed a week ago":     {[]fault{failed, after(7 * forgetTime), pruned, another}, time.Minute, `^15s 0 \[\] \[.*is not listed.*\] <nil>`},
		"not listed, forced":    {[]fault{failed, pruned, forced}, time.Minute, `^0s 0 \[.*is not listed.*\] \[\] <nil>`},
		"not listed, forgotten": {[]fault{failed, pruned, forget}, time.Minute, nothing},
		"off, not listed":       {[]fault{preStop, killed, failed, pruned}, time.Minute, nothing},
		"removed, not listed":   {[]fault{killed, left, pruned}, time.Minute, nothing},
		"removed in order":      {[]fault{killed, left}, time.Minute, nothing},
		"stopped in a leave":    {[]fault{left, killed, left}, time.Minute, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, change := newRig(t), Change{Service: "www", Instances: []string{"www"}, Waiting: func(string) {}}
				for _, fault := range c.faults {
					fault(r, &change)
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				start := time.Now()
				result, err := r.web.Confirm(ctx, change)
				got := fmt.Sprint(time.Since(start).Truncate(time.Second), result.Confirmed, result.Warnings, result.Unconfirmed, err)
				if !regexp.MustCompile(c.want).MatchString(got) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
