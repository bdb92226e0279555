package observe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
)

// maxEvents limits the events that are kept for each container.
const maxEvents = 64

// maxInspections ends a Read although the containers keep changing.
const maxInspections = 3

// dockerSource is the Source for a Compose project. Each Read asks for the events since the last one,
// and inspects the containers only if there are any. Unlike a stream of events, that notices a daemon
// that hangs, and leaves no request open for which a stopping daemon would wait.
type dockerSource struct {
	expected Expected
	client   *docker.Client

	polled   time.Time          // when the events were last requested
	listed   time.Time          // when the containers were last inspected; zero if that is due
	lastPoll []dockerEvent      // the result of the last poll, to recognize repeated events
	events   map[string][]Event // by the ID of the container
	sawStop  bool               // a container was asked to stop, so the daemon may be stopping
	facts    Facts
}

// labels are those of a container. Events add their details.
type labels struct {
	Service  string `json:"com.docker.compose.service"`
	OneOff   string `json:"com.docker.compose.oneoff"`
	ExitCode string `json:"exitCode"`
	Signal   string `json:"signal"`
}

type dockerEvent struct {
	Action   string
	TimeNano int64
	Actor    struct {
		ID         string
		Attributes labels
	}
}

type dockerContainer struct {
	Name         string
	Image        string
	Created      time.Time
	RestartCount int
	Config       struct {
		Image  string
		Labels labels
	}
	HostConfig struct{ RestartPolicy struct{ Name string } }
	State      struct {
		Status                string
		ExitCode              int
		StartedAt, FinishedAt time.Time
		Health                struct{ Status string }
	}
}

func (s *dockerSource) Close() { s.client.Close() }

func (s *dockerSource) Read(ctx context.Context) (Facts, error) {
	err := s.update(ctx)
	if err == nil {
		return s.facts, nil
	}
	s.Close()
	if !errors.Is(err, docker.ErrStopped) {
		err = ErrSilent
	}
	return Facts{}, err
}

// update brings s.facts up to date. It inspects the containers after a new connection, after an
// event, and when the last inspection is older than refresh.
func (s *dockerSource) update(ctx context.Context) error {
	if s.events == nil {
		s.events = map[string][]Event{}
		s.facts.Removed = map[string]time.Time{}
	}

	// A container was told to stop, perhaps because Docker itself is stopping. Docker then still answers
	// on open connections, so only a new connection shows whether it runs.
	if s.sawStop {
		s.sawStop = false
		s.client.Close()
	}
	if !s.client.Connected() {
		if err := s.client.Connect(ctx); err != nil {
			return err
		}
		s.listed = time.Time{} // makes an inspection due
	}

	// s.listed is the time of the last inspection, and each new event clears it. So the loop inspects
	// again if an event has come during an inspection. Otherwise the outdated state "unhealthy",
	// together with a newer event "healthy", would look like a container that has failed again.
	err := s.poll(ctx)
	for n := 0; err == nil && n < maxInspections && time.Since(s.listed) >= refresh; n++ {
		err = s.inspect(ctx)
	}
	return err
}

