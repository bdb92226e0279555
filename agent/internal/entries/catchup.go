package entries

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

const (
	// The modification time of catchUpFile is when the host last took traffic. While the host waits for its
	// handlers, the file has the oldest version that it has missed, so that a restart does not end the wait.
	catchUpFile = "catch-up"
	heartbeat   = time.Second
	// After restartTime without an agent, the other members have taken the host out of traffic.
	restartTime = 3 * time.Second
	// attemptWait limits the wait for the first attempts of handlers.
	attemptWait = 2 * time.Minute
	// catchUpPause is the minimum time between two looks at all handlers.
	catchUpPause = 20 * time.Millisecond
)

// heldTime is the modification time of catchUpFile while the host takes no traffic.
var heldTime = time.Unix(0, 0)

// HoldReason is how each reason of a CatchUp begins.
const HoldReason = "waits for its entry handlers"

// Traffic takes the services of this agent out of traffic, and back.
type Traffic interface {
	Hold(reason string)
	EndHold(recheck bool)
	// HoldAlone reports whether one service waits for the handlers of a key, so that the host need
	// not. If the host has missed the entry, it begins that wait where possible.
	HoldAlone(key string, missed bool) bool
}

// CatchUp keeps a host out of traffic from the start of its agent until its handlers have succeeded
// with the entries that it has missed. A failure with an entry that it had before does not count:
// otherwise one broken handler and a restart of all agents would take all hosts out.
//
// That is the rule of await_entry_handlers = true. catchup_bounded.go has the default.
//
// Its tests are in node/catchup_test.go.
type CatchUp struct {
	store   *Store
	traffic Traffic
	path    string              // "" without a directory
	had     map[string]kv.Stamp // the entries that the host had when the agent started
	behind  bool                // the host has missed entries, and its handlers have not caught up
	oldest  kv.Version          // the oldest version that was missed, if behind
	reason  string              // of the present hold; "" if there has been none
	// attemptDeadline ends the wait for the first attempts of handlers. It is zero if the agent has
	// merely restarted.
	attemptDeadline time.Time
	heldAtStart     bool
	bounded         bool // it waits only for first attempts
}

// NewCatchUp takes the services out of traffic, unless the agent has merely restarted: it was away
// so briefly that the host still takes traffic. Call it before the agent meets other members, and
// then call Run.
//
// published means that the store has instances of this agent from its last run. withdrawn means that
// the store has none, although the agent has services.
func (s *Store) NewCatchUp(traffic Traffic, published, withdrawn bool) *CatchUp {
	c := s.newCatchUp(traffic)
	restarted := published // without a file of the last run, nothing else is known
	if lastTraffic, found := c.loadLastRun(); found {
		restarted = !c.behind && !withdrawn && time.Since(lastTraffic).Abs() <= restartTime
	}

	if !restarted {
		c.holdAtStart()
	}
	return c
}

func (s *Store) newCatchUp(traffic Traffic) *CatchUp {
	c := &CatchUp{store: s, traffic: traffic, had: map[string]kv.Stamp{}}
	all, _ := s.Watch("").Poll()
	for _, e := range all {
		c.had[e.Key] = e.Stamp()
	}
	if s.cfg.Dir != "" {
		c.path = filepath.Join(s.cfg.Dir, catchUpFile)
	}
	return c
}

func (c *CatchUp) holdAtStart() {
	c.heldAtStart = true
	c.attemptDeadline = time.Now().Add(attemptWait)
	c.save()
	c.hold(HoldReason)
}

// loadLastRun sets c.behind and c.oldest from the catchUpFile. If the host was behind in the last
// run, the file contains the oldest version that it had missed. Otherwise the file is empty, and its
// time shows when the host last took traffic. A run without catch-up leaves no file.
func (c *CatchUp) loadLastRun() (lastTraffic time.Time, found bool) {
	info, err := os.Stat(c.path)
	if err != nil {
		return time.Time{}, false
	}

	content, _ := os.ReadFile(c.path)
	oldest, _ := strconv.ParseUint(string(content), 10, 64) // if it is damaged, all entries count
	c.behind = info.Size() > 0
	c.oldest = kv.Version(oldest)
	return info.ModTime(), true
}

// HeldAtStart reports whether the hold began with this run of the agent.
func (c *CatchUp) HeldAtStart() bool { return c.heldAtStart }

// Run ends the hold when the handlers have caught up. It returns when ctx ends.
func (c *CatchUp) Run(ctx context.Context) {
	await := c.await
	if c.bounded {
		await = c.awaitAttempts
	}
	if !await(ctx) {
		return
	}

	c.behind = false
	c.save()
	if c.reason != "" {
		c.store.log.Info("the wait for the entry handlers has ended; the services take traffic")
		// A bounded wait must not last until the next report to a ttl check.
		recheck := !c.bounded && c.store.handlers.Ran()
		c.traffic.EndHold(recheck)
	}
	c.beat(ctx)
}

// MarkCaughtUp replaces a CatchUp if a reload turns it on, so that the next start knows how long the
// agent was away. It returns when ctx ends.
func (s *Store) MarkCaughtUp(ctx context.Context) {
	if s.cfg.Dir != "" {
		c := &CatchUp{store: s, path: filepath.Join(s.cfg.Dir, catchUpFile)}
		c.save()
		c.beat(ctx)
	}
}

// beat records once in each heartbeat that the host takes traffic, and a last time when ctx ends.
func (c *CatchUp) beat(ctx context.Context) {
	for c.path != "" {
		c.touch(time.Now())
		if ctx.Err() != nil {
			return
		}
		_ = life.Sleep(ctx, heartbeat)
	}
}

