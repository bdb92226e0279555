package containers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// inventory is the watcher's copy of the containers that have labels for gossip. An inspection is the
// most expensive request, so it inspects a container only after a sign of a change.
//
// Docker's list lacks the process, and an inspection of all containers would make the cost of an
// event grow with their number.
type inventory struct {
	docker *docker.Client
	member netip.Addr

	containers map[string]*desired.Container // by ID, as are the next three
	failures   map[string]error              // of the last inspection
	outdated   map[string]bool               // these need an inspection
	summaries  map[string]string             // see summary.digest
	images     map[string]map[string]string  // labels by the ID of the image
}

func newInventory(dial docker.Dial, member netip.Addr) *inventory {
	return &inventory{
		docker:     docker.NewClient(dial),
		member:     member,
		containers: map[string]*desired.Container{},
		failures:   map[string]error{},
		outdated:   map[string]bool{},
		summaries:  map[string]string{},
		images:     map[string]map[string]string{},
	}
}

func (v *inventory) all() []*desired.Container { return slices.Collect(maps.Values(v.containers)) }

// summary is a container in Docker's list.
type summary struct {
	ID            string
	Names         []string
	State, Status string
	Labels        map[string]string
	Ports         []struct {
		IP                      string
		PrivatePort, PublicPort int
	}
}

// name returns the container's own name. Links add names with a second slash.
func (s summary) name() string {
	at := slices.IndexFunc(s.Names, func(name string) bool { return strings.Count(name, "/") <= 1 })
	if at < 0 {
		return s.ID
	}
	return s.Names[at]
}

// digest changes if the container has changed, apart from a restart. Status has the health or the exit
// code in parentheses, beside a time.
func (s summary) digest() string {
	_, detail, _ := strings.Cut(s.Status, "(")
	detail, _, _ = strings.Cut(detail, ")")
	var ports []string
	for _, p := range s.Ports {
		ports = append(ports, fmt.Sprint(p))
	}
	slices.Sort(ports)
	return strings.Join(append(ports, s.name(), s.State, detail), " ")
}

// list compares the inventory with Docker's list, which repairs what missed events have left. It returns
// the containers without labels for gossip.
func (v *inventory) list(ctx context.Context) (unlabelled []summary, err error) {
	summaries, err := get[[]summary](ctx, v.docker, "/containers/json?all=1")
	if err != nil {
		return nil, err
	}

	listed := map[string]bool{}
	for _, s := range summaries {
		if !desired.HasLabels(s.Labels) {
			unlabelled = append(unlabelled, s)
			continue
		}
		listed[s.ID] = true
		c := v.add(s.ID, s.name())
		if s.State == desired.StatusCreated && c.Image == "" {
			c.Name = s.name()
			c.State.Status = desired.StatusCreated
			continue
		}

		digest := s.digest()
		processEnded := c.Process != "" && proctree.Confirm(c.Process) != nil
		if digest != v.summaries[s.ID] || processEnded {
			v.outdated[s.ID] = true
			v.summaries[s.ID] = digest
		}
	}

	usedImages := map[string]bool{}
	for id, c := range v.containers {
		if listed[id] {
			usedImages[c.Image] = true
		} else {
			v.remove(id)
		}
	}
	maps.DeleteFunc(v.images, func(id string, _ map[string]string) bool { return !usedImages[id] })
	return unlabelled, nil
}

// add returns a container. A new one has only its ID and name until it is inspected.
func (v *inventory) add(id, name string) *desired.Container {
	if v.containers[id] == nil {
		v.containers[id] = &desired.Container{ID: id, Name: name, Signals: map[int]time.Time{}}
	}
	return v.containers[id]
}

func (v *inventory) remove(id string) {
	delete(v.containers, id)
	delete(v.failures, id)
	delete(v.outdated, id)
	delete(v.summaries, id)
}

