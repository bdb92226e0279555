package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// entryObservationKey is where the private state has an entryObservation.
const entryObservationKey = "seen"

// entryObservation is what a refresh has found apart from the value. Terraform plans again during
// the apply, and requires the same result, so the plan does not ask the agent itself.
type entryObservation struct {
	Protected bool   `json:"protected,omitempty"`
	Rollout   string `json:"rollout,omitempty"` // the ID of a rollout that has not ended
}

func loadEntryObservation(ctx context.Context, private privateState, diags *diag.Diagnostics) (seen entryObservation) {
	data, d := private.GetKey(ctx, entryObservationKey)
	diags.Append(d...)
	if json.Unmarshal(data, &seen) != nil {
		return entryObservation{}
	}
	return seen
}

func (s entryObservation) save(ctx context.Context, private privateState, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if s != (entryObservation{}) {
		data, _ = json.Marshal(s) // has only texts
	}
	diags.Append(private.SetKey(ctx, entryObservationKey, data)...)
}

// reviewRollouts warns if rollouts may have left members with a value that differs from the entry.
// It returns the ID of an unfinished rollout, or "".
func (r *entryResource) reviewRollouts(ctx context.Context, entry api.Entry, diags *diag.Diagnostics) string {
	key := entry.Key
	list, err := r.agent.Rollouts(ctx, key)
	const importing = false
	if readFailed(diags, "The rollouts of the entry could not be read", err, importing) {
		return ""
	}

	i := slices.IndexFunc(list, func(r api.Rollout) bool { return !r.State.Ended() })
	if i < 0 {
		// All rollouts have ended. Looking for failed handlers asks every member, in every refresh.
		// So do that only if a rollout has ended without success (was not promoted).
		if slices.ContainsFunc(list, func(r api.Rollout) bool { return r.State != api.RolloutPromoted }) {
			r.warnFailedHandlers(ctx, entry, diags)
		}
		return ""
	}

	unfinished := list[i]
	diags.AddWarning(fmt.Sprintf("A rollout of the entry %q has not ended", key), fmt.Sprintf("Rollout %s is %s, and %d of %d "+
		"members are updated. If the configuration has another value, the apply ends that rollout. For details, run "+
		"`%s`.",
		unfinished.ID, unfinished.State, unfinished.Updated, unfinished.Total,
		suggest.Command("gossip rollout status", key)))
	return unfinished.ID
}

// warnFailedHandlers names the members whose handlers have failed with the present value. An agent
// repeats such a handler, so one that has not ended is named, too.
func (r *entryResource) warnFailedHandlers(ctx context.Context, entry api.Entry, diags *diag.Diagnostics) {
	status, err := r.agent.EntryStatus(ctx, entry.Key, entry.Version, time.Second)
	if err != nil {
		diags.AddWarning(fmt.Sprintf("Cannot check whether the members have applied the entry %q", entry.Key), explain(err))
		return
	}
	if lines := handlerLines(status.Members, func(h api.KVHandler) bool { return h.State != entryHandlerDone }); lines != "" {
		diags.AddWarning(fmt.Sprintf("Handlers have not succeeded with the present value of %q", entry.Key), fmt.Sprintf(
			"These members may still run another value, such as that of a rollout that has failed:%s\n\nIf a handler fails, repair "+
				"the cause, or apply a value that works. For details, run `%s`.",
			lines, suggest.Command("gossip kv status", entry.Key)))
	}
}

// describeHandler omits the output of the handler: see conceal.go.
func describeHandler(h api.KVHandler) string { return "handler " + h.Command + ": " + h.State }

// handlerLines returns a line for each member with a handler that matches.
func handlerLines(members []api.KVMember, matches func(api.KVHandler) bool) string {
	const shown = 20
	var lines []string
	for _, m := range members {
		if i := slices.IndexFunc(m.Handlers, matches); i >= 0 {
			lines = append(lines, "\n  - "+m.Name+": "+describeHandler(m.Handlers[i]))
		}
	}

	if len(lines) > shown {
		lines = append(lines[:shown], fmt.Sprintf("\n  - and %d more", len(lines)-shown))
	}
	return printable(strings.Join(lines, ""))
}

