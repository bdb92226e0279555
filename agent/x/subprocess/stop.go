package subprocess

import (
	"context"
	"os/exec"
	"runtime"
	"sync"

	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// A group is a command with the programs that it starts.
type group struct {
	ctx   context.Context
	ready chan struct{} // closed when tree is set
	tree  *proctree.Tree
}

// startGroup starts a command that was made with ctx, in a process group of its own. When ctx ends,
// cmd.Wait returns only after the processes have ended, or got SIGKILL.
func startGroup(ctx context.Context, cmd *exec.Cmd) (*group, error) {
	g := &group{ctx: ctx, ready: make(chan struct{})}
	keepQuotes(cmd)
	proctree.Detach(cmd)
	cmd.Cancel = func() error {
		<-g.ready
		wait := g.stop()
		wait()
		return nil
	}

	if err := start(cmd); err != nil {
		return nil, err
	}
	g.tree = proctree.New(ctx, cmd.Process.Pid)
	close(g.ready)
	return g, nil
}

// stopping is the set of stops in progress, which may yet have to send SIGKILL. Each key is a channel
// that is closed at the end of its stop.
var stopping sync.Map

// stop begins to stop the processes. wait returns when they have ended, or got SIGKILL.
func (g *group) stop() (wait func()) {
	done := make(chan struct{})
	stopping.Store(done, nil)
	go func() {
		g.tree.Stop(proctree.Grace)
		stopping.Delete(done)
		close(done)
	}()
	return func() { <-done }
}

// stopRest begins to stop what a command that has exited has left behind.
func (g *group) stopRest() {
	// On Windows, the ID of the command may already be that of another process.
	if runtime.GOOS != "windows" && !g.tree.Stopped() {
		g.stop()
	}
}

// awaitStops returns when no group waits for SIGKILL.
func awaitStops() {
	// Include the commands whose context has just ended.
	running.Range(func(key, _ any) bool {
		if g := key.(*Process).group; g.ctx.Err() != nil && !g.tree.Stopped() {
			g.stop() // os/exec is about to call Cancel
		}
		return true
	})

	stopping.Range(func(done, _ any) bool {
		<-done.(chan struct{})
		return true
	})
}
