package install

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/folder"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
)

const (
	stateFormat = 1
	// recordFormat is that of recordFile. Format 1 has the same fields.
	recordFormat = 2

	// The extensions of the files of a service in Installer.StateDir.
	recordFile  = ".json"
	detailsFile = ".details"
)

// state is what the installer has saved about a service.
type state struct {
	record
	details
	signed signed
}

// record is the content of recordFile. It has these states:
//
//	state     Release  Install     meaning
//	open      ""       ""          no install has ended, or it was forgotten; no order is skipped
//	current   set      Last.ID     details.Last describes the host
//	bare      set      any other   0.5.0 has installed it, or the details are lost; Docker is asked
//
// An install saves "open" before its first change, and "current" after its last.
type record struct {
	Format int `json:"format"`
	// Release and Source are those of the last install, if it has succeeded.
	Release string `json:"release,omitempty"`
	Source  string `json:"source,omitempty"`
	Files   string `json:"files,omitempty"` // see bundle.ID
	// Install is the ID of that install.
	Install string `json:"install,omitempty"`
	// Images has the images of each release that was installed or pulled, the latest first.
	Images []images `json:"images,omitempty"`
}

// details is the content of detailsFile. It has secrets.
type details struct {
	Last    installed `json:"last,omitzero"`
	Attempt attempt   `json:"attempt,omitzero"`
	// Released has the Compose services that an install has started with the release in their image.
	Released []string `json:"released,omitempty"`
	// Healthy has the last verdict of the HEALTHCHECK of each Compose service before a deploy.
	Healthy map[string]bool `json:"healthy,omitempty"`
	// Underway belongs to the install that has left the record open.
	Underway *observe.Underway `json:"underway,omitempty"`
	// History is kept by installs with files.
	History plan.History `json:"history,omitzero"`
	// Builds has the images with which the recent installs have succeeded, the latest first.
	Builds []installedBuilds `json:"builds,omitempty"`
	// AcceptedHiding has the volumes for which -force has accepted that they hide files.
	AcceptedHiding []hidingVolume `json:"accepted_hiding,omitempty"`
}

// installed is an install that has succeeded.
type installed struct {
	ID       string           `json:"id"`
	Order    protocol.Order   `json:"order"`
	Warnings []string         `json:"warnings,omitempty"`
	Expected observe.Expected `json:"expected"`
	Services compose.Services `json:"services,omitempty"`
	Saved    *settings        `json:"saved,omitempty"` // only with Compose 2

	// Installs by 0.6.0 lack the following.
	Actions   []api.ServiceAction `json:"actions,omitempty"`
	Drift     []api.Drift         `json:"drift,omitempty"` // see plan.Findings
	Checksums folder.Checksums    `json:"checksums,omitempty"`

	// Unset has the variables that its files use without a value. It is nil if they are not known.
	Unset []string `json:"unset,omitzero"`
	// Digests are missing in installs up to 0.11.0.
	Digests protocol.Digests `json:"digests,omitempty"`
}

// attempt is the last deploy that has begun to change this host.
type attempt struct {
	Rollout string    `json:"rollout"`
	Began   time.Time `json:"began"`
	Project string    `json:"project,omitempty"`
	Key     string    `json:"key,omitempty"` // the ID of the key that encrypts its log
	// Replaces is the ID of the install before it. While the record has that, nothing has changed.
	Replaces string `json:"replaces,omitempty"`
	// Before is the install whose containers ran at that time, if its settings are saved.
	Before *installed `json:"before,omitempty"`
	Log    *string    `json:"log,omitempty"` // nil until it fails or is rolled back
	// LogSaved means that logFile has more of Log.
	LogSaved bool `json:"log_saved,omitempty"`
	// Crashed has the services whose containers had crashed before it.
	Crashed []string `json:"crashed,omitempty"`
	// Overridden has the guards that -force has overridden in all tries.
	Overridden force.Set `json:"overridden,omitempty"`
}

// current reports whether Last is the install of the record.
func (s state) current() bool { return s.Install != "" && s.Install == s.Last.ID }

// changedBy reports whether a deploy has begun to change this host.
func (s state) changedBy(rollout string) bool {
	stillHasPrevious := s.current() && s.Install == s.Attempt.Replaces
	return rollout != "" && s.Attempt.Rollout == rollout && !stillHasPrevious
}

func (in Installer) path(extension string) string {
	return filepath.Join(in.StateDir, in.Service+extension)
}

// load reads the three files of the state. It needs no lock: it reads the record before and after
// the others, and starts again if an install has changed the record meanwhile.
func (in Installer) load() (state, error) {
	for {
		first, err := readRecord(in.path(recordFile))
		if err != nil {
			return state{}, err
		}
		d, err := readState[details](in.path(detailsFile))
		if err != nil {
			return state{}, err
		}
		accepted, err := in.loadSigned()
		if err != nil {
			return state{}, err
		}

		second, err := readRecord(in.path(recordFile))
		if err != nil || second.Install == first.Install {
			return state{record: second, details: d, signed: accepted}, err
		}
	}
}

func readRecord(path string) (record, error) { return readFormat[record](path, recordFormat) }

func readState[T any](path string) (T, error) { return readFormat[T](path, stateFormat) }

// readFormat reads a JSON file whose format number is at most latest. A missing or damaged file
// gives the zero value without an error.
func readFormat[T any](path string, latest int) (T, error) {
	var value, empty T
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return empty, nil
	}
	if err != nil {
		return empty, err
	}
	if err := format.CheckJSON(path, data, latest); err != nil {
		return empty, err
	}

	if err := json.Unmarshal(data, &value); err != nil {
		value = empty // drop what was decoded before the damage
	}
	return value, nil
}

// save writes the files of the state. The record comes last, so that it never names an install
// without details.
func (in Installer) save(s state) error {
	if s.signed.began() { // this file exists only once the host has had a release with files
		if err := in.savePart(signedFile, s.signed); err != nil {
			return err
		}
	}

	err := in.savePart(detailsFile, struct {
		Format int `json:"format"`
		details
	}{stateFormat, s.details})
	if err != nil {
		return err
	}

	s.Format = recordFormat
	return in.savePart(recordFile, s.record)
}

func (in Installer) savePart(extension string, value any) error {
	if in.afterWrite != nil {
		defer in.afterWrite()
	}
	return writeState(in.path(extension), value)
}

func writeState(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return public(safefile.Write(path, data, safefile.Options{Mode: 0o600}))
}
