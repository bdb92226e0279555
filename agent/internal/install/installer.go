package install

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
)

const pollPause = 100 * time.Millisecond

// System is what an Installer does on its host. Tests replace it.
type System interface {
	// Run stops the unit of the service, waits for that, and runs a command in it. If ctx ends, it
	// stops the unit again. The error of a failed command has the end of its output.
	Run(ctx context.Context, c Command) error
	// Output runs a short command outside that unit, and returns its standard output.
	Output(ctx context.Context, c Command) (string, error)
	// Trust returns an error if the user of the agent could change a file, or put another in its place.
	Trust(path string) error
	// Listens reports whether a port accepts connections at an address other than loopback.
	Listens(ctx context.Context, port uint16) bool
	// Observe opens Docker or systemd for reading. Unlike a command, it does not start a stopped Docker.
	Observe(e observe.Expected) observe.Source
}

// Command is a program with its arguments.
type Command = compose.Command

// Installer is the part that runs as root.
type Installer struct {
	Spec
	System   System
	StateDir string
	Log      io.Writer

	afterWrite func() // lets tests stop between the files of the state
}

// New returns the Installer of this host.
func New(s Spec) Installer {
	return Installer{Spec: s, System: systemd{Unit(s.Service)}, StateDir: "/var/lib/gossip-install", Log: os.Stderr}
}

func (in Installer) checkProgram() error {
	info, err := os.Stat(in.Program)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return fmt.Errorf("%s is not executable; use 'chmod +x'", in.Program)
	}
	return in.System.Trust(in.Program)
}

// Install carries out an order, unless the host already has its result. value is empty, or a release with
// files, which then names the release. A rollback without a release withdraws the first one.
func (in Installer) Install(ctx context.Context, order protocol.Order, value []byte) error {
	return in.locked(ctx, func(s *state) error {
		j, err := in.admit(order, value, *s)
		if err != nil {
			return err
		}
		if !in.mayHaveSecrets(j, *s) {
			return in.carryOut(ctx, j, s)
		}
		in.Log = io.Discard // more users than root can read the journal
		key := cmp.Or(j.ID().Key(), s.signed.Key)
		return in.conceal(in.carryOut(ctx, j, s), j.Rollout, key)
	})
}

func (in Installer) carryOut(ctx context.Context, j job, s *state) error {
	if j.RollsBack && s.changedBy(j.Rollout) {
		in.keepLog(ctx, s)
	}
	switch {
	case j.Withdraws():
		return in.withdraw(ctx, j, s)
	case in.skips(ctx, j, *s):
		return nil
	}
	return in.install(ctx, j, s)
}

func (in Installer) skips(ctx context.Context, order job, s state) bool {
	switch {
	case !in.has(s.record, order.ID()):
		return false
	case order.unattended || s.current() && s.Last.Order == order.Order:
		return true
	case order.RollsBack:
		return !s.changedBy(order.Rollout)
	case order.reinstalls:
		return false
	}
	w := watcher{in: in}
	defer w.close()
	seen := w.report(ctx)
	return w.err == nil && seen.Observed.Failure() == nil && !slices.ContainsFunc(seen.Drift, api.Drift.Repairable)
}

func (in Installer) install(ctx context.Context, order job, s *state) (err error) {
	defer in.removeSaved()
	if order.Files == "" && s.signed.First != "" { // also if the return fails, the next attempt is a first one
		s.signed.First = ""
		if err := in.save(*s); err != nil {
			return err
		}
	}
	if order.change, err = in.planFiles(order, *s); err != nil {
		return public(err)
	}
	steps, err := in.prepare(ctx, order, s)
	if err = cmp.Or(public(ctx.Err()), err); err != nil {
		return err
	}
	done := installed{
		ID:    rand.Text(),
		Order: order.Order,
		Expected: observe.Expected{
			Release:   order.Release,
			Began:     time.Now(),
			Lenient:   order.Lenient,
			Unit:      in.Unit,
			StartTime: order.Timeout,
		},
	}
	if order.Files != "" {
		s.beginSigned(order.Order)
	}
	if order.attempts() {
		if order.change == nil || !s.changedBy(order.Rollout) { // a rollback removes the containers of all tries
			s.Attempt.Began = done.Expected.Began
		}
		s.Attempt.Rollout = order.Rollout
		s.Attempt.Key = s.signed.Key
		s.Attempt.Log = nil
		s.Attempt.Replaces = s.Install
	}
	s.signed.Tag = s.lastTag()
	// After half an install, the rollback to the last release must not be skipped.
	s.record = record{Images: s.Images}
	if err := in.save(*s); err != nil {
		return err
	}
	if err := order.writeFiles(); err != nil {
		return err
	}
	if err := steps(&done); err != nil {
		if ctx.Err() != nil { // "docker failed: signal: killed" would read as a killed migration
			err = public(errors.New("the install was stopped"))
		}
		if order.attempts() {
			in.keepLog(ctx, s)
		}
		return err
	}
	done.Expected.Ended = time.Now()
	done.Warnings = order.warnings(order.findings)
	done.Drift = order.findings.Drift
	if order.Files != "" {
		done.Checksums = order.change.Checksums
		for _, name := range in.edits(done).Find() { // the service itself changes them, so no repair would last
			delete(done.Checksums, name)
		}
	} else {
		s.History = s.History.OfResources() // the user manages the containers
	}
	s.signed.succeed(order.Order)
	s.Last = done
	s.Underway = nil
	s.record = record{
		Release: order.Release,
		Files:   order.Files,
		Source:  in.Source(),
		Install: done.ID,
		Images:  s.Images,
	}
	return in.save(*s)
}

