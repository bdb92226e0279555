package setup

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// findTarget reads the configuration of gossip-lbsync for a removal. The target stays zero if none
// has the backend.
func (p *plan) findTarget(f facts, t targetSpec) (err error) {
	if p.daemonConfig, err = readForEdit(f.files, f.Config); err != nil {
		return err
	}
	blocks, err := config.Outline(f.Config, p.daemonConfig.old)
	if err != nil || !slices.ContainsFunc(blocks, func(b config.Block) bool { return b.Type == "target" }) {
		return err
	}

	if p.cfg, err = config.Parse(f.Config, p.daemonConfig.old); err != nil {
		return err
	}
	for _, target := range p.cfg.Targets {
		if t.matches(target) && serviceOf(target, f.Name) == f.Service {
			p.target = target
			if p.generated, err = readForEdit(f.files, target.Files[0].Dest); err != nil {
				return err
			}
			p.written, err = readRecord(f.files, target)
			return err
		}
	}
	return nil
}

// removeFromConfig plans to remove the backend or upstream from the configuration of gossip-lbsync
// and from the generated file, and the service block if nothing else uses it. forms has the texts
// that init may have written for the backend or upstream, beside the recorded one; a block that equals
// none was edited, and stays. users has the lines of the load balancer that still send requests
// there. If there are any, nothing is removed.
func (p *plan) removeFromConfig(f facts, t targetSpec, forms, users []string) error {
	if len(users) > 0 {
		p.note("%s can still get requests from:\n  %s", f.Name, strings.Join(users, "\n  "))
		return nil
	}

	// Cut the block in whichever form it has. A target cannot be empty, so cut the whole target if
	// this is its last backend or upstream.
	lastBackend := p.target.HAProxy != nil && len(p.target.HAProxy.Backends) == 1
	lastUpstream := p.target.Nginx != nil && len(p.target.Nginx.Upstreams) == 1
	last := lastBackend || lastUpstream
	removed := false
	for _, form := range p.written.forms(backendKey(f.Name), forms...) {
		if last {
			removed = p.daemonConfig.cutText(t.block(f.Kind, p.target.Name, form))
		} else {
			removed = p.cutBackendBlock(form)
		}
		if removed {
			break
		}
	}
	if !removed {
		p.note("Left %s in target %s of %s, because it was edited. Delete it there, and reload gossip-lbsync.",
			f.Name, p.target.ID(), f.Config)
		return nil
	}
	p.dropsTarget = last
	p.written.forget(backendKey(f.Name))

	if err := p.cutServiceIfUnused(f); err != nil {
		return err
	}
	p.cutFromGenerated(f.Name)
	if last {
		clear(p.written.Texts)
	}
	return nil
}

// cutServiceIfUnused cuts the service block, unless a remaining target uses the service. If the plan
// stops gossip-lbsync, no target remains.
func (p *plan) cutServiceIfUnused(f facts) error {
	var remaining []config.Target
	if !p.stopsDaemon() {
		cfg, err := config.Parse(f.Config, p.daemonConfig.next)
		if err != nil {
			return err
		}
		remaining = cfg.Targets
	}
	used := slices.ContainsFunc(remaining, func(t config.Target) bool { return slices.Contains(t.Services, f.Service) })
	if !used {
		p.cutServiceBlock(f)
	}
	return nil
}

// cutFromGenerated cuts the paragraph of a backend or upstream from the generated file. The file
// stays even if that was the last one, because the command line of HAProxy may name it.
func (p *plan) cutFromGenerated(name string) {
	paragraphs := bytes.Split(bytes.TrimSpace(p.generated.old), []byte("\n\n"))
	paragraphs = slices.DeleteFunc(paragraphs, func(text []byte) bool {
		names := p.backendNames(text)
		return len(names) == 1 && (names[0] == name || (strings.HasPrefix(names[0], name+":") && isNumbered(p.target, names[0])))
	})
	if len(p.generated.old) > 0 {
		p.generated.next = append(bytes.Join(paragraphs, []byte("\n\n")), '\n')
	}
}

// cutServiceBlock removes the block of the service, unless it was edited.
func (p *plan) cutServiceBlock(f facts) {
	key := serviceKey(f.Service)
	forms := p.written.forms(key, p.serviceText(f, modeHTTP), p.serviceText(f, modeTCP), earlierServiceBlock(f.Service))
	p.written.forget(key)
	for _, form := range forms {
		if removed := p.daemonConfig.cutText(form); removed {
			return
		}
	}
	p.note("Left the block of service %s in %s, because it was edited.", f.Service, f.Config)
}

// cutBackendBlock removes a backend or upstream block, and reports whether it has found it. It
// searches only the target of the plan, because another target may have the same block.
func (p *plan) cutBackendBlock(member string) bool {
	blocks, _ := config.Outline(p.daemonConfig.path, p.daemonConfig.next) // findTarget has read it
	from := 0
	for _, b := range blocks {
		if b.Type == "target" && slices.Equal(b.Labels, []string{p.target.Kind, p.target.Name}) {
			body := change{next: p.daemonConfig.next[from:b.End]}
			if removed := body.cutText(member); removed {
				p.daemonConfig.next = slices.Concat(p.daemonConfig.next[:from], body.next, p.daemonConfig.next[b.End:])
				return true
			}
		}
		from = b.End
	}
	return false
}

// stopsDaemon reports whether no target remains. gossip-lbsync does not run without one.
func (p *plan) stopsDaemon() bool { return p.dropsTarget && len(p.cfg.Targets) == 1 }

