//go:build linux

package bench

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/export"
)

// run runs a command of the cluster's program, such as "kv put", against an agent.
func (c *cluster) run(a *agent, command string, args ...string) error {
	words := append(strings.Fields(command), "-rpc-addr="+a.rpcAddr.String())
	cmd := exec.CommandContext(c.ctx, c.kind.path, append(words, args...)...) //nolint:gosec // the measured program
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return nil
}

// testHandlers measures events with default options, from the command to the last handler.
func (b *bench) testHandlers() error {
	const events = 15
	// Each handler adds one byte to the file of its event.
	kind := agentKind{flags: []string{`-event-handler=user=echo >>"` + b.dir + `/$SERF_USER_EVENT"`}}

	return inTurn(b.gossipAndSerf(kind), b.withCluster(b.set.small, func(c *cluster) error {
		what := fmt.Sprintf("a default event, from the command to the last of %d handlers, %d times", len(c.agents), events)
		for i := range events {
			name := fmt.Sprintf("handled-%d-%d", c.id, i)
			began := time.Now()
			if err := c.run(c.random(), "event", name); err != nil {
				return err
			}
			c.awaitSize(filepath.Join(c.dir, name), len(c.agents))
			c.add(what, "ms", relative(0.2, serf), ms(time.Since(began)))
			c.sleep(time.Second)
		}
		return nil
	}))
}

// awaitSize waits until a file has this size, for at most deliveryTimeout.
func (b *bench) awaitSize(path string, size int) {
	for began := time.Now(); time.Since(began) < deliveryTimeout; b.sleep(time.Millisecond) {
		if info, err := os.Stat(path); err == nil && info.Size() >= int64(size) {
			return
		}
	}
}

// testWrites times writes with default settings. The two versions alternate. Each trial has new
// agents, because an import uses up the rate of writes for a long time.
func (b *bench) testWrites() error {
	trial := besideLastRelease(func(b *bench) error {
		return b.withCluster(3, func(c *cluster) error {
			return untilError(c.singleWrites, c.importMany)
		})(b.gossip(agentKind{}))
	})

	for range b.set.trials {
		if err := trial(b); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) singleWrites() error {
	var commands, requests []float64
	for i := range 100 {
		began := time.Now()
		if err := c.run(c.agents[0], "kv put", fmt.Sprint("command/", i), "value"); err != nil {
			return err
		}
		commands = append(commands, ms(time.Since(began)))

		began = time.Now()
		if _, err := c.write(c.agents[1], fmt.Sprint("request/", i), []byte("value")); err != nil {
			return err
		}
		requests = append(requests, ms(time.Since(began)))
		c.sleep(10 * time.Millisecond)
	}

	c.add("three agents: the command `kv put`", "ms", relative(1.3, lastRelease), median(commands))
	c.add("three agents: a write over RPC", "ms", noTarget, median(requests))
	return nil
}

func (c *cluster) importMany() error {
	entries := func(yield func(api.Entry) bool) {
		for i := range 5000 {
			if !yield(api.Entry{Key: fmt.Sprint("import/", i), Value: make([]byte, 100)}) {
				return
			}
		}
	}
	var text bytes.Buffer
	if err := export.Write(&text, entries); err != nil {
		return err
	}
	file := filepath.Join(c.dir, "import.json")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		return err
	}

	began := time.Now()
	if err := c.run(c.agents[2], "kv import", file); err != nil {
		return err
	}
	c.add("three agents: the command `kv import`, with 5,000 entries", "ms", relative(1.3, lastRelease), ms(time.Since(began)))
	return nil
}
