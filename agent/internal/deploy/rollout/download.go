package rollout

import (
	"context"
	"errors"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// The members of a deploy download its images when they see the plan, and are drained only afterwards.
// The driver does not know of that.

const (
	waitDownload = "download"
	// pullFailed is the public form of the output of Docker.
	pullFailed = "an image cannot be pulled; to see why, use sudo, or a token with the level write"
)

var errSlowDownload = errors.New("the download of the images did not finish in time; check the registry, or raise -timeout")

// download is a pull of images in the background, before the turn of this member.
type download struct {
	attempt int // after a pause, the tag may have another image, or the host may have lost it
	cancel  context.CancelFunc
	done    chan struct{}
	err     error
}

// needsDownload is false for an undo, a repair and a restart, whose images the hosts keep. An undo
// and a repair are also promoted despite a failed member, which would then install without a drain.
func (m *Manager) needsDownload(plan *decide.Plan) bool {
	return plan.Kind() == kind.Deploy && m.observed(plan)
}

// dispatchDownloads starts a download for each running deploy in which this member waits for its
// turn, and cancels the downloads of other rollouts and earlier attempts. The caller holds mu.
func (m *Manager) dispatchDownloads(all []decide.Rollout) {
	toCancel := m.downloads
	m.downloads = map[string]*download{}
	for _, r := range all {
		id := r.Plan.ID
		p := r.Current()
		switch {
		case p.State != api.RolloutRunning:
			// Its download, if any, is cancelled below.
		case toCancel[id] != nil && toCancel[id].attempt == p.Attempt:
			// Keep the download of this attempt.
			m.downloads[id] = toCancel[id]
			delete(toCancel, id)
		case m.needsDownload(r.Plan) && m.waitsForTurn(r) && candidate(r.Plan, m.store) != nil:
			ctx, cancel := context.WithCancel(m.life)
			d := &download{attempt: p.Attempt, cancel: cancel, done: make(chan struct{})}
			m.downloads[id] = d
			m.life.Go(func() {
				defer close(d.done)
				d.err = m.download(ctx, r.Plan)
			})
		}
	}

	for _, d := range toCancel {
		d.cancel()
	}
}

// waitsForTurn reports whether this member is in a wave of the plan, but is not yet admitted.
func (m *Manager) waitsForTurn(r decide.Rollout) bool {
	return r.Report(m.cfg.Self).Phase == api.PhaseWaiting &&
		!slices.Contains(r.Current().Admit, m.cfg.Self) &&
		slices.ContainsFunc(r.Plan.Members, func(p decide.Planned) bool { return p.Name == m.cfg.Self && p.Wave > 0 })
}

func (m *Manager) download(ctx context.Context, plan *decide.Plan) error {
	e := candidate(plan, m.store)
	if e == nil {
		return errors.New("the candidate has not arrived")
	}
	order := protocol.Order{Purpose: protocol.ForDeploy, Rollout: plan.ID, Force: plan.Options.Force}
	return m.cfg.Installs.Download(ctx, plan.Options.Service, order, e.Value)
}

// awaitDownload waits until this host has the container images of a deploy. Only a missing image, a
// refused release or the timeout fails the member. After any other error, the install is still
// tried.
func (w *member) awaitDownload(phase context.Context) outcome {
	if !w.needsDownload(w.plan) {
		return outcome{}
	}

	ctx, cancel := context.WithTimeout(phase, w.plan.Timeout())
	defer cancel()
	w.notices.wait(waitDownload, "it keeps serving until it has the images")
	defer w.notices.wait("", "")

	// Wait for the download that began when this member saw the plan.
	w.mu.Lock()
	early := w.downloads[w.plan.ID]
	w.mu.Unlock()
	if early != nil {
		defer early.cancel()
		select {
		case <-early.done:
			if early.err == nil {
				return outcome{}
			}
		case <-ctx.Done():
			return outcome{err: errSlowDownload}
		}
	}

	// That download has failed, or there was none.
	err := w.download(ctx, w.plan)
	if _, missing := errors.AsType[protocol.MissingImageError](err); missing {
		return outcome{decide.Host{PublicError: pullFailed}, err}
	}
	if _, refused := errors.AsType[protocol.RefusedError](err); refused {
		return outcome{err: err}
	}
	if ctx.Err() != nil {
		return outcome{err: errSlowDownload}
	}
	return outcome{}
}