// entryChange is one creation or update of an entry.
type entryChange struct {
	*entryResource
	plan, state    *entryModel
	write          api.KVWrite
	private        privateState
	diags          *diag.Diagnostics
	timeout        time.Duration // of a request
	rolloutTimeout time.Duration
	waitsForAll    bool  // the argument wait demands more than a write's own confirmation
	unprotected    bool  // this change has removed the protection
	uncopied       error // why the written value may be only on the agent's host
}

// run changes the value and the protection, and sets the version of the plan. It reports whether the
// entry has the value.
func (c *entryChange) run(ctx context.Context) bool {
	seen := loadEntryObservation(ctx, c.private, c.diags)
	ok := c.change(ctx, seen)
	switch {
	case !c.unprotected:
		// No protection was removed, so there is nothing to restore or report.
	case !ok:
		// Restore the protection: the entry may belong to another configuration.
		c.setProtection(context.WithoutCancel(ctx), true)
	case !seen.Protected:
		c.diags.AddWarning(fmt.Sprintf("The protection of the entry %q was removed", c.write.Key),
			"The resource has `protect = false`, but the plan did not show that the entry was protected.")
	}
	return ok
}

// change brings the entry to the planned value and protection, and reports whether it has the
// value. Only rollouts may change a protected entry, so protection is removed before the write, and
// added after it. seen is what the last refresh has found.
func (c *entryChange) change(ctx context.Context, seen entryObservation) bool {
	protectionChanges := known(c.plan.Protect) && !c.plan.Protect.Equal(c.state.Protect)
	if protectionChanges {
		if ok := c.prepareProtection(ctx); !ok {
			return false
		}
	}

	// A rollout of a value other than the configured one may be in progress. An update must abort
	// it, unless it writes a new value directly, which ends the rollout anyway.
	isUpdate := !c.state.Version.IsNull()
	plainWrite := !known(c.plan.Rollout) && !c.plan.sameValue(c.state)
	if isUpdate && !plainWrite {
		if ok := c.endOtherRollout(ctx, seen.Rollout); !ok {
			return false
		}
	}

	// The plan leaves the version unknown if the value may have to be written.
	if c.plan.Version.IsUnknown() {
		version := c.writeValue(ctx, &seen)
		if c.diags.HasError() {
			return false
		}
		c.plan.Version = types.Int64Value(int64(version)) //nolint:gosec // below 2^53
	}

	if protectionChanges && c.plan.Protect.ValueBool() {
		if ok := c.setProtection(ctx, true); !ok {
			c.plan.Protect = types.BoolValue(false) // the state gets the value, but no protection
		}
	}

	// Record what a refresh would find after this change.
	seen.Rollout = ""
	if known(c.plan.Protect) {
		seen.Protected = c.plan.Protect.ValueBool()
	}
	seen.save(ctx, c.private, c.diags)
	return true
}

// writeValue gives the entry its value, by a rollout or a plain write, and returns its version.
// After a failure, c.diags has an error.
func (c *entryChange) writeValue(ctx context.Context, seen *entryObservation) uint64 {
	if known(c.plan.Rollout) {
		rollout := c.rollOut(ctx)
		if rollout.ID != "" && !rollout.State.Ended() {
			// The next plan must know of this rollout, also without a refresh.
			seen.Rollout = rollout.ID
			seen.save(ctx, c.private, c.diags)
		}
		return rollout.Version
	}

	onlyAbortedRollout := seen.Rollout != "" && c.plan.sameValue(c.state)
	if onlyAbortedRollout {
		return c.writeAfterAbort(ctx)
	}
	return c.put(ctx)
}

// writeAfterAbort is writeValue for an update that has aborted a rollout, and has no new value. The
// members are back at the configured value. A write would run all their handlers again, so it is
// made only if necessary.
func (c *entryChange) writeAfterAbort(ctx context.Context) uint64 {
	// If a second resource with this key is being destroyed, the write keeps it from deleting the
	// entry.
	if loadSharing(ctx, c.private, c.diags) == session.Renew {
		return c.put(ctx)
	}

	reading, cancel := operation(ctx, c.timeout)
	defer cancel()
	entry, _, err := c.agent.Entry(reading, c.write.Key)
	if err != nil {
		addError(c.diags, "The entry could not be read", err)
		return 0
	}
	unchanged := c.state.Version.Equal(types.Int64Value(int64(entry.Version))) //nolint:gosec // below 2^53
	if unchanged {
		return entry.Version
	}
	return c.put(ctx)
}

