package kvhandler

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/proctree"
	"github.com/gossip/gossip/agent/x/safefile"
)

const (
	// Processes that got SIGKILL have dyingTime to end before they are reported.
	dyingTime = 250 * time.Millisecond
	// survivorPoll is the time between two updates of that report.
	survivorPoll = 5 * time.Second
)

// scriptFile exists while a script runs, so that the next run of the agent does not start another
// beside it. It need not survive a crash of the host.
type scriptFile struct {
	Key   string          `json:"key"`
	Stamp kv.Stamp        `json:"stamp"`
	Tree  proctree.Record `json:"tree"`
}

// scriptPath returns "" without a directory.
func (w *worker) scriptPath() string {
	if w.cfg.Dir == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(w.spec.Text))
	return filepath.Join(w.cfg.Dir, fmt.Sprintf("handler-%x.json", sum[:8]))
}

// watch returns a context whose script is noted in the worker and its file.
func (w *worker) watch(ctx context.Context, key string, stamp kv.Stamp) context.Context {
	return proctree.WithWatcher(ctx, func(tree *proctree.Tree) {
		w.tree.Store(tree)
		if err := w.saveScript(key, stamp, tree); err != nil {
			w.cfg.Log.Warn("after a restart, the agent would not wait for this script", "script", w.spec.Command, "err", err)
		}
	})
}

// saveScript replaces the scriptFile in one step, because the agent can be killed at any moment. It
// does not sync: a slow disk would delay the signals that stop the script.
func (w *worker) saveScript(key string, stamp kv.Stamp, tree *proctree.Tree) error {
	path := w.scriptPath()
	if path == "" {
		return nil
	}
	w.fileMu.Lock()
	defer w.fileMu.Unlock()
	data, err := json.Marshal(scriptFile{key, stamp, tree.Record()})
	if err != nil {
		return err
	}
	return safefile.Write(path, data, safefile.Options{Mode: 0o600, NoSync: true})
}

// awaitSurvivors cleans up after a script, and removes the scriptFile that records its processes.
//
// If the agent has stopped the script, as after a timeout, some processes may have survived. They
// could undo the work of the next script, so it waits for their end, and shows the handler as stuck.
// If the worker shuts down during that wait, the file stays for adopt.
func (w *worker) awaitSurvivors(key string) {
	tree := w.tree.Swap(nil)
	if tree == nil {
		return
	}
	defer w.block("", notStuck) // clears the reason that the loop sets

	for wait := dyingTime; tree.Stopped(); wait = survivorPoll {
		ctx, cancel := context.WithTimeout(w.life, wait)
		ended := tree.Await(ctx)
		cancel()
		if ended {
			break
		}
		if w.life.Err() != nil {
			return
		}

		var pids []string
		for _, pid := range tree.Survivors() {
			pids = append(pids, strconv.Itoa(pid))
		}
		text := "its script was stopped, but these processes still run: " + phrase.Some(pids)
		w.block(text, isStuck)
		if wait == dyingTime { // log only the first time
			w.cfg.Log.Error("the handler of an entry waits; "+text, "key", key, "script", w.spec.Command)
		}
	}

	w.tree.Store(nil)
	_ = os.Remove(w.scriptPath()) // a file that remains names no running process
}

// Values for the parameter stuck of block.
const (
	isStuck  = true
	notStuck = false
)

// block sets why the worker starts no script, and whether that is a fault.
func (w *worker) block(why string, stuck bool) {
	w.mu.Lock()
	w.blocked = why
	w.stuck = stuck
	w.mu.Unlock()
	w.cfg.changes.notify()
}

// adopt waits for a script that an earlier run of the agent has left running, and stops it like one
// of its own. Its result is unknown, so its entry is handled again.
func (w *worker) adopt() {
	data, err := os.ReadFile(w.scriptPath())
	if err != nil {
		return
	}
	var file scriptFile
	if err := json.Unmarshal(data, &file); err != nil {
		return
	}

	ctx, kill := context.WithCancelCause(w.life)
	defer kill(nil)
	tree := proctree.Find(w.watch(ctx, file.Key, file.Stamp), file.Tree)
	if tree == nil { // the script has ended
		_ = os.Remove(w.scriptPath())
		return
	}

	t := w.resumeTask(file, kill)
	why := fmt.Sprintf("its script from before the restart of the agent still runs, as process %d", file.Tree.Leader.PID)
	w.block(why, notStuck)

	// Wait for its end. Stop it after the timeout or a Kill, or if the earlier run had begun to
	// stop it.
	if w.cfg.Timeout > 0 {
		timeout := time.AfterFunc(w.cfg.Timeout, func() { kill(nil) })
		defer timeout.Stop()
	}
	ended := false
	if !tree.Stopped() {
		ended = tree.Await(ctx)
	}
	if !ended {
		if w.life.Err() != nil {
			return // the worker stops, and leaves the script running
		}
		tree.Stop(proctree.Grace)
	}
	w.tree.Store(tree)
	w.awaitSurvivors(t.key)

	w.mu.Lock()
	defer w.mu.Unlock()
	// This result has the zero stamp, which matches no entry. So the key is handled again.
	t.Result = Result{State: Done}
	w.running = nil
}

// resumeTask makes the script of an earlier run the running task, so that Status shows it and Kill
// reaches it.
func (w *worker) resumeTask(file scriptFile, kill context.CancelCauseFunc) *task {
	t := &task{key: file.Key, seen: true, Result: Result{Stamp: file.Stamp, State: Running}}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.tasks[t.key] = t
	w.running = t
	w.kill = kill
	w.begun++
	return t
}
