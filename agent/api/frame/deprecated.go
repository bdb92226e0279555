package frame

import (
	"fmt"
	"math"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Version 0.1.0 has other keys in three responses, and a request does not show the version of
// its client. So these responses have both sets of keys: each client ignores the unknown ones.
// The types below are the old format and must not change.

type oldReceipts struct {
	LTime    uint64
	OK       bool
	Took     api.Duration
	Receipts []oldReceipt
}

type oldReceipt struct {
	Node, Status string
	Took         api.Duration
	Handlers     []oldRun
	More         int
}

type oldRun struct {
	Command, State, Error string
	Exit                  int
	Took                  api.Duration
}

type oldWhy struct {
	Known, Damped, Serf bool
	Addr, Status, Note  string
	Since, Until        int64
	Witnesses           []oldObserver
	Entries             []oldEntry
	Dropped             int
}

type oldObserver struct {
	Node, Error string
	Began       int64
	Flaps       int
	Skew        api.Duration
}

type oldEntry struct {
	Time, Last     int64
	By, Kind, Text string
	LTime          uint64
	Count          int
}

type oldDoctor struct {
	Healthy bool
	Verdict []string
	Local   []oldFinding
	Members []oldDiagnosis
	Took    api.Duration
}

type oldDiagnosis struct {
	Node, Addr, Status string
	Serf               bool
	Findings           []oldFinding
}

type oldFinding struct {
	Check        string
	Level        api.Level
	Text, Remedy string
}

// withOldKeys returns the value to encode for v: with both sets of keys if v is one of the three
// responses, and otherwise v itself.
func withOldKeys(v any) any {
	switch v := v.(type) {
	case api.EventReceiptsResponse:
		return struct {
			api.EventReceiptsResponse
			oldReceipts
		}{v, toOldReceipts(v)}
	case api.WhyResponse:
		return struct {
			api.WhyResponse
			oldWhy
		}{v, toOldWhy(v)}
	case api.DoctorResponse:
		return struct {
			api.DoctorResponse
			oldDoctor
		}{v, toOldDoctor(v)}
	}
	return v
}

// decodeEither decodes a response in the current format if it has key, and in the old one if it
// has oldKey. Any other response is an error, because it would look like an empty result.
func decodeEither[Old, T any](b []byte, v *T, key, oldKey string, convert func(Old) T) error {
	var keys map[string]any
	if _, err := decodeValue(b, &keys); err != nil {
		return err
	}
	if keys[key] != nil {
		_, err := decodeValue(b, v)
		return err
	}

	if keys[oldKey] == nil {
		return fmt.Errorf("decoding %T: unknown format; use the same version as the agent", v)
	}
	var old Old
	if _, err := decodeValue(b, &old); err != nil {
		return err
	}
	*v = convert(old)
	return nil
}

func toOldReceipts(v api.EventReceiptsResponse) oldReceipts {
	run := func(h api.HandlerRun) oldRun { return oldRun{h.Command, h.State, h.Error, h.Exit, h.Took} }
	receipts := convertAll(v.Receipts, func(r api.EventReceipt) oldReceipt {
		return oldReceipt{r.Node, r.Status, r.Took, convertAll(r.Handlers, run), r.More}
	})
	return oldReceipts{v.LTime, v.OK, v.Took, receipts}
}

func fromOldReceipts(v oldReceipts) api.EventReceiptsResponse {
	run := func(h oldRun) api.HandlerRun {
		return api.HandlerRun{Command: h.Command, State: h.State, Error: h.Error, Exit: h.Exit, Took: h.Took}
	}
	receipts := convertAll(v.Receipts, func(r oldReceipt) api.EventReceipt {
		return api.EventReceipt{
			Node:     r.Node,
			Status:   r.Status,
			Took:     r.Took,
			Handlers: convertAll(r.Handlers, run),
			More:     r.More,
		}
	})
	return api.EventReceiptsResponse{LTime: v.LTime, OK: v.OK, Took: v.Took, Receipts: receipts}
}

func toOldWhy(v api.WhyResponse) oldWhy {
	return oldWhy{
		Known:   v.Known,
		Damped:  v.Damped,
		Serf:    v.Serf,
		Addr:    v.Addr,
		Status:  v.Status,
		Note:    v.Note,
		Since:   toNanos(v.Since),
		Until:   toNanos(v.Until),
		Dropped: v.Dropped,
		Witnesses: convertAll(v.Observers, func(o api.Observer) oldObserver {
			return oldObserver{o.Node, o.Error, toNanos(o.Began), o.Flaps, o.Skew}
		}),
		Entries: convertAll(v.Entries, func(e api.WhyEntry) oldEntry {
			return oldEntry{toNanos(e.Time), toNanos(e.Last), e.By, e.Kind, e.Text, e.LTime, e.Count}
		}),
	}
}

// fromOldWhy converts the history of a member from the format of version 0.1.0.
func fromOldWhy(v oldWhy) api.WhyResponse {
	return api.WhyResponse{
		Known:   v.Known,
		Damped:  v.Damped,
		Serf:    v.Serf,
		Addr:    v.Addr,
		Status:  v.Status,
		Note:    v.Note,
		Since:   fromNanos(v.Since),
		Until:   fromNanos(v.Until),
		Dropped: v.Dropped,
		Observers: convertAll(v.Witnesses, func(o oldObserver) api.Observer {
			return api.Observer{Node: o.Node, Error: o.Error, Began: fromNanos(o.Began), Flaps: o.Flaps, Skew: o.Skew}
		}),
		Entries: convertAll(v.Entries, func(e oldEntry) api.WhyEntry {
			return api.WhyEntry{
				Time:  fromNanos(e.Time),
				Last:  fromNanos(e.Last),
				By:    e.By,
				Kind:  e.Kind,
				Text:  e.Text,
				LTime: e.LTime,
				Count: e.Count,
			}
		}),
	}
}

// markMisread gives an error to observers whose answer the agent did not understand. Versions
// 0.1.0 and 0.2.0 read each other's history as an empty one, with a clock at zero.
func markMisread(observers []api.Observer) {
	for i, o := range observers {
		clockAtZero := o.Skew == math.MinInt64 || o.Began.Add(time.Duration(o.Skew)).Equal(time.Unix(0, 0))
		if clockAtZero {
			observers[i] = api.Observer{Node: o.Node, Error: "the agent cannot read its answer; ask a newer agent"}
		}
	}
}

func toOldDoctor(v api.DoctorResponse) oldDoctor {
	finding := func(f api.Finding) oldFinding { return oldFinding{f.Check, f.Level, f.Text, f.Remedy} }
	members := convertAll(v.Members, func(m api.Diagnosis) oldDiagnosis {
		return oldDiagnosis{m.Node, m.Addr, m.Status, m.Serf, convertAll(m.Findings, finding)}
	})
	return oldDoctor{v.Healthy, v.Verdict, convertAll(v.Local, finding), members, v.Took}
}

// fromOldDoctor converts the result of a network test from the format of version 0.1.0.
func fromOldDoctor(v oldDoctor) api.DoctorResponse {
	finding := func(f oldFinding) api.Finding {
		return api.Finding{Check: f.Check, Level: f.Level, Text: f.Text, Remedy: f.Remedy}
	}
	members := convertAll(v.Members, func(m oldDiagnosis) api.Diagnosis {
		return api.Diagnosis{
			Node:     m.Node,
			Addr:     m.Addr,
			Status:   m.Status,
			Serf:     m.Serf,
			Findings: convertAll(m.Findings, finding),
		}
	})
	return api.DoctorResponse{
		Healthy: v.Healthy,
		Verdict: v.Verdict,
		Local:   convertAll(v.Local, finding),
		Members: members,
		Took:    v.Took,
	}
}

// convertAll converts a list. The result is never nil, which JSON would show as null.
func convertAll[From, To any](list []From, convert func(From) To) []To {
	out := make([]To, len(list))
	for i, v := range list {
		out[i] = convert(v)
	}
	return out
}

func toNanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromNanos(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n).UTC()
}
