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
	"github.com/gossip/gossip/agent/internal/deploy/install/folder"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Observe opens the Docker or the systemd of this host.
func (s systemd) Observe(e observe.Expected) observe.Source {
	return observe.Open(e, func(ctx context.Context, args ...string) (string, error) {
		return s.Output(ctx, Command{Args: args, Dir: "/"})
	})
}

// watchPause is the time between two polls of serveWatch.
const watchPause = time.Second

// serveWatch sends a Report at once, and then after each change, until the client is gone. The ages in
// a report grow all the time, and are no change. It logs nothing; its failures are part of the reports.
func (in Installer) serveWatch(ctx context.Context, to io.Writer) {
	// Each service has such a process, which runs permanently. With the default setting of the garbage
	// collector, each would hold 4 MiB of garbage.
	gcPercent := debug.SetGCPercent(25)
	defer debug.SetGCPercent(gcPercent)

	w := watcher{in: in}
	defer w.close()
	var sent []byte // the fingerprint of the last report that was sent
	for ctx.Err() == nil {
		r := w.report(ctx)
		if ctx.Err() != nil || w.stamp != in.recordStamp() {
			// The report was interrupted, or an install has changed its record meanwhile, so that the
			// report may show half of that install.
			continue
		}

		if fingerprint := r.Fingerprint(); !bytes.Equal(fingerprint, sent) {
			if _, err := to.Write(r.Line()); err != nil {
				return
			}
			sent = fingerprint
		}

		// All installers poll at the same moment, so that Docker wakes up once.
		_ = life.Sleep(ctx, time.Until(time.Now().Truncate(watchPause).Add(watchPause)))
	}
}

// watcher produces successive reports about a service. It keeps the last install and the connection
// to Docker or systemd, so that a report is cheap while nothing changes.
type watcher struct {
	in     Installer
	stamp  [2]int64  // the recordStamp of last
	readAt time.Time // when last was read
	last   Last
	err    error // from reading last

	edits       *folder.Edits
	editedSince time.Time // zero while no file is edited

	source     observe.Source // nil without last.Expected
	comparison observe.Comparison
	underway   progressWatcher
}

// report returns the last install of the service, and how the host differs from it at present.
func (w *watcher) report(ctx context.Context) protocol.Report {
	// Read the last install again if its record file has changed. After an error, retry only after a
	// pause, because reading may run programs.
	const retryPause = 10 * time.Second
	stamp := w.in.recordStamp()
	outdated := w.readAt.IsZero() || stamp != w.stamp
	if outdated || (w.err != nil && time.Since(w.readAt) >= retryPause) {
		w.reload(ctx, stamp)
	}

	r := protocol.Report{
		Order:      w.last.Order,
		Warnings:   w.last.Warnings,
		Overridden: w.last.Overridden,
		Accepts:    w.in.accepts(),
		Actions:    w.last.details.Actions,
		Digests:    w.last.details.Digests,
		Drift:      w.driftOfInstall(),
		Wait:       w.underway.read(ctx),
	}

	// w.err may quote secrets in the output of a program, so the report has a fixed text in its place.
	switch {
	case w.err != nil && r.Order == protocol.Order{}:
		cause := "the record of the last install in " + w.in.StateDir + " cannot be read"
		r.Observed = new(w.comparison.Unknown(cause, time.Now()))
	case w.err != nil: // the record was read, so the request to Docker has failed
		r.Observed = new(w.comparison.Unknown(observe.ErrSilent.Error(), time.Now()))
	case w.source != nil: // there are containers or a unit to observe
		w.compare(ctx, &r)
	}
	return r
}

// reload reads the last install again. If that expects something else to run, the comparison starts
// afresh. stamp is the present recordStamp.
func (w *watcher) reload(ctx context.Context, stamp [2]int64) {
	before := w.last.Expected
	w.last, w.err = w.in.Last(ctx)
	w.stamp = stamp
	w.readAt = time.Now()
	w.edits = w.in.edits(w.last.details)

	if expected := w.last.Expected; !reflect.DeepEqual(expected, before) {
		w.close()
		if expected != nil {
			w.source = w.in.System.Observe(*expected)
			w.comparison = observe.Comparison{Expected: *expected}
		}
	}
	w.underway.load(w.in)
}

// compare asks Docker or systemd what runs, and adds the differences to a report.
func (w *watcher) compare(ctx context.Context, r *protocol.Report) {
	facts, err := w.source.Read(ctx)
	if err != nil {
		r.Observed = new(w.comparison.Unknown(err.Error(), time.Now()))
		return
	}
	r.Observed = new(api.Observation)
	*r.Observed, r.Settling = w.comparison.Compare(facts, time.Now())
	r.FailedStarts = w.comparison.Expected.FailedStarts(facts)
	r.Drift = append(w.comparison.Drift(facts, time.Now()), r.Drift...)
}

// driftOfInstall returns the drift that needs no answer from Docker: edited files,
// and what the plan has found.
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
