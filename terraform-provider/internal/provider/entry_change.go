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
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// entrySeenKey is where the private state has an entrySeen.
const entrySeenKey = "seen"

// entrySeen is what a refresh has found apart from the value. Terraform plans again during the apply,
// and requires the same result, so the plan does not ask the agent itself.
type entrySeen struct {
	Protected bool   `json:"protected,omitempty"`
	Rollout   string `json:"rollout,omitempty"` // the ID of a rollout that has not ended
}

func loadEntrySeen(ctx context.Context, private privateState, diags *diag.Diagnostics) (seen entrySeen) {
	data, d := private.GetKey(ctx, entrySeenKey)
	diags.Append(d...)
	if json.Unmarshal(data, &seen) != nil {
		return entrySeen{}
	}
	return seen
}

func (s entrySeen) save(ctx context.Context, private privateState, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if s != (entrySeen{}) {
		data, _ = json.Marshal(s) // has only texts
	}
	diags.Append(private.SetKey(ctx, entrySeenKey, data)...)
}

// reviewRollouts warns if rollouts may have left members with another value than the entry's. It returns
// the ID of one that has not ended, or "".
func (r *entryResource) reviewRollouts(ctx context.Context, entry api.Entry, secret bool, diags *diag.Diagnostics) string {
	key := entry.Key
	list, err := r.agent.Rollouts(ctx, key)
	if readFailed(diags, "The rollouts of the entry could not be read", err, false) {
		return ""
	}
	// Other keys do not justify a request to each member in each refresh.
	rejected := slices.ContainsFunc(list, func(r api.Rollout) bool { return r.State != api.RolloutPromoted })
	list = slices.DeleteFunc(list, func(r api.Rollout) bool { return r.State.Ended() })
	if len(list) == 0 {
		if rejected {
			r.warnFailedHandlers(ctx, entry, secret, diags)
		}
		return ""
	}
	diags.AddWarning(fmt.Sprintf("A rollout of the entry %q has not ended", key), fmt.Sprintf("Rollout %s is %s, and %d of %d "+
		"members are updated. If the configuration has another value, the apply ends that rollout. For details, run "+
		"`gossip rollout status %s`.", list[0].ID, list[0].State, list[0].Updated, list[0].Total, key))
	return list[0].ID
}

// warnFailedHandlers names the members whose handlers have failed with the present value. An agent
// repeats such a handler, so one that has not ended is named, too.
func (r *entryResource) warnFailedHandlers(ctx context.Context, entry api.Entry, secret bool, diags *diag.Diagnostics) {
	status, err := r.agent.EntryStatus(ctx, entry.Key, entry.Version, time.Second)
	if err != nil {
		diags.AddWarning(fmt.Sprintf("Cannot check whether the members have applied the entry %q", entry.Key), explain(err))
		return
	}
	if lines := handlerLines(status, secret, func(h api.KVHandler) bool { return h.State != "done" }); lines != "" {
		diags.AddWarning(fmt.Sprintf("Handlers have not succeeded with the present value of %q", entry.Key), fmt.Sprintf(
			"These members may still run another value, such as that of a rollout that has failed:%s\n\nIf a handler fails, repair "+
				"the cause, or apply a value that works. For details, run `gossip kv status %s`.", lines, entry.Key))
	}
}

// handlerLines returns a line for each member with a handler that matches.
func handlerLines(status api.KVStatusResponse, secret bool, matches func(api.KVHandler) bool) string {
	const shown = 20
	if secret {
		concealEntryStatus(status)
	}
	var lines []string
	for _, m := range status.Members {
		if i := slices.IndexFunc(m.Handlers, matches); i >= 0 {
			h := m.Handlers[i]
			lines = append(lines, strings.TrimRight(fmt.Sprintf("\n  - %s: handler %s: %s: %s", m.Name, h.Command, h.State, h.Output), ": "))
		}
	}
	if len(lines) > shown {
		lines = append(lines[:shown], fmt.Sprintf("\n  - and %d more", len(lines)-shown))
	}
	return printable(strings.Join(lines, ""))
}

// warnFailures waits briefly after a write without wait, and names the members whose handlers have failed.
func (c *entryChange) warnFailures(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+briefWait)
	defer cancel()
	version := uint64(c.plan.Version.ValueInt64()) //nolint:gosec // not negative
	status, err := c.agent.EntryStatus(ctx, c.write.Key, version, briefWait)
	if err != nil {
		return // the entry is written, and only wait requires a result
	}
	status.Members = slices.DeleteFunc(status.Members, func(m api.KVMember) bool {
		return m.Status == api.KVOther || m.Status == api.KVMissing
	})
	if lines := handlerLines(status, true, func(h api.KVHandler) bool { return h.State == "failed" }); lines != "" {
		c.diags.AddWarning(fmt.Sprintf("Handlers of the entry %q have failed", c.write.Key), "The entry was written, and the agents "+
			"repeat these handlers:"+lines+"\n\nTo make this an error, set `wait`. For details, run `gossip kv status "+c.write.Key+"`.")
	}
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
	secret         bool // the new or the earlier value is write-only
	unprotected    bool // this change has removed the protection
}

