package source

import (
	"context"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// queryName is the name of the gossip queries between gossip-lbsync processes.
const queryName = "lbsync-permit"

// Peers exchanges queries with all other gossip-lbsync processes in the cluster, through a gossip
// or Serf agent.
type Peers struct{ cfg client.Config }

// Queries returns Peers that use the configured agent.
func Queries(cfg config.Source) *Peers {
	return &Peers{clientConfig(cfg)}
}

// Ask sends a question as a query to all gossip-lbsync processes that run Serve, including this
// one. It returns the answers that arrive within the given time.
func (p *Peers) Ask(ctx context.Context, question []byte, within time.Duration) ([][]byte, error) {
	c, err := client.Dial(ctx, p.cfg)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()

	q, err := c.Query(ctx, api.QueryRequest{Name: queryName, Payload: question, Timeout: within})
	if err != nil {
		return nil, err
	}
	defer func() { _ = q.Close() }()

	var answers [][]byte
	for {
		select {
		case rec, ok := <-q.C():
			if !ok || rec.Type == api.QueryRecordDone {
				return answers, q.Err()
			}
			if rec.Type == api.QueryRecordResponse {
				answers = append(answers, rec.Payload)
			}
		case <-ctx.Done():
			return answers, ctx.Err()
		}
	}
}

// Serve answers questions with the results of answer until the connection ends. nil means no
// answer.
func (p *Peers) Serve(ctx context.Context, answer func(question []byte) []byte) error {
	c, err := client.Dial(ctx, p.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	events, err := c.Stream(ctx, "query:"+queryName)
	if err != nil {
		return err
	}

	for {
		select {
		case ev, ok := <-events.C():
			if !ok {
				return fmt.Errorf("the agent ended the stream: %w", events.Err())
			}
			q, isQuery := ev.(*api.QueryEventRecord)
			if !isQuery {
				continue
			}
			if reply := answer(q.Payload); reply != nil {
				if err := c.Respond(ctx, q.ID, reply); err != nil && ctx.Err() == nil {
					return err
				}
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
