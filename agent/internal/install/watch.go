package install

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"os"
	"reflect"
	"runtime/debug"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/folder"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Observe opens the Docker or the systemd of this host.
func (s systemd) Observe(e observe.Expected) observe.Source {
	return observe.Open(e, func(ctx context.Context, args ...string) (string, error) {
		return s.Output(ctx, Command{Args: args, Dir: "/"})
	})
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

	edits       *folder.Edits
	editedSince time.Time // zero while no file is edited

	source     observe.Source // nil without last.Expected
	comparison observe.Comparison
	underway   progressWatcher
}

func (w *watcher) report(ctx context.Context) protocol.Report {
	const retryPause = 10 * time.Second // Last may run programs
	if stamp := w.in.recordStamp(); w.read.IsZero() || stamp != w.stamp || w.err != nil && time.Since(w.read) >= retryPause {
		before := w.last.Expected
		w.last, w.err = w.in.Last(ctx)
		w.stamp = stamp
		w.read = time.Now()
		w.edits = w.in.edits(w.last.details)
		if e := w.last.Expected; !reflect.DeepEqual(e, before) {
			w.close()
			if e != nil {
				w.source = w.in.System.Observe(*e)
				w.comparison = observe.Comparison{Expected: *e}
			}
		}
		w.underway.load(w.in)
	}
	r := protocol.Report{Order: w.last.Order, Warnings: w.last.Warnings, Accepts: w.in.accepts()}
	r.Actions, r.Drift = w.last.details.Actions, w.driftOfInstall()
	r.Wait = w.underway.read(ctx)
	switch { // the error may have the output of a program
	case w.err != nil && r.Order == protocol.Order{}:
		r.Observed = new(w.comparison.Unknown("the record of the last install in "+w.in.StateDir+" cannot be read", time.Now()))
	case w.err != nil:
		r.Observed = new(w.comparison.Unknown(observe.ErrSilent.Error(), time.Now()))
	case w.source != nil:
		w.compare(ctx, &r)
	}
	return r
}

func (w *watcher) compare(ctx context.Context, r *protocol.Report) {
	facts, err := w.source.Read(ctx)
	if err != nil {
		r.Observed = new(w.comparison.Unknown(err.Error(), time.Now()))
		return
	}
	r.Observed = new(api.Observation)
	*r.Observed, r.Settling = w.comparison.Compare(facts, time.Now())
	r.Drift = append(w.comparison.Drift(facts, time.Now()), r.Drift...)
}

// driftOfInstall returns the drift that needs no answer from Docker: edited files, and what the plan has found.
func (w *watcher) driftOfInstall() (list []api.Drift) {
	if names := w.edits.Find(); len(names) > 0 {
		w.editedSince = cmp.Or(w.editedSince, time.Now())
		list = append(list, api.Drift{
			Part: names[0],
			Text: "files of the release were edited or deleted: " + phrase.Some(names),
			Age:  api.Duration(time.Since(w.editedSince)),
		})
	} else {
		w.editedSince = time.Time{}
	}
	for _, d := range w.last.details.Drift {
		d.Age = api.Duration(max(0, time.Since(w.last.details.Expected.Ended)))
		list = append(list, d)
	}
	return list
}

func (w *watcher) close() {
	w.underway.close()
	if w.source != nil {
		w.source.Close()
	}
	w.source = nil
	w.comparison = observe.Comparison{}
}

// recordStamp changes when an install begins or ends. It is zero without a record.
func (in Installer) recordStamp() (stamp [2]int64) {
	if info, err := os.Stat(in.path(recordFile)); err == nil {
		stamp = [2]int64{info.Size(), info.ModTime().UnixNano()}
	}
	return stamp
}