func (p *plan) noteEdits(what string, edits []string) {
	p.note("Left %s, because of these edited lines:\n  %s", what, strings.Join(edits, "\n  "))
}

// remove executes a request with -remove: it prints the plan, applies it, and undoes it after a
// failure.
func (r *run) remove(ctx context.Context) error {
	if r.target.Kind == "" {
		r.say("Nothing to change: %s does not put %s in front of service %s under the name %s.", r.Config, r.Kind, r.Service, r.Name)
		return nil
	}

	if err := r.findDaemon(ctx); err != nil {
		return err
	}
	runsOutsideSystemd := r.daemonRuns && r.daemonUnit.pid == 0
	if r.stopsDaemon() && runsOutsideSystemd {
		return fmt.Errorf("%s is the last service, and gossip-lbsync cannot run without one; "+
			"stop gossip-lbsync, and run the command again", r.Service)
	}

	// The marker file means that an interrupted run may have written changes without loading them.
	r.mustLoad = len(r.changes()) > 0 || r.exists(r.unloadedMarker())
	var steps []string
	if r.mustLoad {
		steps = append(steps, "write the files")
	}
	if r.mustLoad && r.runningArgv != nil {
		steps = append(steps, "reload "+r.Kind)
	}
	if r.stopsDaemon() && r.daemonUnit.found {
		steps = append(steps, "stop and disable "+ownUnit)
	}
	r.show(steps)
	if r.DryRun || !r.mustLoad {
		return nil
	}

	if err := r.uninstall(ctx); err != nil {
		return r.rollBack(err)
	}
	r.showCopies()
	if r.stopsDaemon() {
		r.withdraw(ctx)
	}
	return nil
}

// withdraw reports to the cluster that this load balancer is gone, so that deploys do not wait for
// it. A failure is only a warning, because a removal also works on a host whose agent is gone.
func (r *run) withdraw(ctx context.Context) {
	if err := source.Withdraw(ctx, r.cfg); err != nil {
		r.say("Warning: deploys may still wait for this load balancer: %v\n"+
			"Run this on any member, with the name of this one: %s",
			err, suggest.Command("gossip service forget-balancer NODE"))
	}
}

// uninstall applies a removal, in the reverse order of install: first the routes go, then their
// backend. It reloads the load balancer if that runs. Each step registers how to undo it.
func (r *run) uninstall(ctx context.Context) error {
	undoCtx := context.WithoutCancel(ctx)
	if err := r.markUnloaded(); err != nil {
		return err
	}

	reloadAttempted := false
	r.onFailure(func() error { // runs after the files below are restored, and loads them again
		if !reloadAttempted {
			return nil
		}
		return r.activate(undoCtx)
	})
	if err := r.write(slices.Concat(r.balancer, r.support, r.obsolete)...); err != nil {
		return err
	}
	if !r.daemonHasTarget { // otherwise the running gossip-lbsync owns the generated file
		if err := r.write(r.generated); err != nil {
			return err
		}
	}
	if err := r.check(ctx, nil); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}

	if r.runningArgv != nil { // the load balancer runs
		reloadAttempted = true
		if err := r.activate(ctx); err != nil {
			return err
		}
	}
	if err := r.releaseBackend(ctx); err != nil {
		return err
	}
	if err := r.removeMap(); err != nil {
		return err
	}
	return r.finish()
}

// releaseBackend writes the configuration of gossip-lbsync without the backend or upstream. It
// reloads gossip-lbsync, or stops it if no target remains. It returns when the generated file is up
// to date.
func (r *run) releaseBackend(ctx context.Context) error {
	undoCtx := context.WithoutCancel(ctx)
	if !r.daemonConfig.differs() {
		return nil
	}
	if r.stopsDaemon() {
		if err := r.stopDaemonUnit(ctx); err != nil {
			return err
		}
	}

	reloads := r.daemonRuns && !r.stopsDaemon()
	if reloads {
		r.onFailure(func() error { return r.reloadDaemon(undoCtx) }) // runs after the file is restored
	}
	if err := r.write(r.daemonConfig); err != nil {
		return err
	}
	if reloads {
		if err := r.reloadDaemon(ctx); err != nil {
			return err
		}
	}

	if !r.daemonHasTarget {
		return nil // uninstall has written the generated file
	}
	return r.await(ctx, func(ctx context.Context) error {
		c, err := readForEdit(r.files, r.generated.path)
		switch {
		case err != nil:
			return err
		case r.dropsTarget:
			// gossip-lbsync has dropped the target, so it will not update this file.
			c.next = r.generated.next
			return r.write(c)
		case slices.Contains(r.backendNames(c.old), r.Name):
			return fmt.Errorf("the running gossip-lbsync has not removed %s from %s; see: %s",
				r.Name, c.path, suggest.Command("gossip-lbsync status"))
		case r.runningArgv == nil:
			return nil // the load balancer does not run, so it cannot get in sync
		}
		return r.checkInSync(ctx)
	})
}

// stopDaemonUnit disables and stops the service of gossip-lbsync, and registers how to undo that.
func (r *run) stopDaemonUnit(ctx context.Context) error {
	undoCtx := context.WithoutCancel(ctx)
	if r.daemonUnit.found && !r.daemonUnit.disabled {
		r.onFailure(func() error { return r.systemctl(undoCtx, "enable", ownUnit) })
		if err := r.systemctl(ctx, "disable", ownUnit); err != nil {
			return err
		}
	}

	if r.daemonUnit.pid == 0 {
		return nil
	}
	r.onFailure(func() error { return r.systemctl(undoCtx, "start", ownUnit) })
	return r.systemctl(ctx, "stop", ownUnit)
}
