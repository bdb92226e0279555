package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// ask sends a request to the gossip-lbsync that uses the state directory. offline means that none runs.
func ask[T any](ctx context.Context, in invocation, request string, argument any) (answer T, offline bool, err error) {
	answer, err = control.Ask[T](ctx, in.cfg.StateDir, request, argument)
	if !errors.Is(err, control.ErrNotRunning) {
		return answer, false, err
	}
	if record.Owned(in.cfg.StateDir) {
		return answer, false, fmt.Errorf("state directory %s: %w, which does not answer: "+
			"it runs the command once, or its %s was removed and it needs a restart",
			in.cfg.StateDir, record.ErrLocked, control.SocketName)
	}
	return answer, true, nil
}

// reloadDaemon makes the running gossip-lbsync read its configuration again, and returns the result.
func reloadDaemon(ctx context.Context, in invocation) (int, error) {
	untried, offline, err := ask[[]string](ctx, in, control.Reload, control.Subject{})
	if offline {
		err = fmt.Errorf("%s: %w; a change of state_dir requires a restart", in.cfg.StateDir, control.ErrNotRunning)
	}
	if err != nil {
		return exitError, err
	}
	for _, text := range untried {
		progress(in.stderr)("Warning: " + text)
	}
	return write(in.stdout, "configuration reloaded\n")
}

// status shows the status of the running gossip-lbsync, or else the recorded state. With -check, a
// fault is returned as an error.
func status(ctx context.Context, in invocation) (int, error) {
	s, offline, err := ask[reconcile.Status](ctx, in, control.Status, control.Subject{})
	if offline {
		s, err = recordedStatus(in)
	}
	if err != nil {
		return exitError, err
	}

	for _, o := range setup.Omissions(ctx, in.cfg.Targets) {
		progress(in.stderr)("warning: " + o.Text)
	}
	if in.opt.format == "json" {
		err = writeJSON(in.stdout, struct {
			Running bool `json:"running"`
			reconcile.Status
		}{!offline, s})
	} else {
		_, err = write(in.stdout, statusText(s, !offline, time.Now()))
	}

	if err == nil && in.opt.check {
		err = s.Fault()
	}
	if err != nil {
		return exitError, err
	}
	return exitOK, nil
}

// recordedStatus builds the status from the state directory, for when gossip-lbsync does not run.
// It has the last recorded servers, and the one fault "lbsync-down". The states of targets are
// unknown.
func recordedStatus(in invocation) (reconcile.Status, error) {
	store := record.Peek(in.cfg.StateDir)
	loop, err := reconcile.New(reconcile.Options{Config: in.cfg, Store: store})
	if err != nil {
		return reconcile.Status{}, err
	}

	out := loop.Status()
	// This loop never connects to the agent, so replace what it reports about waiting for one.
	out.Agent.Distrust = ""
	out.Problems = []api.BalancerProblem{{
		Level:  api.LevelFault,
		Code:   "lbsync-down",
		Text:   "gossip-lbsync does not run",
		Remedy: "start gossip-lbsync",
	}}
	for i := range out.Services {
		if s := &out.Services[i]; len(s.Servers) > 0 {
			s.Waiting = ""
		} else {
			s.Waiting = "nothing is recorded for this service"
		}
	}

	for _, cfg := range in.cfg.Targets {
		rec, err := store.Target(cfg.ID())
		if err != nil {
			return out, err
		}
		out.Targets = append(out.Targets, reconcile.TargetStatus{
			Target: cfg.ID(),
			State:  reconcile.Unknown,
			Hash:   rec.Loaded,
		})
	}
	return out, nil
}

// statusText formats a status for a terminal.
func statusText(s reconcile.Status, running bool, now time.Time) string {
	var b strings.Builder
	if running {
		writeAgentStatus(&b, s)
	} else {
		b.WriteString("gossip-lbsync does not run; these are the last recorded servers, " +
			"and the state of the load balancers is unknown\n")
	}

	for _, svc := range s.Services {
		writeServiceStatus(&b, svc, now)
	}
	for _, t := range s.Targets {
		writeTargetStatus(&b, t, now)
	}
	for _, o := range s.Overrides {
		fmt.Fprintf(&b, "override %s\n", o)
	}
	return b.String()
}