// run changes the value and the protection, and sets the version of the plan. It reports whether the
// entry has the value.
func (c *entryChange) run(ctx context.Context) bool {
	seen := loadEntrySeen(ctx, c.private, c.diags)
	ok := c.change(ctx, seen)
	switch {
	case !c.unprotected:
	case !ok: // the entry may belong to another configuration
		c.setProtection(context.WithoutCancel(ctx), true)
	case !seen.Protected:
		c.diags.AddWarning(fmt.Sprintf("The protection of the entry %q was removed", c.write.Key),
			"The resource has `protect = false`, but the plan did not show that the entry was protected.")
	}
	return ok
}

func (c *entryChange) change(ctx context.Context, seen entrySeen) bool {
	protect := known(c.plan.Protect) && !c.plan.Protect.Equal(c.state.Protect)
	if protect && !c.prepareProtection(ctx) {
		return false
	}
	// Without the block rollout, a new value ends a rollout by itself.
	if !c.state.Version.IsNull() && (known(c.plan.Rollout) || c.plan.sameValue(c.state)) && !c.endOtherRollout(ctx, seen.Rollout) {
		return false
	}
	if c.plan.Version.IsUnknown() {
		version := c.writeValue(ctx, &seen)
		if c.diags.HasError() {
			return false
		}
		c.plan.Version = types.Int64Value(int64(version)) //nolint:gosec // below 2^53
	}
	if protect && c.plan.Protect.ValueBool() && !c.setProtection(ctx, true) {
		c.plan.Protect = types.BoolValue(false)
	}
	seen.Rollout = ""
	if known(c.plan.Protect) {
		seen.Protected = c.plan.Protect.ValueBool()
	}
	seen.save(ctx, c.private, c.diags)
	return true
}

// writeValue returns the version of the entry with the value.
func (c *entryChange) writeValue(ctx context.Context, seen *entrySeen) uint64 {
	if known(c.plan.Rollout) {
		rollout := c.rollOut(ctx)
		if rollout.ID != "" && !rollout.State.Ended() { // for a plan without a refresh
			seen.Rollout = rollout.ID
			seen.save(ctx, c.private, c.diags)
		}
		return rollout.Version
	}
	if seen.Rollout != "" && c.plan.sameValue(c.state) && loadSharing(ctx, c.private, c.diags) != session.Renew {
		// The members have returned. Another write would run the handlers on all of them.
		reading, cancel := operation(ctx, c.timeout)
		defer cancel()
		entry, _, err := c.agent.Entry(reading, c.write.Key)
		if err != nil {
			addError(c.diags, "The entry could not be read", err)
			return 0
		}
		if c.state.Version.Equal(types.Int64Value(int64(entry.Version))) { //nolint:gosec // below 2^53
			return entry.Version
		}
	}
	return c.put(ctx, c.write, c.timeout, c.diags)
}

// prepareProtection removes the protection, or checks that the agent can set it after the write.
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

// endOtherRollout aborts a rollout of another value, and waits until its members have returned. It
// aborts only the rollout that the plan has shown. It reports whether the change can continue.
func (c *entryChange) endOtherRollout(ctx context.Context, planned string) bool {
	rollout, err := c.abortOther(ctx, planned)
	if err == nil && rollout.ID == "" {
		return true
	}
	if err == nil {
		following, cancel := context.WithTimeout(ctx, c.rolloutTimeout)
		defer cancel()
		rollout, err = c.agent.FollowRollout(following, rollout)
	}
	if c.secret {
		concealRollout(&rollout)
	}
	notes := rolloutMembers(rollout)
	unhealthy := slices.ContainsFunc(rollout.Members, func(m api.RolloutMember) bool {
		return m.Phase == api.PhaseReturnFailed
	})
	addWarnings(c.diags, fmt.Sprintf("Warnings of the aborted rollout of %q", c.write.Key), rollout.Warnings)
	switch {
	case err != nil:
	case rollout.State != api.RolloutRolledBack:
		err = fmt.Errorf("rollout %s is %s: %s%s", rollout.ID, rollout.State, rollout.Reason, notes)
	case unhealthy && c.plan.sameValue(c.state): // a new value may repair them
		err = fmt.Errorf("rollout %s was aborted, but members are not healthy:%s", rollout.ID, notes)
	default:
		c.diags.AddWarning(fmt.Sprintf("A rollout of %q was aborted", c.write.Key),
			explain(errors.New("rollout "+rollout.ID+" had another value than the configuration"+notes)))
		return true
	}
	c.diags.AddError("Members may run another value than the configuration", explain(err)+
		"\n\nFor details, run `gossip rollout status "+c.write.Key+"`. Then apply again.")
	return false
}

// abortOther returns the rollout that it has aborted. It has no ID if there is none.
func (c *entryChange) abortOther(ctx context.Context, planned string) (api.Rollout, error) {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()
	list, err := c.agent.UnfinishedRollouts(ctx, c.write.Key)
	if err != nil || len(list) == 0 {
		return api.Rollout{}, err
	}
	rollout := list[0]
	if same, err := c.agent.RollsOut(ctx, rollout.ID, c.write.Value); err != nil || same && known(c.plan.Rollout) && rollout.State != api.RolloutRollingBack {
		return api.Rollout{}, err
	}
	if rollout.ID != planned {
		return api.Rollout{}, fmt.Errorf("rollout %s has not ended, and the plan did not show it; nothing was changed", rollout.ID)
	}
	return rollout, c.agent.AbortRollout(ctx, rollout)
}
