package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// exampleLimit is the maximum duration of an example.
const exampleLimit = 8 * time.Minute

// Example is a cluster that shows something step by step.
type Example struct {
	*Stage
	LB     *Agent            // the agent beside the load balancer; see StartLB
	Agents map[string]*Agent // the other agents, by name
	Keep   bool              // leave all programs running at the end
}

// Main is the main function of an example with this name, which requires these programs. At the end, it
// stops all programs that the example started. If run fails, it prints the reason and the logs, and exits
// with 1.
func Main(name string, programs []string, run func(context.Context, *Example) error) {
	bin := flag.String("bin", "bin", "directory with the programs that `make build` builds")
	flag.Parse()

	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(interrupted, exampleLimit)
	err := runExample(ctx, *bin, programs, run)
	if err != nil && interrupted.Err() != nil {
		err = errors.New("interrupted; everything it started is stopped")
	}
	cancel()
	stop()

	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

// runExample checks that the required programs are installed, and calls run on a new stage. If run
// fails before ctx ends, it prints the last log lines of each running program. It closes the stage
// unless run has succeeded and set Keep.
func runExample(ctx context.Context, bin string, programs []string, run func(context.Context, *Example) error) error {
	for _, program := range programs {
		if _, err := LookPath(program); err != nil {
			return fmt.Errorf("%s is not on the PATH", program)
		}
	}

	stage, err := New(bin)
	if err != nil {
		return err
	}
	e := &Example{Stage: stage, Agents: map[string]*Agent{}}
	defer func() {
		if err != nil || !e.Keep {
			stage.Close()
		}
	}()

	err = run(ctx, e)
	if err != nil && ctx.Err() == nil {
		for _, p := range e.Processes() {
			e.Say("\n-- %s\n%s", p.Name, LastLines(p.Log(), 8))
		}
	}
	return err
}

// StartLB starts the agent beside the load balancer.
func (e *Example) StartLB(ctx context.Context) (err error) {
	e.LB, err = e.StartAgent(ctx, AgentConfig{Name: "lb"})
	return err
}

// Steps runs the steps in order, until one fails.
func Steps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Say prints a line.
func (e *Example) Say(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// Join starts an agent with these flags and joins it to the agent of StartLB.
func (e *Example) Join(ctx context.Context, name string, args ...string) (err error) {
	e.Agents[name], err = e.StartAgent(ctx, AgentConfig{Name: name, Args: append(args, "-join="+e.LB.Gossip)})
	return err
}

// Answered waits until exactly these members answer the clients.
func (e *Example) Answered(ctx context.Context, l *load.Load, names ...string) error {
	err := AnsweredBy(ctx, l, names...)
	if err == nil {
		e.Say("Clients are answered by %s.", strings.Join(names, ", "))
	}
	return err
}

// WriteFirst writes the file of gossip-lbsync for a balancer that requires it to start.
func (s *Stage) WriteFirst(ctx context.Context, config string) error {
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()
	r, err := s.Run(ctx, nil, "gossip-lbsync", "once", "-no-reload", "-config", config)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("gossip-lbsync once: exit code %d: %s", r.Code, r.Stderr)
	}
	return err
}

// Follow starts gossip-lbsync and waits until all its targets are in sync.
func (s *Stage) Follow(ctx context.Context, config string) error {
	p, err := s.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", config)
	if err != nil {
		return err
	}
	return s.InSync(ctx, config, p)
}