// writeAgentStatus prints the connection to the agent, the numbers of its members, and why its list
// of members may be wrong.
func writeAgentStatus(b *strings.Builder, s reconcile.Status) {
	connection := "not connected"
	if s.Agent.Connected {
		connection = "connected"
	}
	fmt.Fprintf(b, "agent %s  %s", s.Agent.Address, connection)
	for _, status := range slices.Sorted(maps.Keys(s.Agent.Members)) {
		fmt.Fprintf(b, ", %d %s", s.Agent.Members[status], status)
	}
	b.WriteByte('\n')

	if s.Agent.Error != "" {
		fmt.Fprintf(b, "  %s\n", s.Agent.Error)
	}
	if s.Agent.Distrust != "" {
		fmt.Fprintf(b, "  failed servers are not removed: %s\n", s.Agent.Distrust)
	} else if s.Agent.Isolated != "" {
		fmt.Fprintf(b, "  servers may be missing: %s\n", s.Agent.Isolated)
	}
}

// writeServiceStatus prints a service with its servers, held removals and ignored members.
func writeServiceStatus(b *strings.Builder, svc reconcile.ServiceStatus, now time.Time) {
	fmt.Fprintf(b, "service %s  %d servers\n", svc.Name, len(svc.Servers))
	if svc.Waiting != "" {
		fmt.Fprintf(b, "  waiting: %s\n", svc.Waiting)
	}
	b.WriteString(failoverLines(svc.Failover))

	for _, srv := range svc.Servers {
		fmt.Fprintf(b, "  %-20s %-10s %-8s %s w=%d", srv.Name, srv.State, ago(now, srv.Since), srv.Address, srv.Weight)
		if srv.Backup {
			b.WriteString(" backup")
		}
		b.WriteByte('\n')
	}

	for _, h := range svc.Held {
		fmt.Fprintf(b, "  ! %-18s held: %s\n", h.Member, h.Reason)
	}
	if svc.HeldSet != "" {
		fmt.Fprintf(b, "    to allow these removals: gossip-lbsync ack %s -set %s -config ...\n", svc.Name, svc.HeldSet)
	}
	for _, r := range svc.Refused {
		fmt.Fprintf(b, "  ? %-18q ignored: %s\n", r.Member, r.Reason)
	}
}

// writeTargetStatus prints one line about a load balancer, and its problems below it.
func writeTargetStatus(b *strings.Builder, t reconcile.TargetStatus, now time.Time) {
	fmt.Fprintf(b, "target %s  %s", t.Target, t.State)
	if !t.Since.IsZero() {
		fmt.Fprintf(b, " for %s", ago(now, t.Since))
	}
	if t.Version != "" {
		fmt.Fprintf(b, ", version %s", t.Version)
	}
	if t.Instance != "" {
		fmt.Fprintf(b, ", process %s", t.Instance)
	}
	if t.Hash != "" {
		fmt.Fprintf(b, ", hash %.12s", t.Hash)
	}
	if t.OldWorkers > 0 {
		fmt.Fprintf(b, ", %d old workers", t.OldWorkers)
	}
	b.WriteByte('\n')

	if t.Unchecked && t.State == reconcile.InSync {
		b.WriteString("  server health unknown: the load balancer reports no health checks\n")
	}
	for _, text := range slices.Concat([]string{t.Error, t.Waits}, t.Down, t.Remains) {
		if text != "" {
			fmt.Fprintf(b, "  %s\n", text)
		}
	}
}

