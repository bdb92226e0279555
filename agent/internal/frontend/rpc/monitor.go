package rpc

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/logs"
)

// startMonitor streams log lines: first the recent ones that the log has kept, then new ones. The
// stream starts after the answer is written. A slow client loses lines, which is logged.
func (c *conn) startMonitor(seq uint64, req api.MonitorRequest) answer {
	ring, err := c.backend.Log()
	if err != nil {
		return answer{err: err}
	}
	level, err := logs.ParseLevel(req.LogLevel)
	if err != nil {
		return answer{err: err} // Serf's text
	}

	ctx, st, err := c.addStream(seq, logMonitor)
	if err != nil {
		return answer{err: err}
	}
	lines := ring.Subscribe(level)

	return answer{afterReply: func() {
		c.tasks.Go(func() {
			defer c.removeStream(seq, st)
			defer lines.Close()

			drops := dropLog{conn: c, what: "logs"}
			for {
				select {
				case line := <-lines.C():
					if !c.sendRecord(seq, api.LogRecord{Log: line}) {
						return
					}
					newlyDropped := lines.Dropped() - drops.lost
					drops.add(newlyDropped)
				case <-ctx.Done():
					return
				}
			}
		})
	}}
}
