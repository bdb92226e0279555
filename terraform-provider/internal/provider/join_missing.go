package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file deals with peers that have not joined: it warns of them, or waits for them.

// joinPause is the pause between two attempts to join the peers that are still missing.
const joinPause = time.Second

// silentPeerTime is how long an agent with the default profile waits for a peer.
const silentPeerTime = 10 * time.Second

const adviceRequireAll = "If a machine is gone for good, remove it from `peers`. To wait for machines that still " +
	"boot, and to join missing ones again, use gossip_join with `require_all = true`."

// warnUnreached names the peers that a join has not reached.
func warnUnreached(results []session.PeerResult, advice string, diags *diag.Diagnostics) {
	unreached := slices.DeleteFunc(slices.Clone(results), func(r session.PeerResult) bool { return r.Err == nil })
	if len(unreached) > 0 {
		diags.AddWarning("Not all peers were reached", printable(fmt.Sprintf("The agent did not reach %d of %d peers:\n%s\n%s",
			len(unreached), len(results), peerLines(unreached), advice)))
	}
}

// addJoinError reports an error of a single round of joins. If the time has run out at a peer, it
// names each peer instead of the agent.
func addJoinError(diags *diag.Diagnostics, err error, results []session.PeerResult) {
	if !slices.ContainsFunc(results, cutShort) {
		addError(diags, "The agent could not join", err)
		return
	}
	diags.AddError("The join has not ended before its timeout", printable(fmt.Sprintf(
		"The agent contacts one peer at a time, and has reached %d of %d:\n%s\n"+
			"Remove the silent peers from `peers`, or set `timeouts` to at least %q. In the module cluster-join, "+
			"that is the variable `timeout`. Then apply again.",
		reached(results), len(results), peerLines(results), timeForAll(results))))
}

// cutShort reports whether the timeout has left a peer without a result of its own.
func cutShort(r session.PeerResult) bool {
	return errors.Is(r.Err, session.ErrNoAnswer) || errors.Is(r.Err, session.ErrNotTried)
}

// timeForAll returns a timeout that is enough even if each peer without a result is silent.
func timeForAll(results []session.PeerResult) time.Duration {
	slowest := silentPeerTime
	for _, r := range results {
		slowest = max(slowest, r.Took)
	}

	total := memberListDelay
	for _, r := range results {
		if cutShort(r) {
			total += slowest
		} else {
			total += r.Took
		}
	}
	return total.Truncate(time.Minute) + time.Minute
}

// warnStores reports that a join has merged or replaced entries, or has left two stores apart.
func warnStores(results []session.PeerResult, diags *diag.Diagnostics) {
	var notices []string
	for _, r := range results {
		if r.StoreNotice != "" {
			notices = append(notices, r.StoreNotice)
		}
	}
	addWarnings(diags, "A peer had another store of entries", sortedUnique(notices))
}

// absentPeers returns the status of each peer that the view shows not to be an alive member.
func absentPeers(view membership.View, peers []string) map[string]string {
	absent := map[string]string{}
	for _, peer := range peers {
		if status := view.PeerStatus(peer); status != membership.Alive && status != membership.PeerUnidentified {
			absent[peer] = status
		}
	}
	return absent
}

// reviewPeers warns of absent peers during a refresh. With require_all, they also cause an update.
func (m *joinModel) reviewPeers(view membership.View, diags *diag.Diagnostics) {
	peers := elements(m.Peers)
	absent := absentPeers(view, peers)

	// Behind NAT, a member is listed under another address than its peer. So a peer that is not
	// listed counts only if the last join has missed a peer.
	self, _ := view.Member(view.Observer)
	others := slices.DeleteFunc(peers, func(peer string) bool { return session.IsSelf(peer, self.Endpoint) })
	reachedAll := m.Contacted.ValueInt64() >= int64(len(others))
	if reachedAll && !m.RequireAll.ValueBool() {
		maps.DeleteFunc(absent, func(_, status string) bool { return status == membership.PeerUnlisted })
	}
	if len(absent) == 0 {
		return
	}

	advice := adviceRequireAll
	if m.RequireAll.ValueBool() {
		m.Joined = types.BoolValue(false)
		advice = "The apply waits for each of them that is still in `peers`."
	}
	diags.AddWarning("Peers were missing at the time of the plan", "These peers of the last apply were not alive members:\n"+
		strings.Join(faultLines(absent), "\n")+"\n\n"+advice)
}

// joinAll repeats the join until each peer has answered and is an alive member. The member list
// alone is not enough: after a rebuild, it can still show the former machine at that address.
func (r *joinResource) joinAll(ctx context.Context, m *joinModel, peers []string, diags *diag.Diagnostics) []session.PeerResult {
	answered := map[string]session.PeerResult{}
	missing := map[string]string{} // the cause, by peer
	hasCause := map[string]bool{}  // a round has had a result for the peer
	for _, peer := range peers {
		missing[peer] = session.ErrNotTried.Error()
	}

	err := poll.Until(ctx, joinPause, poll.MinTry, func(ctx context.Context) (bool, error) {
		results, err := r.agent.Join(ctx, m.Node.ValueString(), slices.Sorted(maps.Keys(missing)), m.ReplayEvents.ValueBool())
		warnStores(results, diags)
		for _, result := range results {
			switch {
			case result.Err == nil:
				answered[result.Peer] = result
				delete(missing, result.Peer)
			case cutShort(result) && hasCause[result.Peer]:
				// Keep the cause of an earlier round, which says more.
			default:
				missing[result.Peer] = result.Err.Error()
			}
			hasCause[result.Peer] = hasCause[result.Peer] || !errors.Is(result.Err, session.ErrNotTried)
		}
		if err != nil {
			return false, err
		}

		view, err := r.agent.View(ctx)
		if err != nil {
			return false, err
		}
		for peer, status := range absentPeers(view, peers) {
			if missing[peer] == "" {
				missing[peer] = "it has answered, but no alive member has this node name and advertised address (" + status + ")"
			}
		}
		return len(missing) == 0, nil
	})
	if err != nil {
		addJoinAllError(diags, err, missing, len(peers))
	}
	return slices.Collect(maps.Values(answered))
}

// addJoinAllError names the missing peers, unless the agent itself is the cause of err.
func addJoinAllError(diags *diag.Diagnostics, err error, missing map[string]string, peers int) {
	end, timedOut := errors.AsType[*poll.Error](err)
	if !timedOut || len(missing) == 0 || session.Unreachable(end.Last) {
		addError(diags, "The agent could not join", err)
		return
	}
	diags.AddError("Not all peers have joined", printable(fmt.Sprintf("%d of %d peers are missing after %s:\n%s\n\n"+
		"The agent contacts one peer at a time, so silent peers delay the others. "+
		"Start or replace these machines, remove them from `peers`, or increase `timeouts`. Then apply again.",
		len(missing), peers, end.Elapsed.Round(time.Second), strings.Join(faultLines(missing), "\n"))))
}
