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
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/filelock"
)

// This file runs an install, and skips a release that the host has already.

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

// Installer installs the releases of one service. It runs as root, on behalf of an agent that has
// no access to Docker and cannot restart units.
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

// checkProgram returns an error unless Program is executable, and safe for root to run.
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
		err = in.carryOut(ctx, j, s)
		return in.conceal(err, j.Rollout, key)
	})
}

// carryOut withdraws, skips or installs the release of a job. A rollback first saves the log of the
// failed deploy, whose containers it is about to delete.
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

// skips reports whether the host already has the result of an order, so that no install is needed.
func (in Installer) skips(ctx context.Context, order job, s state) bool {
	switch {
	case !in.has(s.record, order.ID()):
		return false // the release is not installed
	case order.unattended:
		return true // outside a deploy, it is enough that the release is installed
	case s.current() && s.Last.Order == order.Order:
		return true // each order is carried out once
	case order.RollsBack:
		return !s.changedBy(order.Rollout)
	case order.reinstalls:
		return false // a restart or a repair
	}

	// A deploy or undo of the installed release is needed only if it would repair something.
	w := watcher{in: in}
	defer w.close()
	seen := w.report(ctx)
	return w.err == nil && seen.Observed.Failure() == nil && !slices.ContainsFunc(seen.Drift, api.Drift.Repairable)
}

// install prepares an order, writes its files, and starts its release. It saves the state before
// the first change and after the last, so that an interrupted install never counts as complete.
func (in Installer) install(ctx context.Context, order job, s *state) (err error) {
	defer in.removeSaved()

	// signed.First names the host's first release with files. This order returns from it to a plain
	// tag. Forget it at once, so that the next release with files counts as the first again, even if
	// this install fails.
	if order.Files == "" && s.signed.First != "" {
		s.signed.First = ""
		if err := in.save(*s); err != nil {
			return err
		}
	}

	// Prepare all that is possible while the service still runs. public marks errors without secrets.
	if order.change, err = in.planFiles(order, *s); err != nil {
		return public(err)
	}
	steps, err := in.prepare(ctx, order, s)
	if stopErr := ctx.Err(); stopErr != nil {
		return public(stopErr)
	}
	if err != nil {
		return err
	}

	done := installed{
		ID:    rand.Text(),
		Order: order.Order,
		Expected: observe.Expected{
			Release:   order.Release,
			Began:     time.Now(),
			Lenient:   order.Lenient,
			StartTime: order.Timeout,
		},
	}
	done.Expected = done.Expected.WithUnits(in.Units)

	s.beginInstall(order, done.Expected.Began)

	if err := in.save(*s); err != nil {
		return err
	}

	// Change the host.
	if err := order.writeFiles(); err != nil {
		return err
	}
	if err := steps(&done); err != nil {
		if ctx.Err() != nil { // "docker failed: signal: killed" would read as a killed migration
			err = public(errors.New("the install was stopped"))
		}
		if order.canBeRolledBack() {
			in.keepLog(ctx, s) // before a rollback replaces the containers
		}
		return err
	}

	return in.finishInstall(order, done, s)
}

// beginInstall notes that an install is about to change the host.
func (s *state) beginInstall(order job, began time.Time) {
	if order.Files != "" {
		s.beginSigned(order.Order)
	}

	// Keep what a rollback of this deploy needs.
	if order.canBeRolledBack() {
		// The rollback of a release with files removes the containers created since Attempt.Began. A
		// retry keeps that time, so that the containers of the earlier tries are included.
		retriesWithFiles := order.change != nil && s.changedBy(order.Rollout)
		if !retriesWithFiles {
			s.Attempt.Began = began
		}
		if !s.changedBy(order.Rollout) {
			s.Attempt.Overridden = ""
		}
		s.Attempt.Overridden = s.Attempt.Overridden.Union(order.overridden(order.findings))
		s.Attempt.Rollout = order.Rollout
		s.Attempt.Key = s.signed.Key
		s.Attempt.Log = nil
		s.Attempt.Replaces = s.Install
	}

	// Forget the installed release. An order for the installed release is skipped, but after half an
	// install, the rollback to it must run. First save the last plain tag, which comes from the record.
	s.signed.Tag = s.lastTag()
	s.record = record{Images: s.Images}
}

