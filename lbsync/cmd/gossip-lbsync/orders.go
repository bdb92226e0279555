package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/control"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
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
			return exitError, usagef("held removals: %s; to allow them, run: %s",
				strings.Join(names, " "), ackCommand(svc, in.opt.config))
		}
	}
	return exitError, fmt.Errorf("service %q has no held removals that ack could allow", service)
}

// ackCommand returns the command that allows the held removals of a service. It needs the same rights
// and the same configuration as the command that prints it.
func ackCommand(svc reconcile.ServiceStatus, configPaths []string) string {
	text := suggest.After(os.Getenv("SUDO_USER")).Command("gossip-lbsync ack", svc.Name, "-set", svc.HeldSet)
	if slices.Equal(configPaths, []string{packageConfig}) {
		return text
	}
	for _, path := range configPaths {
		text += " -config " + shellWord(path)
	}
	return text
}

var plainWord = regexp.MustCompile(`^[\w./:-]+$`)

// shellWord quotes a text for a shell, if it needs that.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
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
	code, err := sendOverride(ctx, in, decide.Override{
		Kind:    decide.Drain,
		Service: in.opt.args[0],
		Member:  in.opt.args[1],
		Ahead:   in.opt.ahead,
	})
	if err != nil {
		return code, err
	}

	for _, s := range in.cfg.Services {
		if s.Name == in.opt.args[0] && s.Spec.Ring {
			fmt.Fprintf(in.stderr, "Warning: twemproxy uses %s until it has drained for %v (drain.timeout), "+
				"and then moves its keys. If it returns later, writes made in the meantime are lost.\n", in.opt.args[1], s.Drain.Timeout)
		}
	}
	return code, nil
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
