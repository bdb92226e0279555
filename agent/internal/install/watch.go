package install

import (
	"bytes"
	"context"
	"io"
	"os"
	"reflect"
	"runtime/debug"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// Observe opens the Docker or the systemd of this host.
func (s systemd) Observe(e observe.Expected) observe.Source {
	return observe.Open(e, func(ctx context.Context, args ...string) (string, error) {
		return s.Output(ctx, Command{Args: args, Dir: "/"})
	})
}

// look compares the host with an install once.
func (in Installer) look(ctx context.Context, e observe.Expected) api.Observation {
	source := in.System.Observe(e)
	defer source.Close()
	o, _ := compareNow(ctx, source, &observe.Comparison{Expected: e})
	return o
}

func compareNow(ctx context.Context, source observe.Source, c *observe.Comparison) (o api.Observation, settling bool) {
	facts, err := source.Read(ctx)
	if err != nil {
		return c.Unknown(err.Error(), time.Now()), false
	}
	return c.Compare(facts, time.Now())
}

// watchPause is the time between two looks of a Watch.
const watchPause = time.Second

// serveWatch sends Reports until the client is gone. It logs nothing, and reports its failures instead.
func (in Installer) serveWatch(ctx context.Context, to io.Writer) {
	// By default, garbage would fill 4 MiB for each service.
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	w := watcher{in: in}
	defer w.close()
	var sent []byte
	for ctx.Err() == nil {
		r := w.report(ctx)
		if ctx.Err() != nil || w.stamp != in.recordStamp() { // the look may show half of an install
			continue
		}
		if ageless := r.Fingerprint(); !bytes.Equal(ageless, sent) {
			if _, err := to.Write(r.Line()); err != nil {
				return
			}
			sent = ageless
		}
		// All installers look at the same moment, so that Docker wakes up once.
		_ = life.Sleep(ctx, time.Until(time.Now().Truncate(watchPause).Add(watchPause)))
	}
}

// watcher follows the installs of a service.
type watcher struct {
	in    Installer
	stamp [2]int64  // the recordStamp of last
	read  time.Time // when last was read
	last  Last
	err   error

	source     observe.Source // nil without last.Expected
	comparison observe.Comparison
}

func (w *watcher) report(ctx context.Context) protocol.Report {
	const retryPause = 10 * time.Second // Last may run programs
	if stamp := w.in.recordStamp(); w.read.IsZero() || stamp != w.stamp || w.err != nil && time.Since(w.read) >= retryPause {
		before := w.last.Expected
		w.last, w.err = w.in.Last(ctx)
		w.stamp, w.read = stamp, time.Now()
		if e := w.last.Expected; !reflect.DeepEqual(e, before) {
			if w.close(); e != nil {
				w.source, w.comparison = w.in.System.Observe(*e), observe.Comparison{Expected: *e}
			}
		}
	}
	r := protocol.Report{Order: w.last.Order, Warnings: w.last.Warnings, Accepts: w.in.accepts()}
	switch { // the error may have the output of a program
	case w.err != nil && r.Order == protocol.Order{}:
		r.Observed = new(w.comparison.Unknown("the record of the last install in "+w.in.StateDir+" cannot be read", time.Now()))
	case w.err != nil:
		r.Observed = new(w.comparison.Unknown(observe.ErrSilent.Error(), time.Now()))
	case w.source != nil:
		r.Observed = new(api.Observation)
		*r.Observed, r.Settling = compareNow(ctx, w.source, &w.comparison)
	}
	return r
}

func (w *watcher) close() {
	if w.source != nil {
		w.source.Close()
	}
	w.source, w.comparison = nil, observe.Comparison{}
}

// recordStamp changes when an install begins or ends. It is zero without a record.
func (in Installer) recordStamp() (stamp [2]int64) {
	if info, err := os.Stat(in.path(recordFile)); err == nil {
		stamp = [2]int64{info.Size(), info.ModTime().UnixNano()}
	}
	return stamp
}
