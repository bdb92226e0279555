package provider

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/gossip/gossip/agent/api"
)

// This file decides whether the members have applied an entry that was written.

// entryPoll is the time between two results while no handler of an entry has succeeded.
const entryPoll = time.Second

// States of an api.KVHandler.
const (
	entryHandlerDone   = "done"
	entryHandlerFailed = "failed"
)

// awaitAll waits until all live members have applied the entry, as the argument wait demands. It
// reports whether they have.
func (c *entryChange) awaitAll(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()
	key := c.write.Key
	status, err := c.agent.EntryStatus(ctx, key, c.plan.version(), limit)
	if err == nil {
		err = checkEntryStatus(status, c.plan.version())
	}
	if err != nil {
		c.diags.AddAttributeError(path.Root("wait"), "The entry was written, but not all members have applied it",
			explain(err)+"\n\nThe entry remains, and members that return get it. "+adviceKVStatus(key))
		return false
	}
	addEntryWarnings(c.diags, key, c.plan.version(), status)
	return true
}

// checkEntryStatus returns an error that lists the members that do not have this version of the
// entry, or whose handlers have not succeeded.
func checkEntryStatus(status api.KVStatusResponse, version uint64) error {
	if !hasVersion(status, version) {
		return fmt.Errorf("the entry was changed again while waiting; it no longer has version %d", version)
	}
	if status.OK {
		return nil
	}
	if status.Rollout != nil {
		return fmt.Errorf("rollout %s of another value is %s", status.Rollout.ID, status.Rollout.State)
	}
	if status.Isolated != "" {
		return fmt.Errorf("the agent may not reach all members: %s", status.Isolated)
	}

	var lines []string
	for _, m := range status.Members {
		var problems []string
		if reason := lacksEntry[m.Status]; reason != "" {
			problems = append(problems, reason)
		}
		for _, h := range m.Handlers {
			if h.State != entryHandlerDone {
				problems = append(problems, describeHandler(h))
			}
		}
		if len(problems) > 0 {
			lines = append(lines, "\n  - "+m.Name+": "+strings.Join(problems, "; "))
		}
	}
	return fmt.Errorf("%d of %d members have not applied the entry:%s", len(lines), len(status.Members), strings.Join(lines, ""))
}

func hasVersion(status api.KVStatusResponse, version uint64) bool {
	return status.Entry != nil && status.Entry.Version == version
}

// awaitFirst is the wait of an entry without the argument wait. It returns false only if the handlers
// have failed on all members that have one: a single broken host must not block each change.
//
// Agents repeat a failed handler, and another entry of the same apply may repair it. So failures end
// the wait only after defaultEntryWait.
func (c *entryChange) awaitFirst(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+defaultEntryWait)
	defer cancel()
	key := c.write.Key
	end := time.Now().Add(defaultEntryWait)

	var results entryResults
	for wait := briefWait; ; wait = entryPoll {
		status, err := c.agent.EntryStatus(ctx, key, c.plan.version(), wait)
		if err != nil && !results.allFailed() { // the entry is written, and a handler may have restarted the agent
			c.diags.AddWarning(fmt.Sprintf("Cannot check whether the members have applied the entry %q", key), explain(err))
			return true
		}
		if err != nil {
			break
		}

		results.add(status)
		settled := !hasVersion(status, c.plan.version()) || !results.awaitsSuccess()
		timedOut := !time.Now().Before(end)
		if settled || (timedOut && !results.allFailed()) {
			addEntryWarnings(c.diags, key, c.plan.version(), status)
			return true
		}
		if timedOut {
			break
		}
	}

	c.diags.AddError(fmt.Sprintf("The entry %q was written, but its handlers have failed on all members", key),
		"The agents repeat these handlers:"+handlerLines(results.failedMembers(), isFailed)+
			"\n\nThe entry remains, and the next apply checks the handlers again. "+adviceKVStatus(key)+
			" To skip this check, set `wait = { timeout = \"0s\" }`.")
	return false
}

func isFailed(h api.KVHandler) bool { return h.State == entryHandlerFailed }

// entryResults collects what the members report about the handlers of one version of an entry.
type entryResults struct {
	handling  []string // the members that have a handler, as of the latest status
	succeeded bool     // all handlers of one member have succeeded
	// failed has the latest failure of each member, because a repeated handler is reported as running.
	failed map[string]api.KVMember
}

func (r *entryResults) add(status api.KVStatusResponse) {
	if r.failed == nil {
		r.failed = map[string]api.KVMember{}
	}
	r.handling = nil
	for _, m := range status.Members {
		if len(m.Handlers) == 0 {
			continue
		}
		r.handling = append(r.handling, m.Name)

		unfinished := slices.ContainsFunc(m.Handlers, func(h api.KVHandler) bool { return h.State != entryHandlerDone })
		switch {
		case m.Status != api.KVSame:
			// Its handlers have run for another version.
		case !unfinished:
			r.succeeded = true
		case slices.ContainsFunc(m.Handlers, isFailed):
			r.failed[m.Name] = m
		}
	}
}

// awaitsSuccess reports whether members have a handler, and none of them has succeeded.
func (r *entryResults) awaitsSuccess() bool { return len(r.handling) > 0 && !r.succeeded }

// allFailed reports whether members have a handler, and each of them has reported a failure.
func (r *entryResults) allFailed() bool {
	mayStillSucceed := func(name string) bool {
		_, failed := r.failed[name]
		return !failed
	}
	return r.awaitsSuccess() && !slices.ContainsFunc(r.handling, mayStillSucceed)
}

// failedMembers returns the members that have reported a failure, sorted by name.
func (r *entryResults) failedMembers() []api.KVMember {
	return slices.SortedFunc(maps.Values(r.failed), func(a, b api.KVMember) int { return strings.Compare(a.Name, b.Name) })
}