// await waits until the store is ready and the handlers have caught up. While the host is held out
// of traffic, it keeps the reason that users see up to date. It reports false if ctx ends first.
func (c *CatchUp) await(ctx context.Context) bool {
	for {
		snap, members := c.store.cfg.View.Watch()
		results := c.store.handlers.Changed()

		// Ask for readiness first. In the other order, entries that arrive between the two calls
		// would make the store ready without counting as unhandled.
		notReadyErr := c.store.Ready()
		open := c.blockingEntries()

		switch {
		case len(open) > 0:
			c.holdFor(open, snap)
		case notReadyErr == nil:
			return true
		case c.reason != "": // the host is out of traffic, and stays out until the store is ready
			c.hold(HoldReason + ": " + phrase.Cut(notReadyErr.Error(), maxHandlerOutput))
		default: // after a mere restart, the host takes traffic while the store gets ready
			c.touch(time.Now())
		}

		if !awaitChange(ctx, members, results) {
			return false
		}
	}
}

// AwaitCaughtUp waits until the agent has the entries of its cluster, and the handlers of a key have
// succeeded with it. A service waits meanwhile, so they ignore their splay. It reports false if ctx ends
// before.
func (s *Store) AwaitCaughtUp(ctx context.Context, key string) bool {
	for {
		_, members := s.cfg.View.Watch()
		results := s.handlers.Changed()
		if s.Ready() == nil && s.Handled(key) {
			return true
		}
		s.handlers.SkipSplay(key)
		if !awaitChange(ctx, members, results) {
			return false
		}
	}
}

// awaitChange waits for a change of the members or of the results of handlers, at most for a
// heartbeat, and then for catchUpPause. It reports false if ctx has ended.
func awaitChange(ctx context.Context, members, results <-chan struct{}) bool {
	select {
	case <-members:
	case <-results:
	case <-time.After(heartbeat):
	case <-ctx.Done():
	}
	return life.Sleep(ctx, catchUpPause) == nil
}

// blockingEntries returns the unhandled entries that keep the host out of traffic. It also saves
// the oldest version that the host has missed, so that the wait continues after a restart.
func (c *CatchUp) blockingEntries() (list []kvhandler.Open) {
	wasBehind := c.behind
	savedOldest := c.oldest

	for _, o := range c.store.handlers.Open() {
		// The host has missed an entry that has changed since the agent started, or that is at least
		// as new as the oldest version known to be missed, which may be from the last run.
		stamp := c.store.Get(o.Key).Stamp()
		changedSinceStart := !stamp.Matches(c.had[o.Key])
		missedEarlier := wasBehind && stamp.Version >= savedOldest
		missed := changedSinceStart || missedEarlier
		if c.traffic.HoldAlone(o.Key, missed) {
			continue // a single service waits for this key, so the whole host need not
		}

		if missed {
			list = append(list, o)
			if !c.behind || stamp.Version < c.oldest {
				c.behind = true
				c.oldest = stamp.Version
			}
		} else if !o.Failed && time.Now().Before(c.attemptDeadline) {
			// The host had this entry, so it waits only for the first attempt of the handler.
			list = append(list, o)
		}
	}

	if c.behind != wasBehind || c.oldest != savedOldest {
		c.save()
	}
	return list
}

// describeHold returns the reason of a hold. All readers see it, so it lacks the output of
// handlers.
func describeHold(open []kvhandler.Open) string {
	failedKey := ""
	for _, o := range open {
		if o.Failed {
			failedKey = max(failedKey, o.Key)
		}
	}

	hasOtherKey := func(o kvhandler.Open) bool { return o.Key != open[0].Key }
	switch {
	case failedKey != "":
		return fmt.Sprintf("%s: that of %q fails; '%s' with this key shows why",
			HoldReason, phrase.Cut(failedKey, maxHandlerCommand), suggest.Command("gossip kv status"))
	case !slices.ContainsFunc(open, hasOtherKey):
		return fmt.Sprintf("%s: that of %q has not finished", HoldReason, phrase.Cut(open[0].Key, maxHandlerCommand))
	}
	return HoldReason
}

// holdFor keeps the host out of traffic for the handlers of some entries. A splay would only prolong
// the time in which its services are missing, so the handlers ignore it. A host without services loses
// nothing by the wait, and keeps its splay.
func (c *CatchUp) holdFor(open []kvhandler.Open, snap *view.Snapshot) {
	c.hold(describeHold(open))

	var splayed []string
	for _, o := range open {
		if o.Splayed {
			splayed = append(splayed, o.Key)
		}
	}
	if len(splayed) > 0 && hasServices(snap) {
		c.store.handlers.SkipSplay(splayed...)
	}
}

// hasServices reports whether this host has an instance, also by a tag.
func hasServices(snap *view.Snapshot) bool {
	self, found := snap.Member(snap.Local)
	if !found {
		return false
	}
	instances, _ := self.Instances() // an invalid tag is no instance
	return len(instances) > 0
}

func (c *CatchUp) hold(reason string) {
	if c.reason == "" {
		c.store.log.Info("the services take no traffic until the entry handlers have caught up")
	}
	if reason != c.reason {
		c.reason = reason
		c.traffic.Hold(reason)
	}
}

// save writes the file of a host that takes no traffic.
func (c *CatchUp) save() {
	if c.path == "" {
		return
	}
	var content []byte
	if c.behind {
		content = strconv.AppendUint(nil, uint64(c.oldest), 10)
	}
	if err := safefile.Write(c.path, content, safefile.Options{}); err != nil {
		c.store.log.Warn("cannot save whether the entry handlers have caught up", "err", err)
	}
	c.touch(heldTime)
}

// touch sets the modification time of the file. It ignores errors: the next start then holds the
// services for a moment.
func (c *CatchUp) touch(at time.Time) { _ = os.Chtimes(c.path, at, at) }
