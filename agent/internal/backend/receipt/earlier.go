package receipt

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// oldReceipt is the format of version 0.1.0. A request does not show the version of its sender,
// so each answer has both formats.
type oldReceipt struct {
	Phase   *string  `json:"p"`
	Runs    []oldRun `json:"r,omitempty"`
	Omitted int      `json:"m,omitempty"`
}

type oldRun struct {
	Command string        `json:"c"`
	State   string        `json:"s"`
	Exit    int           `json:"x,omitempty"`
	Error   string        `json:"e,omitempty"`
	Took    time.Duration `json:"d,omitempty"`
}

// The other phases have the name of their status.
const (
	phaseMissing = ""
	phaseHanded  = "handed" // the status follows from the runs
)

func toOld(r api.EventReceipt) oldReceipt {
	phase := phaseHanded
	switch r.Status {
	case api.ReceiptMissing:
		phase = phaseMissing
	case api.ReceiptWaiting, api.ReceiptSuperseded, api.ReceiptLost:
		phase = r.Status
	}
	old := oldReceipt{Phase: &phase, Omitted: r.More}
	for _, h := range r.Handlers {
		old.Runs = append(old.Runs, oldRun{h.Command, h.State, h.Exit, h.Error, time.Duration(h.Took)})
	}
	return old
}

// shrink makes the receipt shorter if it can. The state of the first run always stays: an old
// agent counts a receipt without runs as success.
func (o *oldReceipt) shrink() bool {
	switch n := len(o.Runs); {
	case n > 1:
		o.Runs = o.Runs[:n-1]
		o.Omitted++
	case n == 1 && (o.Runs[0].Command != "" || o.Runs[0].Error != ""):
		o.Runs[0].Command = ""
		o.Runs[0].Error = ""
	default:
		return false
	}
	return true
}

// current converts the receipt to the current format. The status stays empty if it cannot be
// derived.
func (o *oldReceipt) current() api.EventReceipt {
	r := api.EventReceipt{More: o.Omitted}
	for _, h := range o.Runs {
		r.Handlers = append(r.Handlers, api.HandlerRun{
			Command: h.Command,
			State:   h.State,
			Exit:    h.Exit,
			Error:   h.Error,
			Took:    api.Duration(h.Took),
		})
	}

	switch *o.Phase {
	case phaseMissing:
		r.Status = api.ReceiptMissing
	case api.ReceiptWaiting, api.ReceiptSuperseded, api.ReceiptLost:
		r.Status = *o.Phase
	case phaseHanded:
		// The event has reached the handlers, so their runs determine the status.
		unknownState := slices.ContainsFunc(o.Runs, func(h oldRun) bool { return rank(h.State) < 0 })
		allOmitted := len(o.Runs) == 0 && o.Omitted != 0
		if !unknownState && !allOmitted {
			r.Status = statusOf(r.Handlers)
		}
	}
	return r
}