// inspect replaces the instances of the Facts.
func (s *dockerSource) inspect(ctx context.Context) error {
	containers, err := s.list(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(s.events, func(id string, _ []Event) bool { return containers[id] == nil })
	s.listed = time.Now()
	s.facts.Instances = nil
	err = s.poll(ctx) // a state can be judged only with the events that have led to it
	for _, id := range slices.Sorted(maps.Keys(containers)) {
		s.facts.Instances = append(s.facts.Instances, containers[id].instance(s.events[id]))
	}
	return err
}

func (s *dockerSource) filters(by map[string][]string) string {
	by["label"] = []string{"com.docker.compose.project=" + s.expected.Project}
	text, _ := json.Marshal(by)
	return "filters=" + url.QueryEscape(string(text))
}

// concerns reports whether a container belongs to an expected service. Those of "compose run" do
// not.
func (s *dockerSource) concerns(l labels) bool {
	if l.OneOff != "False" {
		return false
	}
	services := slices.Concat(s.expected.Services, s.expected.Others)
	return slices.ContainsFunc(services, func(e Service) bool { return e.Name == l.Service })
}

// poll records the events since the last poll. Each new event makes an inspection due.
func (s *dockerSource) poll(ctx context.Context) error {
	// The periods overlap by a second, because an event gets its time before Docker lists it.
	// The first poll asks for all events.
	now := time.Now()
	since := max(1, min(s.polled.Unix(), now.Unix())-1)
	actions := []string{"create", "start", "kill", "die", "stop", "pause", "unpause", "rename", "destroy", "health_status"}
	filters := s.filters(map[string][]string{"event": actions})
	path := fmt.Sprintf("/events?since=%d&until=%d.%09d&%s", since, now.Unix(), now.Nanosecond(), filters)
	answer, err := docker.Get[dockerEvent](ctx, s.client, path)
	if err != nil {
		return err
	}

	for _, e := range answer {
		if !s.concerns(e.Actor.Attributes) || slices.Contains(s.lastPoll, e) {
			continue // not of an expected service, or already seen because of the overlap
		}
		s.listed = time.Time{} // makes an inspection due
		at := time.Unix(0, e.TimeNano)
		if kind, ok := e.kind(); ok {
			s.sawStop = s.sawStop || kind == StopRequest
			events := append(s.events[e.Actor.ID], Event{kind, at})
			s.events[e.Actor.ID] = events[max(0, len(events)-maxEvents):]
		} else if e.Action == "destroy" {
			s.facts.Removed[e.Actor.Attributes.Service] = at
		}
	}

	s.polled = now
	s.lastPoll = answer
	return nil
}

// kind translates an event of Docker. ok is false if the history of a container does not need it.
func (e dockerEvent) kind() (kind EventKind, ok bool) {
	switch e.Action {
	case "start":
		return Start, true
	case "kill": // SIGINT, SIGQUIT, SIGKILL and SIGTERM; other signals usually ask for a reload
		return StopRequest, slices.Contains([]string{"2", "3", "9", "15"}, e.Actor.Attributes.Signal)
	case "health_status: healthy":
		return Healthy, true
	case "stop":
		return StopRequest, true
	case "die":
		if e.Actor.Attributes.ExitCode == "0" {
			return CleanExit, true
		}
		return FailedExit, true
	}
	return Unhealthy, e.Action == "health_status: unhealthy"
}

// list inspects the containers of the expected services, and returns them by their IDs. It skips a
// container that is removed meanwhile.
func (s *dockerSource) list(ctx context.Context) (map[string]*dockerContainer, error) {
	type summary struct {
		ID     string
		Labels labels
	}
	all, err := docker.Get[[]summary](ctx, s.client, "/containers/json?all=1&"+s.filters(map[string][]string{}))
	if err != nil {
		return nil, err
	}

	containers := map[string]*dockerContainer{}
	for _, c := range slices.Concat(all...) { // Get returns a list of JSON values, here one array
		if !s.concerns(c.Labels) {
			continue
		}
		found, err := docker.Get[dockerContainer](ctx, s.client, "/containers/"+url.PathEscape(c.ID)+"/json")
		if err != nil && !errors.Is(err, docker.ErrNotFound) {
			return nil, err
		}
		if len(found) > 0 {
			containers[c.ID] = &found[0]
		}
	}
	return containers, nil
}

func (c *dockerContainer) instance(events []Event) Instance {
	return Instance{
		Part:      c.Config.Labels.Service,
		Image:     c.Config.Image,
		ImageID:   c.Image,
		State:     c.State.Status,
		Health:    c.State.Health.Status,
		Phase:     PhaseOf(c.State.Status),
		Policy:    PolicyOf(c.HostConfig.RestartPolicy.Name),
		Failed:    c.State.ExitCode != 0,
		Restarts:  c.RestartCount,
		Temporary: temporaryName.MatchString(c.Name),
		Created:   c.Created,
		Started:   c.State.StartedAt,
		Finished:  c.State.FinishedAt,
		Events:    events,
	}
}

var temporaryName = regexp.MustCompile(`^/[0-9a-f]{12}_`)

// PhaseOf translates the status of a container.
func PhaseOf(status string) Phase {
	switch status {
	case "running":
		return Running
	case "restarting":
		return Restarting
	case "exited", "removing":
		return Exited
	}
	return Halted
}

// PolicyOf translates the restart policy of a container.
func PolicyOf(name string) Policy {
	switch name {
	case "", "no":
		return Never
	case "on-failure":
		return OnFailure
	}
	return Always
}
