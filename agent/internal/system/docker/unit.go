package docker

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"
)

// cacheTime is how long the properties of a unit are used without a sign of a change.
const cacheTime = 30 * time.Second

// Run runs a program, and returns its standard output.
type Run func(ctx context.Context, args ...string) (string, error)

// Unit reads and caches the properties of a systemd unit, such as those of Docker.
type Unit struct {
	name string
	run  Run

	properties Properties
	readAt     time.Time // when properties were read
	invocation string    // the ID of the unit's run at that time
}

// NewUnit returns the unit with a name.
func NewUnit(name string, run Run) *Unit { return &Unit{name: name, run: run} }

// Show returns the properties of the unit. Running systemctl each second would cost 1 % of a core, so
// they are cached for cacheTime, unless the unit is starting or stopping. systemd keeps a link
// with the ID of the unit's present run. If that link changes, the cache ends early.
func (u *Unit) Show(ctx context.Context) (Properties, error) {
	invocation, _ := os.Readlink("/run/systemd/units/invocation:" + u.properties["Id"])
	cacheValid := invocation == u.invocation && time.Since(u.readAt) < cacheTime && u.properties.State() != UnitChanging
	if cacheValid {
		return u.properties, nil
	}

	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	text, err := u.run(ctx, "env", "TZ=UTC", "systemctl", "show", "--property",
		"Id,LoadState,ActiveState,SubState,Result,Job,Listen,InvocationID,"+
			"InactiveExitTimestamp,ExecMainStartTimestamp,StateChangeTimestamp", "--", u.name)
	if err != nil {
		return nil, errors.New("systemd does not answer")
	}

	u.properties = Properties{}
	u.readAt = time.Now()
	u.invocation = invocation
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		u.properties[name] = strings.TrimSpace(u.properties[name] + " " + value) // Listen may repeat
	}
	return u.properties, nil
}

// expire makes the next Show ask systemd.
func (u *Unit) expire() { u.readAt = time.Time{} }

// Properties are those of a unit, by name.
type Properties map[string]string

// UnitState is what a unit does.
type UnitState int

// The values of UnitState.
const (
	UnitStopped    UnitState = iota
	UnitRestarting           // it waits for an automatic restart
	UnitChanging             // systemd is starting or stopping it
	UnitRunning
)

// State returns what the unit does.
func (p Properties) State() UnitState {
	switch state := p["ActiveState"]; {
	case strings.Contains(p["SubState"], "auto-restart"):
		return UnitRestarting
	case state == "active" || state == "reloading" || state == "refreshing":
		return UnitRunning
	case state == "activating" || state == "deactivating" || p.hasJob():
		return UnitChanging
	}
	return UnitStopped
}

func (p Properties) hasJob() bool { return p["Job"] != "" && p["Job"] != "0" }