// ago formats an age, such as 42s, 1h5m or 3h. It returns "-" for an unknown or future time.
func ago(now, since time.Time) string {
	d := now.Sub(since)
	switch {
	case since.IsZero() || d < 0:
		return "-"
	case d < time.Minute:
		return d.Truncate(time.Second).String()
	case d < 2*time.Hour:
		return strings.TrimSuffix(d.Truncate(time.Minute).String(), "0s")
	default:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
}

// why asks the running gossip-lbsync. If none runs, it connects to the agent itself, as diff does.
func why(ctx context.Context, in invocation) (int, error) {
	service := in.opt.args[0]
	member := in.opt.args[1]
	w, offline, err := ask[decide.Why](ctx, in, control.Why, control.Subject{Service: service, Member: member})
	if offline {
		var loop *reconcile.Loop
		if loop, _, err = runPass(ctx, in, record.Peek(in.cfg.StateDir), reconcile.Preview); err == nil {
			w, err = loop.Why(service, member)
		}
	}
	if err != nil {
		return exitError, err
	}

	if in.opt.format == "json" {
		return exitOK, writeJSON(in.stdout, w)
	}
	return write(in.stdout, whyText(w, time.Now()))
}

// whyText formats the answer of "why" for a terminal: whether the member gets traffic, the rule
// that decides it, and the details that are known.
func whyText(w decide.Why, now time.Time) string {
	var b strings.Builder
	where := "gets no traffic from"
	switch {
	case w.State == pool.Probation:
		where = "waits for its health check in"
	case w.In:
		where = "gets traffic from"
	}
	fmt.Fprintf(&b, "%s %s service %s: %s.\n", w.Member, where, w.Service, w.Rule)

	if w.State != "out" {
		fmt.Fprintf(&b, "  state   %s for %s\n", w.State, ago(now, w.Since))
	}
	if w.Ask != "" {
		fmt.Fprintf(&b, "  member  %s for %s\n", w.Ask, ago(now, w.AskSince))
	}
	if w.Address != "" {
		fmt.Fprintf(&b, "  address %s\n", w.Address)
	}
	// Omit a deadline that has passed, or is as far away as that of failed_grace = "never".
	if w.Until.After(now) && w.Until.Sub(now) < decide.MaxOverrideTime {
		fmt.Fprintf(&b, "  until   %s (in %s)\n", w.Until.UTC().Format(time.RFC3339), w.Until.Sub(now).Round(time.Second))
	}
	return b.String()
}

// ack implements "gossip-lbsync ack", which allows the held removals with the hash in -set. Without
// -set, it allows nothing, and returns an error that names the held removals and their hash.
func ack(ctx context.Context, in invocation) (int, error) {
	service := in.opt.args[0]
	if in.opt.set != "" {
		return sendOverride(ctx, in, decide.Override{Kind: decide.Ack, Service: service, Set: in.opt.set})
	}

	s, offline, err := ask[reconcile.Status](ctx, in, control.Status, control.Subject{})
	if offline {
		err = control.ErrNotRunning
	}
	if err != nil {
		return exitError, fmt.Errorf("ack requires -set, and the held removals are unknown: %w", err)
	}

	for _, svc := range s.Services {
		if svc.Name == service && svc.HeldSet != "" {
			var names []string
			for _, h := range svc.Held {
				names = append(names, h.Member)
			}
			return exitError, usagef("held removals: %s; to allow them, run: ack %s -set %s",
				strings.Join(names, " "), service, svc.HeldSet)
		}
	}
	return exitError, fmt.Errorf("service %q has no held removals that ack could allow", service)
}

// hold implements "gossip-lbsync hold". A name with a slash is a target, any other a service.
func hold(ctx context.Context, in invocation) (int, error) {
	o := decide.Override{Kind: decide.Hold}
	if name := in.opt.args[0]; strings.Contains(name, "/") {
		o.Target = name
	} else {
		o.Service = name
	}
	return sendOverride(ctx, in, o)
}

func drain(ctx context.Context, in invocation) (int, error) {
	return sendOverride(ctx, in, decide.Override{
		Kind:    decide.Drain,
		Service: in.opt.args[0],
		Member:  in.opt.args[1],
		Ahead:   in.opt.ahead,
	})
}

// sendOverride sends an order to the running gossip-lbsync, or stores it for the next start.
func sendOverride(ctx context.Context, in invocation, o decide.Override) (int, error) {
	o.Until = time.Now().Add(in.opt.overrideTime).Truncate(time.Second)
	_, offline, err := ask[decide.Override](ctx, in, control.Override, o)
	if offline {
		err = withoutDaemon(in, func(l *reconcile.Loop) error { return l.Override(o) })
	}
	if err != nil {
		return exitError, err
	}
	return write(in.stdout, o.String()+"\n")
}

// resume implements "gossip-lbsync resume", which ends the overrides of a service, of one of its
// members, or of a target (KIND/NAME). If no daemon runs, it ends them in the saved state.
func resume(ctx context.Context, in invocation) (int, error) {
	s := control.Subject{Service: in.opt.args[0]}
	if strings.Contains(s.Service, "/") {
		s = control.Subject{Target: s.Service}
	}
	if len(in.opt.args) > 1 {
		s.Member = in.opt.args[1]
	}

	n, offline, err := ask[int](ctx, in, control.Resume, s)
	if offline {
		err = withoutDaemon(in, func(l *reconcile.Loop) (err error) {
			n, err = l.Resume(s.Service, s.Member, s.Target)
			return err
		})
	}
	if err != nil {
		return exitError, err
	}

	if n == 0 {
		return write(in.stdout, "0 overrides ended; there were none for "+strings.Join(in.opt.args, " ")+"\n")
	}
	return write(in.stdout, fmt.Sprintf("%d overrides ended\n", n))
}

// withoutDaemon calls do with a loop that has the saved state, but does not run. This changes the
// overrides for the next start.
func withoutDaemon(in invocation, do func(*reconcile.Loop) error) error {
	store, err := openStore(in.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	targets, err := newTargets(in.cfg, store)
	if err != nil {
		return err
	}
	loop, err := newLoop(reconcile.Options{Config: in.cfg, Store: store}, targets)
	if err != nil {
		return err
	}
	return do(loop)
}