// prepare does all that leaves the service running, and returns the rest. So the rollback of a release
// that does not exist restarts nothing.
func (in Installer) prepare(ctx context.Context, order job, s *state) (steps func(*installed) error, err error) {
	switch {
	case in.Compose == "":
		return in.prepareProgram(ctx, order)
	case order.Withdraws():
		return func(*installed) error { return in.removeWithdrawn(ctx, order.Rollout, *s) }, nil
	}
	r, err := in.prepareCompose(ctx, order, s)
	return func(done *installed) error { return because("Compose cannot start the containers", r.run(ctx, done)) }, err
}

// Last is the last install of a service. It is zero unless that has succeeded.
type Last struct {
	Order    protocol.Order
	Warnings []string
	Expected *observe.Expected // nil if there is nothing to observe

	details installed // zero after an install by 0.5.0
}

// Last takes no lock. After an install by 0.5.0 it asks Docker; if that fails, the result still has
// its Order.
func (in Installer) Last(ctx context.Context) (Last, error) {
	s, err := in.load()
	if err != nil || s.Source != in.Source() {
		return Last{}, err
	}
	return in.lastOf(ctx, s)
}

func (in Installer) lastOf(ctx context.Context, s state) (last Last, err error) {
	last.Order = protocol.Order{Release: s.Release, Files: s.Files}
	if s.current() {
		last = Last{s.Last.Order, s.Last.Warnings, &s.Last.Expected, s.Last}
	}
	switch {
	case in.Compose == "" && in.Unit == "":
		last.Expected = nil
	case in.Compose == "":
		if last.Expected == nil || last.Expected.Unit != in.Unit { // -unit came after the install
			last.Expected = &observe.Expected{Release: s.Release, Unit: in.Unit}
		}
		last.Expected.Portless = in.Port == 0
		if in.Dir != "" && in.Program != "" { // it may reload the unit, whose process is then older
			last.Expected.Began = time.Time{}
		}
	case last.Expected == nil:
		last.Expected, err = in.expectedOfEarlier(ctx, s.Release)
	}
	return last, err
}

// Has reports whether Install would skip a release outside a deploy.
func (in Installer) Has(release bundle.ID) bool {
	s, err := in.load()
	return err == nil && in.has(s.record, release)
}

func (in Installer) has(r record, release bundle.ID) bool {
	return r.Release == release.Tag && r.Files == release.Files && r.Source == in.Source()
}

// Forget makes the next Install run, whatever its release is. It deletes the saved settings.
func (in Installer) Forget(ctx context.Context) error { return in.locked(ctx, in.forget) }

func (in Installer) forget(s *state) error {
	s.record, s.Last.Saved, s.Attempt.Before = record{Images: s.Images}, nil, nil
	return in.save(*s)
}

// locked waits until no other install of the service runs. One whose client is gone stops by itself.
// Without the lock, it could start its next step after the install that replaces it.
func (in Installer) locked(ctx context.Context, do func(*state) error) error {
	if err := os.MkdirAll(in.StateDir, 0o700); err != nil {
		return err
	}
	lock, err := filelock.Open(in.path(".lock"))
	for errors.Is(err, filelock.ErrHeld) && life.Sleep(ctx, pollPause) == nil {
		lock, err = filelock.Open(in.path(".lock"))
	}
	if err != nil {
		return fmt.Errorf("cannot wait for the last install: %w", err)
	}
	defer func() { _ = lock.Release() }()
	s, err := in.load()
	if err != nil {
		return err
	}
	return do(&s)
}
