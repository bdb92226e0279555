package observe

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
)

// This file reads the state of units. compare.go finds a unit that was not restarted, or that
// crashes (test: compare_test.go).

func unitPhase(properties docker.Properties) Phase {
	switch properties.State() {
	case docker.UnitRestarting:
		return Restarting
	case docker.UnitRunning:
		return Running
	case docker.UnitChanging:
		return Changing
	}
	return Exited
}

// unitSources is the Source for the units of an install.
type unitSources []*unitSource

func openUnits(names []string, run Run) (list unitSources) {
	for _, name := range names {
		list = append(list, &unitSource{name: name, run: run, unit: docker.NewUnit(name, run)})
	}
	return list
}

func (unitSources) Close() {}

// Read returns the instances of all units.
func (list unitSources) Read(ctx context.Context) (all Facts, err error) {
	for _, s := range list {
		f, err := s.Read(ctx)
		if err != nil {
			return Facts{}, err
		}
		all.Instances = append(all.Instances, f.Instances...)
		all.Booted = later(all.Booted, f.Booted)
	}
	return all, nil
}

// unitSource reads the Facts of one unit.
type unitSource struct {
	name string
	run  Run
	unit *docker.Unit

	properties docker.Properties // at the last Read
	events     []Event
	reread     bool // the journal lags behind systemd, so it is read twice after a change
}

// Read returns the unit as one Instance, with its events from the journal. A unit that neither
// exists nor runs has no Instance.
func (s *unitSource) Read(ctx context.Context) (Facts, error) {
	before := s.properties
	properties, err := s.unit.Show(ctx)
	if err != nil {
		return Facts{}, err
	}
	s.properties = properties
	if properties["LoadState"] == "not-found" && unitPhase(properties) == Exited {
		return Facts{}, nil
	}

	// The journal lags behind systemd, so read it after a change, and once more at the next call.
	if changed := !maps.Equal(before, properties); changed || s.reread {
		events, err := s.journal(ctx, properties["Id"])
		s.reread = changed || err != nil
		if err != nil {
			return Facts{}, errors.New("the journal of systemd cannot be read")
		}
		s.events = events
	}

	at := func(name string) time.Time {
		t, _ := time.Parse("Mon 2006-01-02 15:04:05 MST", properties[name+"Timestamp"]) // zero if it never happened
		return t
	}
	i := Instance{
		Part:     s.name,
		State:    properties["ActiveState"],
		Phase:    unitPhase(properties),
		Failed:   properties["Result"] != "success",
		Started:  at("ExecMainStart"),
		Finished: at("StateChange"),
		Events:   s.events,
	}
	if i.Phase == Restarting {
		i.State = properties["SubState"]
	} else {
		// A unit without a process, such as a target, has only the time when it became active.
		i.Started = later(i.Started, at("InactiveExit"))
	}
	return Facts{Instances: []Instance{i}, Booted: booted()}, nil
}

// journalEvents has the IDs of systemd's message catalog.
var journalEvents = map[string]EventKind{
	"7d4958e842da4a758f6c1cdc7b36dcc5": Start, // the job has begun
	"39f53479d3a045ac8e11786248231fbf": Start, // it has ended; a simple service has only this
	"de5b426a63be47a7b6ac3eaac82e2f6f": StopRequest,
	"d9b373ed55a64feb8242e02dbe79a49c": FailedExit,
}

// journal returns the latest events of a unit, the oldest first. They are needed because the
// properties lose the result of a run at the restart.
func (s *unitSource) journal(ctx context.Context, id string) (events []Event, err error) {
	ctx, cancel := context.WithTimeout(ctx, docker.AnswerTimeout)
	defer cancel()

	args := []string{
		"journalctl", "--quiet", "--boot", "--reverse", "--lines=64",
		"--output=json", "--output-fields=MESSAGE_ID", "_PID=1", "UNIT=" + id,
	}
	for message := range journalEvents {
		args = append(args, "MESSAGE_ID="+message)
	}
	text, err := s.run(ctx, args...)

	for line := range strings.Lines(text) {
		var entry struct {
			Message string `json:"MESSAGE_ID"`
			Time    int64  `json:"__REALTIME_TIMESTAMP,string"`
		}
		if err := json.Unmarshal([]byte(line), &entry); err == nil {
			events = append(events, Event{journalEvents[entry.Message], time.UnixMicro(entry.Time)})
		}
	}
	slices.Reverse(events)
	return events, err
}

// booted returns the time of the boot by the present clock, or zero.
func booted() time.Time {
	text, _ := os.ReadFile("/proc/uptime")
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return time.Time{}
	}
	return time.Now().Add(-uptime)
}
