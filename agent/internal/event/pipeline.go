package event

import (
	"sync"
	"time"
)

// Pipeline passes events from the core through the coalescers to the log. Emit never waits for a
// reader.
type Pipeline struct {
	out        *Log
	superseded func(*User)

	mu      sync.Mutex
	held    *Coalescer
	order   order
	flush   *time.Timer // runs while events are held
	stopped bool
}

// PipelineConfig sets up a Pipeline.
type PipelineConfig struct {
	Out      *Log // receives the events
	Coalesce CoalesceConfig
	// Superseded, if set, receives user events that are dropped because a newer one was passed on.
	Superseded func(*User)
}

// StartPipeline returns a pipeline. Stop ends it.
func StartPipeline(cfg PipelineConfig) *Pipeline {
	p := &Pipeline{out: cfg.Out, superseded: cfg.Superseded, held: NewCoalescer(cfg.Coalesce)}
	p.flush = time.AfterFunc(time.Hour, p.due)
	p.flush.Stop() // arm starts it
	return p
}

// Emit passes e to the log, at once or coalesced. After Stop it drops e and returns false. Safe for
// concurrent use.
func (p *Pipeline) Emit(e Event) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return false
	}
	if held := p.held.Add(time.Now(), e); held {
		p.arm()
	} else {
		p.append(p.held.Preceding(e))
		p.pass(e)
	}
	return true
}

// due passes on the events that are due.
func (p *Pipeline) due() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.append(p.held.Flush(time.Now()))
	p.arm()
}

// arm sets the timer to the next deadline. The caller holds mu.
func (p *Pipeline) arm() {
	if at, ok := p.held.Deadline(); ok {
		p.flush.Reset(time.Until(at))
	}
}

// append adds events to the log. The caller holds mu.
func (p *Pipeline) append(events []Event) {
	for _, e := range events {
		p.pass(e)
	}
}

// pass adds an event to the log, unless it is superseded. The caller holds mu.
func (p *Pipeline) pass(e Event) {
	u, ok := e.(*User)
	if !ok {
		p.out.Append(e)
		return
	}

	if next := p.order.pass(u); next != nil {
		p.out.Append(next)
	} else if p.superseded != nil {
		p.superseded(u)
	}
}

// Flush passes all held events to the log now.
func (p *Pipeline) Flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.append(p.held.FlushAll())
}

// Stop passes all held events to the log. It does not close the log. It may be called more than
// once.
func (p *Pipeline) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	p.flush.Stop()
	p.append(p.held.FlushAll())
}
