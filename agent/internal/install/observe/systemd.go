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
)

// unit reads the properties of a systemd unit.
type unit struct {
	name string
	run  Run

	properties map[string]string
	read       time.Time
	invocation string
}

// show runs systemctl only after a sign of a change: once a second, that would cost 1 % of a core.
// The sign is a link that systemd keeps for each run. Without it, a change shows at the next refresh.
func (u *unit) show(ctx context.Context) (map[string]string, error) {
	invocation, _ := os.Readlink("/run/systemd/units/invocation:" + u.properties["Id"])
	if invocation == u.invocation && time.Since(u.read) < refresh && unitPhase(u.properties) != Changing {
		return u.properties, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	text, err := u.run(ctx, "env", "TZ=UTC", "systemctl", "show", "--property",
		"Id,LoadState,ActiveState,SubState,Result,Job,Listen,InvocationID,InactiveExitTimestamp,ExecMainStartTimestamp,StateChangeTimestamp", "--", u.name)
	if err != nil {
		return nil, errors.New("systemd does not answer")
	}
	u.properties = map[string]string{}
	u.read = time.Now()
	u.invocation = invocation
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		u.properties[name] = strings.TrimSpace(u.properties[name] + " " + value) // Listen may repeat
	}
	return u.properties, nil
}

// expire makes the next show ask systemd.
func (u *unit) expire() { u.read = time.Time{} }

func hasJob(properties map[string]string) bool {
	return properties["Job"] != "" && properties["Job"] != "0"
}

func unitPhase(properties map[string]string) Phase {
	switch state := properties["ActiveState"]; {
	case strings.Contains(properties["SubState"], "auto-restart"):
		return Restarting
	case state == "active" || state == "reloading" || state == "refreshing":
		return Running
	case state == "activating" || state == "deactivating" || hasJob(properties):
		return Changing
	}
	return Exited
}

// unitSource is the Source for a unit.
type unitSource struct {
	unit
	events []Event
	reread bool // the journal lags behind systemd, so it is read twice after a change
}

func (*unitSource) Close() {}

func (s *unitSource) Read(ctx context.Context) (Facts, error) {
	before := s.properties
	p, err := s.show(ctx)
	if err != nil || p["LoadState"] == "not-found" && unitPhase(p) == Exited {
		return Facts{}, err
	}
	if changed := !maps.Equal(before, p); changed || s.reread {
		events, err := s.journal(ctx, p["Id"])
		s.reread = changed || err != nil
		if err != nil {
			return Facts{}, errors.New("the journal of systemd cannot be read")
		}
		s.events = events
	}
	at := func(name string) time.Time {
		t, _ := time.Parse("Mon 2006-01-02 15:04:05 MST", p[name+"Timestamp"]) // zero if it never happened
		return t
	}
	i := Instance{
		Part:     s.name,
		State:    p["ActiveState"],
		Phase:    unitPhase(p),
		Failed:   p["Result"] != "success",
		Started:  at("ExecMainStart"),
		Finished: at("StateChange"),
		Events:   s.events,
	}
	if i.Phase == Restarting {
		i.State = p["SubState"]
	} else { // a target has no process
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

// journal returns the latest events of a unit. Its properties lose the result of a run at the restart.
func (s *unitSource) journal(ctx context.Context, id string) (events []Event, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	args := []string{"journalctl", "--quiet", "--boot", "--reverse", "--lines=64", "--output=json", "--output-fields=MESSAGE_ID", "_PID=1", "UNIT=" + id}
	for message := range journalEvents {
		args = append(args, "MESSAGE_ID="+message)
	}
	text, err := s.run(ctx, args...)
	for line := range strings.Lines(text) {
		var entry struct {
			Message string `json:"MESSAGE_ID"`
			Time    int64  `json:"__REALTIME_TIMESTAMP,string"`
		}
		if json.Unmarshal([]byte(line), &entry) == nil {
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
