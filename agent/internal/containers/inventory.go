package containers

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// inventory is the watcher's copy of the containers that have labels for gossip. It takes Docker's events
// and answers, and sends no request itself. An inspection is the most expensive request, so a container
// becomes outdated only after a sign of a change.
//
// Docker's list lacks the process, and an inspection of all containers would make the cost of an
// event grow with their number.
type inventory struct {
	containers map[string]*desired.Container // by ID, as are the others
	failures   map[string]error              // of the last inspection
	outdated   map[string]bool               // these need an inspection
	digests    map[string]digest             // from the last list

	// newer has the containers with an event since the request for a list, of which that may be unaware.
	// It is nil while no list is awaited.
	newer map[string]bool
}

func newInventory() *inventory {
	return &inventory{
		containers: map[string]*desired.Container{},
		failures:   map[string]error{},
		outdated:   map[string]bool{},
		digests:    map[string]digest{},
	}
}

func (v *inventory) all() []*desired.Container { return slices.Collect(maps.Values(v.containers)) }

// images returns the IDs of the images of all containers.
func (v *inventory) images() map[string]bool {
	used := map[string]bool{}
	for _, c := range v.containers {
		used[c.Image] = true
	}
	return used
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
	delete(v.digests, id)
}

// outdateAll asks for an inspection of each container, because events may have been lost.
func (v *inventory) outdateAll() {
	for id := range v.containers {
		v.outdated[id] = true
	}
}

// forgetInspections keeps only what no inspection can find out again.
func (v *inventory) forgetInspections() {
	for id, c := range v.containers {
		v.containers[id] = &desired.Container{ID: id, Name: c.Name, Signals: c.Signals, StoppedAt: c.StoppedAt}
	}
}

// noteList compares the inventory with Docker's list, which repairs what missed events have left.
func (v *inventory) noteList(list []entry) {
	listed := map[string]bool{}
	for _, e := range list {
		if !e.labelled || v.newer[e.id] {
			continue
		}
		listed[e.id] = true
		c := v.add(e.id, e.name)
		if e.created && c.Image == "" {
			c.Name = e.name
			c.State.Status = desired.StatusCreated
			continue
		}

		processEnded := c.Process != "" && proctree.Confirm(c.Process) != nil
		// The inspection may have met a state that began and ended between two equal lists.
		wasUp := c.Process != "" && isUp(c.State.Status, c.State.Health.Status)
		disagrees := c.State.Status != "" && e.up != wasUp
		if e.digest != v.digests[e.id] || processEnded || disagrees {
			v.outdated[e.id] = true
			v.digests[e.id] = e.digest
		}
	}

	for id := range v.containers {
		if !listed[id] && !v.newer[id] {
			v.remove(id)
		}
	}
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
	if v.newer != nil {
		v.newer[id] = true
	}

	switch {
	case e.Type == "container" && e.Action == "destroy":
		v.remove(id)
	case e.Action == "create":
		// No inspection: it would wait until Docker has started the container.
		if isNew {
			c.State.Status = desired.StatusCreated
		}
	case v.noteSignal(e) && !isNew && c.State.Status != "":
		// The signal is all that has changed.
	default:
		v.outdated[id] = true
		delete(v.digests, id)
	}
}

// noteSignal reports whether an event is a signal or a stop of a container with labels, and records it.
func (v *inventory) noteSignal(e event) bool {
	if v.containers[e.Actor.ID] == nil && !desired.HasLabels(e.Actor.Attributes) {
		return false
	}

	at := time.Unix(0, e.TimeNano)
	signal, err := strconv.Atoi(e.Actor.Attributes["signal"])
	switch {
	case e.Action == "stop":
		v.add(e.Actor.ID, e.Actor.Attributes["name"]).StoppedAt = at
	case e.Action == "kill" && err == nil:
		v.add(e.Actor.ID, e.Actor.Attributes["name"]).Signals[signal] = at
	default:
		return false
	}
	return true
}

// noteInspection applies the result of inspector.inspect, and reads the labels. After an error, it keeps
// what it knew, and the next list makes the container outdated again.
func (v *inventory) noteInspection(id string, c *desired.Container, err error, member netip.Addr, host desired.Host) {
	before := v.containers[id]
	switch {
	case before == nil:
		// It was removed meanwhile.
	case errors.Is(err, docker.ErrNotFound):
		v.remove(id)
	case err != nil:
		delete(v.digests, id)
		v.failures[id] = fmt.Errorf("cannot inspect the container %s: %w", before.ShortName(), err)
	default:
		delete(v.failures, id)
		c.Signals = before.Signals
		c.StoppedAt = before.StoppedAt
		if c.Process != before.Process {
			// If the clock was set back, a signal to the last process would count for this one.
			maps.DeleteFunc(c.Signals, func(_ int, sent time.Time) bool { return sent.After(time.Now()) })
		}
		c.Offer = desired.Read(c, member, host.Known())
		v.containers[id] = c
	}
}
