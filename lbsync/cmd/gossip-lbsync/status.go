package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/setup"
)

// status shows the status of the running gossip-lbsync, or else the recorded state. With -check, a
// fault or a leak is returned as an error.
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
	for _, t := range in.cfg.Targets {
		if services := t.NeedMaster(); len(services) > 0 {
			fmt.Fprintf(in.stderr, "warning: %s %s; %s\n", t.ID(), config.NoMasterText(services), config.NoMasterRemedy)
		}
	}

	// Read the files now, because the running program notices an upgrade or a repair only later.
	leaks := []reconcile.Leak{}
	var leakErr error
	for _, t := range in.cfg.Targets {
		leaks = append(leaks, setup.Leaks(ctx, t)...)
	}
	for _, leak := range leaks {
		if in.opt.check {
			leakErr = errors.Join(leakErr, errors.New(leak.String()))
		} else {
			fmt.Fprintln(in.stderr, "warning:", leak)
		}
	}

	if in.opt.format == "json" {
		err = writeJSON(in.stdout, struct {
			Running bool `json:"running"`
			reconcile.Status
			Leaks []reconcile.Leak `json:"leaks"`
		}{!offline, s, leaks})
	} else {
		_, err = write(in.stdout, statusText(s, !offline, in.opt.config, time.Now()))
	}

	if err == nil && in.opt.check {
		err = errors.Join(s.Fault(), leakErr)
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
func statusText(s reconcile.Status, running bool, configPaths []string, now time.Time) string {
	var b strings.Builder
	if running {
		writeAgentStatus(&b, s)
	} else {
		b.WriteString("gossip-lbsync does not run; these are the last recorded servers, " +
			"and the state of the load balancers is unknown\n")
	}

	for _, svc := range s.Services {
		writeServiceStatus(&b, svc, configPaths, now)
	}
	writeRoutes(&b, s)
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
	if s.Agent.Refusal != "" {
		fmt.Fprintf(b, "  %s\n", s.Agent.Refusal)
	}
	if s.Agent.Distrust != "" {
		fmt.Fprintf(b, "  failed servers are not removed: %s\n", s.Agent.Distrust)
	} else if s.Agent.Isolated != "" {
		fmt.Fprintf(b, "  servers may be missing: %s\n", s.Agent.Isolated)
	}
}

// writeServiceStatus prints a service with its servers, held removals and ignored members.
func writeServiceStatus(b *strings.Builder, svc reconcile.ServiceStatus, configPaths []string, now time.Time) {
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
		if srv.Bypassed {
			b.WriteString(" bypassed: it does not answer")
		}
		b.WriteByte('\n')
	}

	for _, h := range svc.Held {
		fmt.Fprintf(b, "  ! %-18s held: %s\n", h.Member, h.Reason)
	}
	if svc.HeldSet != "" {
		fmt.Fprintf(b, "    to allow these removals: %s\n", ackCommand(svc, configPaths))
	}
	for _, r := range svc.Refused {
		fmt.Fprintf(b, "  ? %-18q ignored: %s\n", r.Member, r.Reason)
	}
}

// writeRoutes prints each route with its service and backend, and then their problems.
func writeRoutes(b *strings.Builder, s reconcile.Status) {
	for _, r := range s.Routes {
		role := "claimed by"
		if r.Owner {
			role = "owned by"
		}
		fmt.Fprintf(b, "route %s  %s %s", r.Route, role, cmp.Or(r.Service, "no service"))
		if r.Backend != "" {
			fmt.Fprintf(b, ", backend %s", r.Backend)
		}
		b.WriteByte('\n')
	}

	for _, p := range s.Problems {
		if !reconcile.IsRouteProblem(p) {
			continue
		}
		level := "warning"
		if p.Level == api.LevelFault {
			level = "fault"
		}
		fmt.Fprintf(b, "%s: %s\n  %s\n", level, p.Text, p.Remedy)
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