// note applies an event. Each event that it does not know is a reason for an inspection.
func (v *inventory) note(e event) {
	id := e.Actor.ID
	if e.Type == "network" {
		// A running container can lose its ports. At a start, the event "start" follows.
		id = e.Actor.Attributes["container"]
		if c := v.containers[id]; c == nil || c.Process == "" {
			return
		}
	}
	isNew := v.containers[id] == nil
	if isNew && !desired.HasLabels(e.Actor.Attributes) {
		return
	}
	c := v.add(id, e.Actor.Attributes["name"])

	switch {
	case e.Type == "container" && e.Action == "destroy":
		v.remove(id)
	case e.Action == "create":
		// No inspection: it would wait until Docker has started the container.
		if isNew {
			c.State.Status = desired.StatusCreated
		}
	case v.noteSignal(e) && !isNew:
		// The signal is all that has changed.
	default:
		v.outdated[id] = true
		delete(v.summaries, id)
	}
}

// noteSignal reports whether an event is a signal to a known container, and records it.
func (v *inventory) noteSignal(e event) bool {
	c := v.containers[e.Actor.ID]
	signal, err := strconv.Atoi(e.Actor.Attributes["signal"])
	switch {
	case c == nil:
		return false
	case e.Action == "stop":
		// It follows the exit, which 'docker stop -t' may have delayed beyond the stop timeout.
		signal = desired.SigKill
	case e.Action != "kill" || err != nil:
		return false
	}
	c.Signals[signal] = time.Unix(0, e.TimeNano)
	return true
}

// nextOutdated returns a container that needs an inspection.
func (v *inventory) nextOutdated() (id string, found bool) {
	for id := range v.outdated {
		return id, true
	}
	return "", false
}

// inspect reads a container again. After an error, it keeps what it knew, and the next list makes the
// container outdated again.
func (v *inventory) inspect(ctx context.Context, id string) error {
	delete(v.outdated, id)
	c, err := get[desired.Container](ctx, v.docker, "/containers/"+url.PathEscape(id)+"/json")
	if errors.Is(err, docker.ErrNotFound) {
		v.remove(id)
		return nil
	}

	before := v.containers[id]
	if err == nil {
		c.Process, err = processOf(&c, before)
	}
	if err == nil {
		err = v.readImage(ctx, &c)
	}
	if err != nil {
		delete(v.summaries, id)
		v.failures[id] = fmt.Errorf("cannot inspect the container %s: %w", before.ShortName(), err)
		return err
	}
	delete(v.failures, id)

	// After its own restart with live-restore, Docker reports each HEALTHCHECK as starting again.
	if c.Process == before.Process && c.State.Health.Status == "starting" && before.State.Health.Status != "" {
		c.State.Health = before.State.Health
	}
	c.Signals = before.Signals
	c.Offer = desired.Read(&c, v.member)
	v.containers[id] = &c
	return nil
}

// processOf returns the identity of a container's process, or "" if that has ended. Docker may name the
// PID after the exit, when another process can have it. So one run of a container keeps its first identity.
func processOf(c, before *desired.Container) (identity string, err error) {
	if c.State.Pid == before.State.Pid && c.State.StartedAt.Equal(before.State.StartedAt) {
		identity = before.Process
		err = proctree.Confirm(identity)
	} else {
		identity, err = proctree.Identify(c.State.Pid)
	}
	if errors.Is(err, proctree.ErrEnded) {
		return "", nil
	}
	return identity, err
}

// readImage gives a container the labels of its image, which never change.
func (v *inventory) readImage(ctx context.Context, c *desired.Container) error {
	type image struct {
		Config struct{ Labels map[string]string }
	}
	if _, known := v.images[c.Image]; !known {
		found, err := get[image](ctx, v.docker, "/images/"+url.PathEscape(c.Image)+"/json")
		if errors.Is(err, docker.ErrNotFound) {
			c.ImageGone = true
			return nil
		}
		if err != nil {
			return err
		}
		v.images[c.Image] = found.Config.Labels
	}
	c.ImageLabels = v.images[c.Image]
	return nil
}

// get returns the one value of an answer. It connects if necessary, and closes a broken connection.
func get[T any](ctx context.Context, c *docker.Client, path string) (value T, err error) {
	if !c.Connected() {
		if err := c.Connect(ctx); err != nil {
			c.Close()
			return value, err
		}
	}

	values, err := docker.Get[T](ctx, c, path)
	if err == nil && len(values) != 1 {
		err = errors.New("the answer is not one JSON value")
	}
	if err == nil {
		return values[0], nil
	}
	if !errors.Is(err, docker.ErrNotFound) {
		c.Close()
	}
	return value, err
}
