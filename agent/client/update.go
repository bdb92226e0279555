package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
)

// ServiceUpdate drains a service of the agent, waits until it gets no traffic, and calls change. Then
// it waits for passing checks, ends the drain, and waits until the load balancers use the service. A
// result of nil means that the service serves.
//
// If change fails or the connection ends, the drain ends, and the service gets traffic as soon as its
// checks pass again. The context of change ends after req.Timeout, or when the connection does. change
// is not called for api.UpdateDrain and api.UpdateResume. progress is optional.
func (c *Client) ServiceUpdate(ctx context.Context, req api.ServiceUpdateRequest, change func(context.Context) error,
	progress func(api.ServiceUpdateRecord),
) error {
	// The change must end at the timeout. The agent keeps the drain for api.UpdateGrace beyond that,
	// so the wait for its records has a later limit.
	timeout := cmp.Or(req.Timeout, api.DefaultUpdateTimeout)
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience := timeout + 2*api.UpdateGrace
	silence := time.AfterFunc(patience, func() { cancel(errors.New("the agent does not answer")) })
	defer silence.Stop()

	decode := func(body []byte) (r api.ServiceUpdateRecord, ok, last bool) {
		err := frame.Decode(body, &r)
		return r, err == nil, r.Step == api.UpdateDone || r.Step == api.UpdateFailed
	}
	records, err := subscribe(ctx, c, api.CommandServiceUpdate, req, eventQueue, decode)
	if err != nil {
		return err
	}
	defer func() { _ = records.Close() }()

	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case r, open := <-records.C():
			switch {
			case !open:
				return cmp.Or(records.Err(), ErrClosed)
			case r.Step == api.UpdateDone:
				return nil
			case r.Step == api.UpdateFailed:
				return &RemoteError{Command: api.CommandServiceUpdate, Message: r.Text}
			case r.Step == api.UpdateWaited:
				deadline = time.Now().Add(timeout)
				silence.Reset(patience)
			case progress != nil:
				progress(r)
			}
			if r.Step != api.UpdateReady {
				continue
			}

			// The service is drained. Make the change, and ask the agent to verify it.
			changeCtx, cancelChange := context.WithDeadlineCause(ctx, deadline, fmt.Errorf("the update took more than %v", timeout))
			err := whileDrained(changeCtx, records, change, progress)
			cancelChange()
			if err != nil {
				return err
			}
			finish := api.ServiceUpdateFinishRequest{ID: r.ID}
			if _, err := call[api.Done](ctx, c, api.CommandServiceUpdateFinish, finish); err != nil {
				return fmt.Errorf("the change was made, but not verified: %w", err)
			}
		}
	}
}

// whileDrained calls change with a context that ends if the agent ends the update or is lost.
// Meanwhile, a goroutine reads the records, and passes them to progress. The result is the error of
// change, or else the reason why the drain has ended early.
func whileDrained(ctx context.Context, records *Stream[api.ServiceUpdateRecord], change func(context.Context) error,
	progress func(api.ServiceUpdateRecord),
) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var drainErr error
	var watching sync.WaitGroup
	defer func() {
		cancel(nil)
		watching.Wait()
		err = cmp.Or(err, drainErr)
	}()

	watching.Go(func() {
		drainErr = watchDrain(ctx, records, progress)
		if drainErr != nil {
			cancel(drainErr)
		}
	})

	return change(ctx)
}

// watchDrain passes the records of an update to progress, which may be nil. It returns an error as soon
// as the agent ends the drain or is lost, and nil when ctx ends.
func watchDrain(ctx context.Context, records *Stream[api.ServiceUpdateRecord], progress func(api.ServiceUpdateRecord)) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r, open := <-records.C():
			switch {
			case !open:
				return fmt.Errorf("the drain has ended, because the agent was lost: %w", cmp.Or(records.Err(), ErrClosed))
			case r.Step == api.UpdateFailed:
				return &RemoteError{Command: api.CommandServiceUpdate, Message: r.Text}
			case progress != nil:
				progress(r)
			}
		}
	}
}

// ServeBalancer announces a load balancer, and answers the questions of updates until ctx or the
// connection ends. answer returns the fields Done and Text of api.BalancerAnswer, and must not wait.
func (c *Client) ServeBalancer(
	ctx context.Context, req api.BalancerRequest, answer func(api.BalancerQuestion) (done bool, text string),
) error {
	return c.AnswerBalancer(ctx, req, func(q api.BalancerQuestion) (a api.BalancerAnswer) {
		a.Done, a.Text = answer(q)
		return a
	})
}

// AnswerBalancer announces a load balancer, and answers the agent's questions until ctx or the
// connection ends. Unlike in ServeBalancer, the function answer builds the whole BalancerAnswer.
// AnswerBalancer only fills in Name and ID.
func (c *Client) AnswerBalancer(
	ctx context.Context, req api.BalancerRequest, answer func(api.BalancerQuestion) api.BalancerAnswer,
) error {
	decode := func(body []byte) (q api.BalancerQuestion, ok, last bool) {
		err := frame.Decode(body, &q)
		return q, err == nil, false
	}
	questions, err := subscribe(ctx, c, api.CommandBalancer, req, eventQueue, decode)
	if err != nil {
		return err
	}
	defer func() { _ = questions.Close() }()

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case q, open := <-questions.C():
			if !open {
				return cmp.Or(questions.Err(), ErrClosed)
			}

			a := answer(q)
			a.Name = req.Name
			a.ID = q.ID
			if _, err := call[api.Done](ctx, c, api.CommandBalancerAnswer, a); err != nil {
				return err
			}
		}
	}
}

// BalancerForget makes updates no longer wait for the load balancers of a member. It is an error if
// none is known. A load balancer that is connected to its agent is announced again.
func (c *Client) BalancerForget(ctx context.Context, node string) (api.BalancerForgetResponse, error) {
	return call[api.BalancerForgetResponse](ctx, c, api.CommandBalancerForget, api.BalancerForgetRequest{Node: node})
}
