package api

import "time"

// Doubt returns why members may be missing in the list.
//
// Deprecated: Use [Confidence.Distrust].
func (c *Confidence) Doubt() string { return c.Distrust() }

// UnknownLogLevelPrefix begins the error of a monitor request with an unknown level. The level
// follows in upper case.
//
// Deprecated: Show the error as it is.
const UnknownLogLevelPrefix = "Unknown log level: "

// FilterDropped is a stream filter for a DroppedRecord whenever the agent drops events of the
// stream. Serf rejects it with ErrInvalidFilter, and so does version 0.2.0.
//
// Deprecated: To follow the members, use [FilterRevision] or client.Watcher, which miss no change.
const FilterDropped = "x-gossip-dropped"

// DroppedRecord reports events that were lost at this place of the stream, because the client read
// too slowly. Its Event is FilterDropped.
//
// Deprecated: See [FilterDropped].
type DroppedRecord struct {
	Dropped uint64
	Event   string
}

// EventType returns r.Event.
func (r *DroppedRecord) EventType() string { return r.Event }

// Witness is an agent that was asked for the history of a member.
//
// Deprecated: Use [Observer].
type Witness struct {
	Node  string
	Error string
	Began int64 // in Unix nanoseconds; 0 if unknown
	Flaps int
	Skew  time.Duration
}

// SetObservers sets Observers, and its deprecated copy Witnesses.
func (r *WhyResponse) SetObservers(observers []Observer) {
	r.Observers = observers
	r.Witnesses = nil
	for _, o := range observers {
		w := Witness{Node: o.Node, Error: o.Error, Flaps: o.Flaps, Skew: time.Duration(o.Skew)}
		if !o.Began.IsZero() {
			w.Began = o.Began.UnixNano()
		}
		r.Witnesses = append(r.Witnesses, w)
	}
}
