package handler

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
)

// QueueFile is the name of the file with the waiting events, in the agent's folder. It exists only
// between a stop and the next start.
const QueueFile = "queued-events.json"

const queueFormat = 1

type savedQueue struct {
	Format int          `json:"format"`
	Events []savedEvent `json:"events"`
}

// savedEvent has what a script gets of a user event.
type savedEvent struct {
	Name     string       `json:"name"`
	Payload  []byte       `json:"payload,omitempty"`
	LTime    lamport.Time `json:"ltime"`
	Late     bool         `json:"late,omitempty"`
	Commands []string     `json:"commands"`
}

// SaveQueue writes the QueueFile in a folder.
func SaveQueue(dir string, events []Unstarted) error {
	saved := savedQueue{Format: queueFormat}
	for _, u := range events {
		saved.Events = append(saved.Events, savedEvent{
			Name:     u.Event.Name,
			Payload:  u.Event.Payload,
			LTime:    u.Event.LTime,
			Late:     u.Event.Late,
			Commands: u.Commands,
		})
	}

	data, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return safefile.Write(filepath.Join(dir, QueueFile), data, safefile.Options{})
}

// TakeQueue returns the events of the QueueFile in a folder. It removes the file first, so that no
// event runs twice after a crash. A damaged file is set aside.
func TakeQueue(dir string, log hclog.Logger) ([]Unstarted, error) {
	path := filepath.Join(dir, QueueFile)
	data, err := atomicfile.Read(path)
	if err != nil || data == nil {
		return nil, err
	}
	if err := format.CheckJSON(path, data, queueFormat); err != nil {
		return nil, err
	}
	var saved savedQueue
	if damage := json.Unmarshal(data, &saved); damage != nil {
		file := atomicfile.Keeper{Path: path, Log: log}
		file.SetAside(damage, "send its events again")
		return nil, nil // 'gossip status' reports the file that was set aside
	}

	if err := os.Remove(path); err != nil {
		return nil, fmt.Errorf("%w; give the agent's user write access to that directory", err)
	}
	if err := safefile.SyncDir(path); err != nil {
		log.Warn("after a power failure, the saved events may run again", "err", err)
	}

	var events []Unstarted
	for _, e := range saved.Events {
		user := &event.User{Name: e.Name, Payload: e.Payload, LTime: e.LTime, Late: e.Late}
		events = append(events, Unstarted{Event: user, Commands: e.Commands})
	}
	return events, nil
}