// finishInstall completes the description of a successful install, and saves it as the current one.
func (in Installer) finishInstall(order job, done installed, s *state) error {
	done.Expected.Ended = time.Now()
	done.Warnings = order.warnings(order.findings)
	done.Drift = order.findings.Drift

	if order.Files != "" {
		done.Checksums = order.change.Checksums
		// Files that already differ were changed by the service itself. No repair would last, so
		// they are not watched for edits.
		for _, name := range in.edits(done).Find() {
			delete(done.Checksums, name)
		}
	} else {
		// History has the definitions with which containers, networks and volumes were created. Without
		// files in the release, the user manages the containers, so their part would become wrong.
		s.History = s.History.OfResources()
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

// prepare does the part of an install that leaves the service running, such as the pull, and
// returns the remaining steps. So the rollback of a release that does not exist restarts nothing.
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
	Order      protocol.Order
	Warnings   []string
	Overridden force.Set         // see protocol.Report
	Expected   *observe.Expected // nil if there is nothing to observe

	details installed // zero after an install by 0.5.0
}

// Last returns the last install of the service, without taking the lock. After an install by
// version 0.5.0 it asks Docker; if that fails, the result still has its Order.
func (in Installer) Last(ctx context.Context) (Last, error) {
	s, err := in.load()
	if err != nil || s.Source != in.Source() {
		return Last{}, err
	}
	return in.lastOf(ctx, s)
}

// lastOf returns the last install in a state. Its field Expected says what should be running. That is
// adapted to the present setup of the service, and is reconstructed if the install has not saved it.
func (in Installer) lastOf(ctx context.Context, s state) (last Last, err error) {
	last.Order = protocol.Order{Release: s.Release, Files: s.Files}
	if s.current() { // the saved details belong to the installed release
		last = Last{Order: s.Last.Order, Warnings: s.Last.Warnings, Expected: &s.Last.Expected, details: s.Last}
		if s.Attempt.Rollout == last.Order.Rollout {
			last.Overridden = s.Attempt.Overridden
		}
	}

	switch {
	case in.Compose == "" && len(in.Units) == 0:
		// A program without a unit leaves nothing to observe.
		last.Expected = nil
	case in.Compose == "":
		// Systemd units are observed.
		if last.Expected == nil || !slices.Equal(last.Expected.Units(), in.Units) { // -unit was set after the install
			last.Expected = new(observe.Expected{Release: s.Release}.WithUnits(in.Units))
		}
		last.Expected.Portless = in.Port == 0
		if in.Dir != "" && in.Program != "" {
			// The program may only reload the unit, so its process may be older than the install.
			last.Expected.Began = time.Time{}
		}
	case last.Expected == nil:
		// Version 0.5.0 has installed this Compose project, or the details are lost.
		last.Expected, err = in.expectedOfBareRecord(ctx, s.Release)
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
	s.record = record{Images: s.Images}
	s.Last.Saved = nil
	s.Attempt.Before = nil
	return in.save(*s)
}

// locked waits until no other install of the service runs, and calls do with the saved state.
// An install stops when its client is gone, but not instantly. Without the lock, it could still run a
// step after the next install has begun.
func (in Installer) locked(ctx context.Context, do func(*state) error) error {
	if err := os.MkdirAll(in.StateDir, 0o700); err != nil {
		return err
	}

	lock, err := filelock.Open(in.path(".lock"))
	for errors.Is(err, filelock.ErrHeld) {
		if stopErr := life.Sleep(ctx, pollPause); stopErr != nil {
			break
		}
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
