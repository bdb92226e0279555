package programs_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/examples/internal/harness"
)

// startAgent starts an agent that must run until kill or exitCode.
func (m *mix) startAgent(c harness.AgentConfig) *harness.Agent {
	m.Helper()
	a := startAgent(m.ctx, m.T, m.stage, c)
	m.running = append(m.running, a.Process)
	return a
}

// launch starts a program that must run until exitCode.
func (m *mix) launch(name, program string, args ...string) *harness.Process {
	m.Helper()
	p := must(m.stage.Start(name, program, args...))(m.T)
	m.running = append(m.running, p)
	return p
}

// eventually waits until the condition holds. It fails at once if a program ends unexpectedly.
func (m *mix) eventually(condition func() error) {
	m.Helper()
	if err := harness.Eventually(m.ctx, condition, m.running...); err != nil {
		m.Fatal(err)
	}
}

// exitCode waits until a program ends.
func (m *mix) exitCode(p *harness.Process) int {
	m.Helper()
	m.running = slices.DeleteFunc(m.running, func(other *harness.Process) bool { return other == p })
	m.eventually(func() error {
		if p.Running() {
			return fmt.Errorf("%s still runs", p.Name)
		}
		return nil
	})
	return p.Code()
}

func (m *mix) kill(a *harness.Agent) {
	m.Helper()
	a.Kill()
	m.exitCode(a.Process)
}

// limited returns the context for one command.
func (m *mix) limited() context.Context {
	ctx, cancel := context.WithTimeout(m.ctx, harness.WaitLimit)
	m.Cleanup(cancel)
	return ctx
}
