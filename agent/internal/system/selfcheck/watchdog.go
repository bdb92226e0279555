// Package selfcheck finds a part of the agent that hangs, and keeps the stacks of hangs and crashes.
//
// memberlist answers probes, and readers take no lock. Without these timers, an agent with a blocked
// part would stay alive and ready, and give outdated answers until an operator restarts it.
//
// systemd only detects a frozen process. It cannot tell a busy agent from a blocked one, so each
// tick feeds its watchdog, also during a slow pass. The statistics list a hang as a wait and return
// no error, because watchers read from them which commands the agent has.
package selfcheck

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
)

const (
	interval = 5 * time.Second
	// maxLate is how late a tick may be. After more, the process was paused or starved, and the
	// interval does not count.
	maxLate = time.Second
	// A part that is blocked for reportAfter hangs. After exitAfter, Config.Exit is called.
	reportAfter = 20 * time.Second
	exitAfter   = time.Minute
	// jitter keeps agents that hang on the same input from restarting together.
	jitter = 15 * time.Second
	// saveWait limits the wait for Config.Save.
	saveWait = 2 * time.Second
)

const (
	// frozenLimit is the time without a tick after which the process has not run for 90 s.
	frozenLimit = 90*time.Second + interval
	// starvedLimit applies for starvedTime after a tick was missed, or the start took that long. With
	// 200 busy processes on one core, the ticks of a healthy agent were 98 s apart.
	starvedLimit = 10 * time.Minute
	starvedTime  = time.Minute
)

// Part is a part of the agent.
type Part struct {
	Name string
	// Pass returns unless the part is blocked. It must not wait for a disk, a peer or a script, even
	// through a lock: a stalled shared disk would restart all agents.
	Pass func()
}

// Config sets up a Watchdog.
type Config struct {
	// Parts come after the parts that they wait for, so that the first blocked one is the cause.
	Parts []Part
	// Progress has a counter for each part with a queue, by name. While it rises, the part is only busy.
	Progress map[string]func() uint64
	// Save records a hang when it is reported, and again before Exit. It may block.
	Save func(hang error)
	// Began is when the agent began to start.
	Began time.Time
	// Feed is called at each tick, with the time that a supervisor should wait for the next call. Exit
	// is called when a hang has lasted. Both may be nil.
	Feed func(limit time.Duration)
	Exit func(hang error)
}

// Watchdog finds a blocked part by calling Part.Pass of each part in turn; that is one pass. The
// zero value reports no hang. Safe for concurrent use.
type Watchdog struct {
	at   atomic.Pointer[Part] // where the pass is; nil between passes
	hang atomic.Pointer[error]
}

// Err returns an error that names the part that hangs, or nil.
func (w *Watchdog) Err() error {
	if hang := w.hang.Load(); hang != nil {
		return *hang
	}
	return nil
}

// Start watches the agent for hangs until the group ends. At each interval, a goroutine makes a
// pass: it visits each part of the agent in turn. If it is stuck in one part without progress, Err
// reports a hang after reportAfter, and Config.Exit is called after about exitAfter.
func (w *Watchdog) Start(g *life.Group, cfg Config) {
	limit := exitAfter + rand.N(jitter).Truncate(interval) //nolint:gosec // spreads restarts
	s := stall{looked: time.Now()}
	pace := pace{due: cfg.Began}
	feed := func() {
		if cfg.Feed != nil {
			cfg.Feed(pace.limit(time.Now()))
		}
	}
	feed()

	g.Every(interval, func(time.Time) {
		feed() // also during a slow pass, or the supervisor would end a busy agent

		at := w.startOrLocatePass(g, &cfg)

		// s.length is how long the pass has been stuck. counted means that this tick has added to it.
		counted := s.observe(time.Now(), at)
		if s.length < reportAfter {
			w.hang.Store(nil)
			return
		}
		hang := fmt.Errorf("this agent hangs: its %s has been blocked for %v", at.part.Name, s.length)
		w.hang.Store(&hang)

		// Save once when the hang is first reported, and once before the exit.
		atThreshold := s.length == reportAfter || s.length == limit
		if !counted || !atThreshold {
			return
		}
		saveHang(g, cfg.Save, hang)
		if s.length == limit && cfg.Exit != nil {
			cfg.Exit(hang)
		}
	})
}

// startOrLocatePass returns how far the running pass is. If none runs, it starts one and returns the
// zero position.
func (w *Watchdog) startOrLocatePass(g *life.Group, cfg *Config) position {
	at := position{part: w.at.Load()}
	if at.part == nil {
		w.at.Store(&cfg.Parts[0]) // so that no second pass starts
		g.Go(func() { w.pass(cfg.Parts) })
	} else if progress := cfg.Progress[at.part.Name]; progress != nil {
		at.progress = progress()
	}
	return at
}

// saveHang calls save, which may block, and waits for it up to saveWait.
func saveHang(g *life.Group, save func(hang error), hang error) {
	saved := make(chan struct{})
	g.Go(func() {
		save(hang)
		close(saved)
	})
	select {
	case <-saved:
	case <-time.After(saveWait):
	}
}
func (w *Watchdog) pass(parts []Part) {
	for i := range parts {
		w.at.Store(&parts[i])
		parts[i].Pass()
	}
	w.at.Store(nil)
}

// pace notices that the process is starved.
type pace struct{ due, starvedUntil time.Time }

// limit is called at each tick. It returns how long the next one may take.
func (p *pace) limit(now time.Time) time.Duration {
	if now.Sub(p.due) > interval {
		p.starvedUntil = now.Add(starvedTime)
	}
	p.due = now.Add(interval)
	if now.Before(p.starvedUntil) {
		return starvedLimit
	}
	return frozenLimit
}

// position is how far a pass has come.
type position struct {
	part     *Part
	progress uint64
}

// stall measures how long a pass has had one position while the process ran.
type stall struct {
	at     position
	looked time.Time
	length time.Duration
}

// observe is called at each tick. It reports whether the stall has grown.
func (s *stall) observe(now time.Time, at position) bool {
	if at != s.at {
		s.length = 0
	}
	counts := at.part != nil && (now.Sub(s.looked)-interval).Abs() <= maxLate
	if counts {
		s.length += interval
	}
	s.at = at
	s.looked = now
	return counts
}
