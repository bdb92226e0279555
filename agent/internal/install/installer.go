package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/filelock"
	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/safefile"
)

const (
	stateFormat = 1
	pollPause   = 100 * time.Millisecond
)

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
}

// Command is a program with its arguments. No shell reads them.
type Command struct {
	Args    []string
	Dir     string
	Release string // the value of RELEASE
	Stderr  bool   // Output also returns standard error
}

// Installer is the part that runs as root.
type Installer struct {
	Spec
	System   System
	StateDir string
	Log      io.Writer
}

// New returns the Installer of this host.
func New(s Spec) Installer {
	return Installer{s, systemd{Unit(s.Service)}, "/var/lib/gossip-install", os.Stderr}
}

// state is the file of a service in Installer.StateDir.
type state struct {
	Format int `json:"format"`
	// Release and Source are those of the last install, if it has succeeded.
	Release string `json:"release,omitempty"`
	Source  string `json:"source,omitempty"`
	// Images has the images of each release that was installed or pulled, the latest first.
	Images []images `json:"images,omitempty"`
}

// Check returns an error unless releases can be installed, and warnings about the Compose file.
func (in Installer) Check(ctx context.Context) (warnings []string, err error) {
	if in.Compose == "" {
		if err := in.checkProgram(); err != nil {
			return nil, err
		}
		return nil, checkScript(in.Program)
	}
	p, err := in.readProject(ctx)
	if err != nil {
		return nil, err
	}
	return p.warnings(ctx), nil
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

// Install installs a release, unless the last install was that one, and has succeeded.
func (in Installer) Install(ctx context.Context, release string) error {
	if err := api.CheckRelease(release); err != nil {
		return err
	}
	return in.locked(ctx, func(s *state) error {
		if in.has(*s, release) {
			return nil
		}
		steps, err := in.prepare(ctx, release, s)
		if err != nil {
			return err
		}
		// After half an install, the rollback to the last release must not be skipped.
		s.Release, s.Source = "", ""
		if err := in.save(*s); err != nil {
			return err
		}
		if err = steps(); err == nil {
			s.Release, s.Source = release, in.Source()
		}
		return errors.Join(err, in.save(*s))
	})
}

// prepare does all that leaves the service running, and returns the rest. So the rollback of a release
// that does not exist restarts nothing.
func (in Installer) prepare(ctx context.Context, release string, s *state) (steps func() error, err error) {
	if in.Compose == "" {
		run := Command{Args: []string{in.Program, release}, Dir: "/", Release: release}
		return func() error { return in.System.Run(ctx, run) }, in.checkProgram()
	}
	p, err := in.readProject(ctx)
	if err == nil {
		err = p.pull(ctx, release, s)
	}
	return func() error { return p.replace(ctx, release, s) }, err
}

// Has reports whether Install would skip a release.
func (in Installer) Has(release string) bool {
	s, err := in.load()
	return err == nil && in.has(s, release)
}

func (in Installer) has(s state, release string) bool {
	return s.Release == release && s.Source == in.Source()
}

// Forget makes the next Install run, whatever its release is.
func (in Installer) Forget(ctx context.Context) error {
	return in.locked(ctx, func(s *state) error {
		s.Release, s.Source = "", ""
		return in.save(*s)
	})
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

func (in Installer) path(extension string) string {
	return filepath.Join(in.StateDir, in.Service+extension)
}

// load takes a damaged file for an empty one: the release is then installed again.
func (in Installer) load() (s state, err error) {
	data, err := os.ReadFile(in.path(".json"))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = format.CheckJSON(in.path(".json"), data, stateFormat)
	}
	if err == nil && json.Unmarshal(data, &s) != nil {
		s = state{}
	}
	return s, err
}

func (in Installer) save(s state) error {
	s.Format = stateFormat
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return safefile.Write(in.path(".json"), data, safefile.Options{})
}