// prepareProtection removes the protection, or checks that the agent can set it after the write.
// It reports whether the change can continue.
func (c *entryChange) prepareProtection(ctx context.Context) bool {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()

	if !c.plan.Protect.ValueBool() {
		entry, _, err := c.agent.Entry(ctx, c.write.Key)
		if err != nil {
			addError(c.diags, "The entry could not be read", err)
			return false
		}
		ok := c.setProtection(ctx, false)
		c.unprotected = ok && entry.Protected
		return ok
	}

	err := c.agent.CanProtect(ctx, c.write.Key)
	if err != nil {
		addError(c.diags, "The entry cannot be protected, and was not changed", err)
	}
	return err == nil
}

// setProtection turns the protection of the entry on or off, and reports whether that has
// succeeded.
func (c *entryChange) setProtection(ctx context.Context, on bool) bool {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()
	warnings, err := c.agent.ProtectEntry(ctx, c.write.Key, on)
	if err != nil {
		addError(c.diags, "The protection of the entry could not be changed", err)
	} else if on {
		addWarnings(c.diags, fmt.Sprintf("Warnings for the protection of %q", c.write.Key), warnings)
	}
	return err == nil
}

// endOtherRollout aborts a rollout whose value is not the configured one, and waits until its
// members are back at the earlier value. It aborts only the rollout plannedID, which the plan has
// shown. It reports whether the change can continue.
func (c *entryChange) endOtherRollout(ctx context.Context, plannedID string) bool {
	rollout, err := c.abortOther(ctx, plannedID)
	if err == nil && rollout.ID == "" {
		return true // there was nothing to abort
	}
	if err == nil {
		following, cancel := context.WithTimeout(ctx, c.rolloutTimeout)
		defer cancel()
		rollout, err = c.agent.FollowRollout(following, rollout)
	}

	concealRollout(&rollout)
	addWarnings(c.diags, fmt.Sprintf("Warnings of the aborted rollout of %q", c.write.Key), rollout.Warnings)

	if err == nil {
		err = c.checkRolledBack(rollout)
	}
	if err != nil {
		c.diags.AddError("Members may run another value than the configuration", explain(err)+
			"\n\nFor details, run `"+
			suggest.Command("gossip rollout status", c.write.Key)+"`. Then apply again.")
		return false
	}
	c.diags.AddWarning(fmt.Sprintf("A rollout of %q was aborted", c.write.Key),
		explain(errors.New("rollout "+rollout.ID+" had another value than the configuration"+rolloutMembers(rollout))))
	return true
}

// checkRolledBack returns an error unless an aborted rollout has returned to the earlier value.
// Unhealthy members are accepted only if this apply has a new value, which could repair them.
func (c *entryChange) checkRolledBack(rollout api.Rollout) error {
	if rollout.State != api.RolloutRolledBack {
		return fmt.Errorf("rollout %s is %s: %s%s", rollout.ID, rollout.State, rollout.Reason, rolloutMembers(rollout))
	}

	unhealthy := slices.ContainsFunc(rollout.Members, func(m api.RolloutMember) bool {
		return m.Phase == api.PhaseReturnFailed
	})
	if unhealthy && c.plan.sameValue(c.state) {
		return fmt.Errorf("rollout %s was aborted, but members are not healthy:%s", rollout.ID, rolloutMembers(rollout))
	}
	return nil
}

// abortOther aborts an unfinished rollout, and returns it. The result has no ID if there is nothing
// to abort. It is an error if the rollout is not plannedID, which the plan has shown.
func (c *entryChange) abortOther(ctx context.Context, plannedID string) (api.Rollout, error) {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()
	list, err := c.agent.UnfinishedRollouts(ctx, c.write.Key)
	if err != nil || len(list) == 0 {
		return api.Rollout{}, err
	}
	rollout := list[0]

	// Do not abort a rollout that is delivering the configured value, if the resource has the block
	// rollout. This change then waits for that rollout instead of starting its own.
	sameValue, err := c.agent.RollsOut(ctx, rollout.ID, c.write.Value)
	if err != nil {
		return api.Rollout{}, err
	}
	if sameValue && known(c.plan.Rollout) && rollout.State != api.RolloutRollingBack {
		return api.Rollout{}, nil
	}

	if rollout.ID != plannedID {
		return api.Rollout{}, fmt.Errorf("rollout %s has not ended, and the plan did not show it; nothing was changed", rollout.ID)
	}
	return rollout, c.agent.AbortRollout(ctx, rollout)
}
