package browser

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/io"
	"github.com/chromedp/cdproto/tracing"
	"github.com/chromedp/chromedp"
)

// traceEvent is an event in the trace of the browser. Times are in microseconds.
type traceEvent struct {
	Name     string
	PID, TID int
	Elapsed  float64 `json:"dur"`
	CPU      float64 `json:"tdur"` // without the time in which other programs had the processor
}

func startTrace(ctx context.Context, t *chromedp.Target) error {
	_, err := cdp.Call(ctx, t, tracing.Start, tracing.StartParams{
		TransferMode: tracing.StartTransferModeReturnAsStream,
		TraceConfig:  &tracing.TraceConfig{IncludedCategories: []string{"devtools.timeline", "disabled-by-default-devtools.timeline"}},
	})
	return err
}

// endTrace returns the events since startTrace.
func endTrace(ctx context.Context, t *chromedp.Target) ([]traceEvent, error) {
	complete := cdp.Events(ctx, t, tracing.TracingComplete)
	if _, err := cdp.Call(ctx, t, tracing.End, cdp.Empty{}); err != nil {
		return nil, err
	}
	var text strings.Builder
	for done, err := range complete {
		for part := (io.ReadResult{}); err == nil && !part.EOF; {
			part, err = cdp.Call(ctx, t, io.Read, io.ReadParams{Handle: done.Stream})
			text.WriteString(string(part.Data))
		}
		if err != nil {
			return nil, err
		}
		break
	}
	var trace struct{ TraceEvents []traceEvent }
	err := json.Unmarshal([]byte(text.String()), &trace)
	return trace.TraceEvents, err
}

// longestTask ends the trace. It returns the highest elapsed time and the highest processor time of
// a task on the thread that runs the scripts of the page, in milliseconds.
func (p *tab) longestTask() (elapsed, cpu float64) {
	p.t.Helper()
	var events []traceEvent
	p.run(chromedp.Func(func(ctx context.Context, t *chromedp.Target) (err error) {
		events, err = endTrace(ctx, t)
		return err
	}))
	var script traceEvent
	for _, e := range events {
		if e.Name == "TimerFire" {
			script = e
		}
	}
	for _, e := range events {
		if e.Name == "RunTask" && e.PID == script.PID && e.TID == script.TID {
			elapsed, cpu = max(elapsed, e.Elapsed/1000), max(cpu, e.CPU/1000)
		}
	}
	if cpu == 0 {
		p.t.Fatalf("none of the %d events of the trace is a task of the page", len(events))
	}
	return elapsed, cpu
}
