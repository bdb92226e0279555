package setup

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// findTarget reads the configuration of gossip-lbsync for a removal. The target stays zero if none
// has the backend.
func (p *plan) findTarget(f facts, t newTarget) (err error) {
	if p.own, err = edit(f.files, f.Config); err != nil {
		return err
	}
	blocks, err := config.Outline(f.Config, p.own.old)
	if err != nil || !slices.ContainsFunc(blocks, func(b config.Block) bool { return b.Type == "target" }) {
		return err
	}
	if p.cfg, err = config.Parse(f.Config, p.own.old); err != nil {
		return err
	}
	for _, target := range p.cfg.Targets {
		if t.is(target) && serviceOf(target, f.Name) == f.Service {
			p.target = target
			p.generated, err = edit(f.files, target.Files[0].Dest)
			break
		}
	}
	return err
}

// retract removes the blocks of the service from the configuration of gossip-lbsync, unless the load
// balancer still has users of them. members has the forms in which init writes the backend or upstream.
func (p *plan) retract(f facts, t newTarget, members, users []string) error {
	if len(users) > 0 {
		p.note("%s can still get requests from:\n  %s", f.Name, strings.Join(users, "\n  "))
		return nil
	}
	last := p.target.HAProxy != nil && len(p.target.HAProxy.Backends) == 1 || p.target.Nginx != nil && len(p.target.Nginx.Upstreams) == 1
	if !slices.ContainsFunc(members, func(member string) bool {
		if last { // a target cannot be empty
			return p.own.cutText(t.block(f.Kind, p.target.Name, member))
		}
		return p.cutMember(member)
	}) {
		p.note("Left %s in target %s of %s, because it was edited. Delete it there, and reload gossip-lbsync.", f.Name, p.target.ID(), f.Config)
		return nil
	}
	p.dropsTarget = last
	var remaining []config.Target
	if !p.stopsDaemon() {
		cfg, err := config.Parse(f.Config, p.own.next)
		if err != nil {
			return err
		}
		remaining = cfg.Targets
	}
	used := slices.ContainsFunc(remaining, func(t config.Target) bool { return slices.Contains(t.Services, f.Service) })
	blocks := []string{serviceBlock(f.Service, modeHTTP), serviceBlock(f.Service, modeTCP), earlierServiceBlock(f.Service)}
	if !used && !slices.ContainsFunc(blocks, p.own.cutText) {
		p.note("Left the block of service %s in %s, because it was edited.", f.Service, f.Config)
	}
	// The file stays even without paragraphs, because the command line of HAProxy may have it.
	paragraphs := slices.DeleteFunc(bytes.Split(bytes.TrimSpace(p.generated.old), []byte("\n\n")), func(text []byte) bool {
		return slices.Equal(p.names(text), []string{f.Name})
	})
	if len(p.generated.old) > 0 {
		p.generated.next = append(bytes.Join(paragraphs, []byte("\n\n")), '\n')
	}
	return nil
}

// cutMember removes a block from the target. Another target may have the same one.
func (p *plan) cutMember(member string) bool {
	blocks, _ := config.Outline(p.own.path, p.own.next) // findTarget has read it
	from := 0
	for _, b := range blocks {
		body := change{next: p.own.next[from:b.End]}
		if b.Type == "target" && slices.Equal(b.Labels, []string{p.target.Kind, p.target.Name}) && body.cutText(member) {
			p.own.next = slices.Concat(p.own.next[:from], body.next, p.own.next[b.End:])
			return true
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

// remove executes a request with -remove.
func (r *run) remove(ctx context.Context) error {
	if r.target.Kind == "" {
		r.say("Nothing to change: %s does not put %s in front of service %s under the name %s.", r.Config, r.Kind, r.Service, r.Name)
		return nil
	}
	if err := r.findDaemon(ctx); err != nil {
		return err
	}
	if r.stopsDaemon() && r.daemon && r.service.pid == 0 {
		return fmt.Errorf("%s is the last service, and gossip-lbsync cannot run without one; stop gossip-lbsync, and run the command again", r.Service)
	}
	r.load = len(r.changes()) > 0 || r.exists(r.unloaded())
	var steps []string
	if r.load {
		steps = append(steps, "write the files")
	}
	if r.load && r.running != nil {
		steps = append(steps, "reload "+r.Kind)
	}
	if r.stopsDaemon() && r.service.found {
		steps = append(steps, "stop and disable "+ownUnit)
	}
	r.show(steps)
	if r.DryRun || !r.load {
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

// withdraw only warns, because a removal also works on a host whose agent is gone.
func (r *run) withdraw(ctx context.Context) {
	if err := source.Withdraw(ctx, r.cfg); err != nil {
		r.say("Warning: deploys may still wait for this load balancer: %v\n"+
			"Run this on any member, with the name of this one: gossip service forget-balancer NODE", err)
	}
}

// uninstall writes in the reverse order of install: first the routes go, then their backend.
func (r *run) uninstall(ctx context.Context) error {
	always := context.WithoutCancel(ctx)
	if err := r.markUnloaded(); err != nil {
		return err
	}
	loaded := false
	r.onFailure(func() error { // after the files below are restored
		if !loaded {
			return nil
		}
		return r.activate(always)
	})
	if err := r.write(slices.Concat(r.balancer, r.support, r.obsolete)...); err != nil {
		return err
	}
	if !r.follows {
		if err := r.write(r.generated); err != nil {
			return err
		}
	}
	if err := r.check(ctx, nil); err != nil {
		return fmt.Errorf("the new configuration is invalid: %w", err)
	}
	loaded = r.running != nil
	if loaded {
		if err := r.activate(ctx); err != nil {
			return err
		}
	}
	if err := r.releaseBackend(ctx); err != nil {
		return err
	}
	return remove(r.unloaded())
}

// releaseBackend makes gossip-lbsync forget the backend or upstream.
func (r *run) releaseBackend(ctx context.Context) error {
	always := context.WithoutCancel(ctx)
	if !r.own.due() {
		return nil
	}
	for _, step := range []struct {
		due        bool
		verb, undo string
	}{{r.service.found && !r.service.disabled, "disable", "enable"}, {r.service.pid != 0, "stop", "start"}} {
		if step.due && r.stopsDaemon() {
			r.onFailure(func() error { return r.systemctl(always, step.undo, ownUnit) })
			if err := r.systemctl(ctx, step.verb, ownUnit); err != nil {
				return err
			}
		}
	}
	reloads := r.daemon && !r.stopsDaemon()
	if reloads {
		r.onFailure(func() error { return r.reloadDaemon(always) })
	}
	if err := r.write(r.own); err != nil {
		return err
	}
	if reloads {
		if err := r.reloadDaemon(ctx); err != nil {
			return err
		}
	}
	if !r.follows {
		return nil
	}
	return r.await(ctx, func(ctx context.Context) error {
		c, err := edit(r.files, r.generated.path)
		switch {
		case err != nil:
			return err
		case r.dropsTarget:
			c.next = r.generated.next
			return r.write(c)
		case slices.Contains(r.names(c.old), r.Name):
			return fmt.Errorf("the running gossip-lbsync has not removed %s from %s; see: gossip-lbsync status", r.Name, c.path)
		case r.running == nil:
			return nil
		}
		return r.inSync(ctx)
	})
}
