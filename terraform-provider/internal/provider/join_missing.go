package provider

import (
	"cmp"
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

const adviceRequireAll = "If a machine is gone for good, remove it from `peers`. To let each apply join " +
	"missing peers again, use gossip_join with `require_all = true`."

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

// warnStores reports that a join has merged or replaced entries.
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

// joinProgress has the results of the rounds of a join.
type joinProgress struct {
	awaited    []string
	requireAll bool
	results    map[string]session.PeerResult // the last that says something, by peer
	missing    map[string]string             // the peers to contact in the next round, with the cause
}

// record takes the results of one round.
func (p *joinProgress) record(results []session.PeerResult) {
	for _, result := range results {
		earlier, tried := p.results[result.Peer]
		if tried && cutShort(result) && !errors.Is(earlier.Err, session.ErrNotTried) {
			continue // the cause of the earlier round says more
		}

		p.results[result.Peer] = result
		mayBeDown := !slices.Contains(p.awaited, result.Peer) && !cutShort(result)
		if result.Err == nil || mayBeDown {
			delete(p.missing, result.Peer)
		} else {
			p.missing[result.Peer] = result.Err.Error()
		}
	}
}

func (p *joinProgress) sorted() []session.PeerResult {
	return slices.SortedFunc(maps.Values(p.results), func(a, b session.PeerResult) int { return cmp.Compare(a.Peer, b.Peer) })
}

// review adds the awaited peers that have answered, but are no alive members. Without require_all, a peer
// need not be listed: behind NAT, its member has another address.
func (p *joinProgress) review(view membership.View) {
	for peer, status := range absentPeers(view, p.awaited) {
		if p.missing[peer] == "" && (p.requireAll || status != membership.PeerUnlisted) {
			p.missing[peer] = "it has answered, but no alive member has this node name and advertised address (" + status + ")"
		}
	}
}

// joinUntilAnswered contacts each peer, and repeats that for the awaited ones until they have answered
// and are alive. The member list alone is not enough: after a rebuild, it can still show the former
// machine at that address.
func (r *joinResource) joinUntilAnswered(
	ctx context.Context, m *joinModel, peers, awaited []string, diags *diag.Diagnostics,
) []session.PeerResult {
	p := joinProgress{
		awaited:    awaited,
		requireAll: m.RequireAll.ValueBool(),
		results:    map[string]session.PeerResult{},
		missing:    map[string]string{},
	}
	for _, peer := range peers {
		p.missing[peer] = session.ErrNotTried.Error()
	}

	var agentErr error // the session has repeated the request as far as the provider block allows
	err := poll.Until(ctx, joinPause, poll.MinTry, func(ctx context.Context) (done bool, err error) {
		done, err = r.joinRound(ctx, m, &p, diags)
		if deadline, _ := ctx.Deadline(); err != nil && !p.requireAll && time.Now().Before(deadline) {
			agentErr = err
			return true, nil
		}
		return done, err
	})
	if err = cmp.Or(agentErr, err); err != nil {
		p.addError(diags, err, len(peers))
	}
	return p.sorted()
}

// joinRound contacts the missing peers once, and reports whether a further round is useless.
func (r *joinResource) joinRound(ctx context.Context, m *joinModel, p *joinProgress, diags *diag.Diagnostics) (bool, error) {
	results, err := r.agent.Join(ctx, m.Node.ValueString(), slices.Sorted(maps.Keys(p.missing)), m.ReplayEvents.ValueBool())
	warnStores(results, diags)
	p.record(results)
	if err != nil {
		return false, err
	}

	view, err := r.agent.View(ctx)
	if err != nil {
		return false, err
	}
	p.review(view)

	self, _ := view.Member(view.Observer)
	cannotJoin := self.Status == membership.Left && reached(p.sorted()) == 0
	return len(p.missing) == 0 || cannotJoin, nil
}

// addError names the missing peers, unless the agent itself is the cause of err.
func (p *joinProgress) addError(diags *diag.Diagnostics, err error, peers int) {
	end, timedOut := errors.AsType[*poll.Error](err)
	if !timedOut || len(p.missing) == 0 || session.Unreachable(end.Last) {
		addError(diags, "The agent could not join", err)
		return
	}

	advice := "Start or replace these machines, remove them from `peers`, or increase `timeouts`. Then apply again."
	if !p.requireAll {
		advice += " If some peers may be down, as in a list of seeds, set `min_contacted`."
	}
	diags.AddError("Not all peers have joined", printable(fmt.Sprintf("%d of %d peers are missing after %s:\n%s\n\n"+
		"The agent contacts one peer at a time, so silent peers delay the others. %s",
		len(p.missing), peers, end.Elapsed.Round(time.Second), strings.Join(faultLines(p.missing), "\n"), advice)))
}
