package check

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
)

// This file tells a long queue from a hang. While a request of an HTTP check waits, the next ones are
// sent on time. A busy instance then keeps answering, although late. A hung one is silent.

// Late is the status of a run that got a passing answer after its timeout. Its result is critical, as
// with TimedOut. Config.Simulate may return it.
const Late service.Status = "late"

const (
	// lateTimeouts is how long a request may wait, in timeouts of its check.
	lateTimeouts = 5
	// Each open request has a connection. A check that gets no place runs without a pipeline.
	maxOpenPerCheck = 25
	maxOpen         = overbooking * maxRequests
)

// pipeline has the open requests of one check. A run returns the next answer to any of them, and the
// next run follows without a pause. Only the present run uses the fields, apart from cancel.
type pipeline struct {
	runner  *Runner
	def     definition.Check
	life    context.Context
	cancel  context.CancelFunc // ends all requests
	answers chan reply

	open     []*request // oldest first
	nextSend time.Time
	blocked  bool // the last request got no place
	// pause is what the check would wait before this run without a pipeline. The run adds it to the
	// timeout, so that a hang shows after the same time.
	pause time.Duration
}

type request struct {
	sent   time.Time
	cancel context.CancelFunc
}

type reply struct {
	outcome
	request *request
	expired bool // the request has ended without an answer
}

// pipelineOf returns the pipeline for the next run of a check, or nil for a single request. A late
// answer counts only if the instance has passed, and has reported no error since. So a release that
// is slow from its start gets no traffic. The caller holds mu.
func (r *Runner) pipelineOf(c *check) *pipeline {
	if c.def.Type != definition.TypeHTTP || c.result.Passed.IsZero() || r.cfg.Simulate != nil {
		c.dropPipeline()
		return nil
	}
	if c.pipeline == nil {
		c.pipeline = &pipeline{runner: r, def: c.def, answers: make(chan reply)}
		c.pipeline.life, c.pipeline.cancel = context.WithCancel(r.life)
	}
	return c.pipeline
}

// dropPipeline ends the open requests of a check. The caller holds Runner.mu.
func (c *check) dropPipeline() {
	if c.pipeline != nil {
		c.pipeline.cancel()
		c.pipeline = nil
	}
}

// continuePipeline reports whether the next run must start at once, because answers are due. pause is
// the usual wait after the run that has just ended. The caller holds Runner.mu.
func (c *check) continuePipeline(run service.Status, pause time.Duration) bool {
	p := c.pipeline
	// Without a place for a further request, a recovery would go unnoticed.
	if p == nil || p.blocked || c.result.Passed.IsZero() || (len(p.open) == 0 && run != Late) {
		c.dropPipeline()
		return false
	}

	p.pause = pause
	if run == Late {
		p.pause = c.def.Interval // with a steady queue, the answers are as far apart as the requests
	}
	return true
}

// run sends a request in each interval, until one is answered or the instance was silent for too
// long. took is the time for which the result has waited.
func (p *pipeline) run(ctx context.Context) (out outcome, took time.Duration) {
	if isNew := p.nextSend.IsZero(); isNew && !p.send() {
		began := time.Now()
		out = p.runner.probe(ctx, p.def)
		return out, time.Since(began)
	}

	ctx, cancel := strain.WithTimeout(ctx, p.pause+p.def.Timeout, timeoutCause(p.def))
	defer cancel()
	for {
		select {
		case <-time.After(time.Until(p.nextSend)):
			p.send()
		case a := <-p.answers:
			if p.take(a) {
				return a.outcome, time.Since(a.request.sent)
			}
		case <-ctx.Done():
			return unanswered(ctx, p.def, describeHTTP(p.def), ctx.Err()), p.def.Timeout
		}
	}
}

// take closes the request of an answer, and reports whether the answer is a result. It then also
// ends all older requests, because their answers would be outdated.
func (p *pipeline) take(a reply) bool {
	at := slices.Index(p.open, a.request)
	if at < 0 {
		return false
	}
	if a.expired {
		p.open = slices.Delete(p.open, at, at+1)
		return false
	}

	for _, older := range p.open[:at] {
		older.cancel()
	}
	p.open = slices.Delete(p.open, 0, at+1)
	return true
}

// send starts a request, unless the agent has too many open ones.
func (p *pipeline) send() bool {
	limit := lateTimeouts * p.def.Timeout
	p.nextSend = time.Now().Add(max(p.def.Interval, limit/maxOpenPerCheck))
	select {
	case p.runner.open <- struct{}{}:
		p.blocked = false
	default:
		p.blocked = true
		return false
	}

	ctx, cancel := context.WithCancel(p.life)
	req := &request{sent: time.Now(), cancel: cancel}
	p.open = append(p.open, req)
	p.runner.running.Go(func() {
		defer cancel()
		a := p.ask(ctx, req, limit)
		<-p.runner.open
		select {
		case p.answers <- a:
		case <-ctx.Done():
		}
	})
	return true
}

// ask sends one request, and waits for its answer up to a limit.
func (p *pipeline) ask(ctx context.Context, req *request, limit time.Duration) reply {
	inTime, cancel := strain.WithTimeout(ctx, p.def.Timeout, nil)
	defer cancel()
	patient := p.def
	patient.Timeout = limit

	a := reply{outcome: p.runner.probe(ctx, patient), request: req}
	a.expired = a.status == TimedOut
	if inTime.Err() == nil || a.expired || a.status == notStarted {
		return a
	}

	// Any other late answer is only a timeout. An overloaded instance often ends a request with an
	// error, which must not keep it from failing open.
	passes := a.status == service.Passing || a.status == redirected
	a.status = TimedOut
	if passes {
		a.status = Late
	}
	// The text has no duration, because each change of it is sent to all members.
	status, _, _ := strings.Cut(a.output, bodyLabel)
	a.output = fmt.Sprintf("%s, after the timeout of %v", status, p.def.Timeout)
	return a
}
