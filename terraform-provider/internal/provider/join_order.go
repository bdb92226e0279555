package provider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/resource"
)

// This file refuses blocks that need a gossip_join, but do not depend on it. A provider cannot see
// depends_on. But Terraform plans a block only after the plans of its dependencies have ended. So a
// block that the provider has seen before the plan of a join ends cannot depend on that join.
//
// Nor can it see which of several joins a block depends on. They all add members to one cluster, so a
// block must follow them all.
//
// An apply plans each change again, just before it makes it. So the same rule holds there, for blocks
// that the plan has seen too late, as with -parallelism=1. By then the machines exist, and nothing else
// would join them. So the apply joins first, and fails afterwards.

// defaultJoinGrace is how long the plan of a join stays open for blocks that Terraform starts beside it.
const defaultJoinGrace = time.Second

// joinNeed says which joins must precede a block.
type joinNeed int

const (
	noJoin    joinNeed = iota
	firstJoin          // on a lone agent, the block would replace a value of the cluster; later members get it
	eachJoin           // later members miss the block
)

// joinNeeds has the resources and actions that need a join when they are new, without "gossip_".
// Keys are missing, because a join can need them. The barrier is missing, because it may wait for
// the agent before its join.
var joinNeeds = map[string]joinNeed{
	"deploy":           firstJoin,
	"entry":            firstJoin,
	"external_service": firstJoin,
	"event":            eachJoin,
	"query":            eachJoin,
}

const adviceForSeveralJoins = "With several joins, `depends_on` must list every gossip_join of this provider block. " +
	"If the joins are independent, give each, with its blocks, its own provider block with an alias"

const adviceForEarlyBlocks = "Add `depends_on = [gossip_join.NAME]` to each of them. If this apply has created one already, " +
	"also give the next apply `-replace` for it.\n\n" + adviceForSeveralJoins + ".\n\nIf the join must come after such a block, " +
	"give that block a second provider block with an alias. To destroy without a change of the configuration, use `-refresh=false`"

var errJoinPending = errors.New("a gossip_join of this provider block has not ended, so this block would miss its members; " +
	"add `depends_on = [gossip_join.NAME]` to this block. " + adviceForSeveralJoins)

// joinOrder is what one provider block has seen in one plan or apply. It is safe for concurrent use.
type joinOrder struct {
	grace time.Duration

	mu         sync.Mutex
	seen       map[string]joinNeed // by the kind of block
	active     int                 // joins that are being planned or applied
	pending    bool                // a join is planned, or has failed
	planned    int                 // joins whose plans have begun
	inGrace    int                 // of these, the ones whose first grace has not ended
	joined     bool                // a join has succeeded
	fired      bool                // an event has stopped waiting for joins
	wroteAlone bool                // a block has changed the store of an agent without a cluster
}

// see records a new resource or an action, by its name without "gossip_".
func (o *joinOrder) see(name string) { o.record("gossip_"+name, joinNeeds[name]) }

func (o *joinOrder) record(block string, need joinNeed) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.seen == nil {
		o.seen = map[string]joinNeed{}
	}
	o.seen[block] = need
}

// seeCreation records the resource if the plan creates it. Terraform plans a replacement as a creation, too.
func (r *resourceBase) seeCreation(req resource.ModifyPlanRequest) {
	if r.shared != nil && req.State.Raw.IsNull() {
		r.order.see(r.name)
	}
}

// hasJoin reports whether a join is planned, in progress, or has failed.
func (o *joinOrder) hasJoin() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pending || o.active > 0
}

// mayStart returns an error while a join is due. Call it for a block that needs this join.
func (o *joinOrder) mayStart() error {
	if o.hasJoin() {
		return errJoinPending
	}
	return nil
}

// mayWrite is mayStart for a change of the store. lone means that the agent has no cluster.
func (o *joinOrder) mayWrite(lone bool) error {
	if !lone {
		return nil
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending || o.active > 0 {
		return errJoinPending
	}
	o.wroteAlone = true
	return nil
}

// mayUseResult is called after a data source has read the cluster. If the agent was lone, the result
// is wrong in each run that has a join.
func (o *joinOrder) mayUseResult(lone bool) error {
	if !lone {
		return nil
	}
	o.record("a data source", eachJoin)
	return o.mayStart()
}

// planJoin returns an error if a block has come before a planned join. first means that the agent may
// have no cluster yet. In an apply, it leaves that error to applyJoin.
func (o *joinOrder) planJoin(ctx context.Context, first bool, applying func() bool) error {
	o.begin()
	defer o.end(false) // the join stays pending
	if applying() {
		return nil
	}

	// Joins that begin together would also end together, before a block that waits for only one of them
	// is planned. So the last one stays open for the blocks of the others.
	if lastOfSeveral := o.awaitGrace(ctx, applying); lastOfSeveral {
		o.pause(ctx, applying)
	}
	early := o.earlyBlocks(first)
	if early == "" {
		return nil
	}

	o.pause(ctx, applying) // in an apply, the block that was just planned starts now
	if applying() {
		return nil
	}
	return fmt.Errorf("blocks of these kinds do not wait for this join, and would miss its members: %s. %s",
		early, adviceForEarlyBlocks)
}

// awaitGrace waits for the grace of a join, and reports whether it is the last of several to end it.
func (o *joinOrder) awaitGrace(ctx context.Context, applying func() bool) (lastOfSeveral bool) {
	o.mu.Lock()
	o.planned++
	o.inGrace++
	o.mu.Unlock()

	o.pause(ctx, applying)

	o.mu.Lock()
	defer o.mu.Unlock()
	o.inGrace--
	return o.planned > 1 && o.inGrace == 0
}

// pause gives Terraform the time to start the blocks that are ready. It ends early if skip is true.
func (o *joinOrder) pause(ctx context.Context, skip func() bool) {
	ctx, cancel := context.WithTimeout(ctx, o.grace)
	defer cancel()
	waitUntil(ctx, skip)
}

// awaitJoins precedes an event, and returns when no join is in progress; each has its own timeout. With
// several instances of a module, the plan of OpenTofu lets the event wait for all their joins. But its
// apply starts the event together with the last of these joins.
func (o *joinOrder) awaitJoins(ctx context.Context) {
	o.mu.Lock()
	afterAJoin := o.joined
	o.mu.Unlock()
	if afterAJoin {
		o.pause(ctx, func() bool { return false })
	}

	waitUntil(ctx, func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.active == 0 && !o.pending {
			o.fired = true
		}
		return o.active == 0
	})
}

// waitUntil returns when done is true, or ctx ends.
func waitUntil(ctx context.Context, done func() bool) {
	const interval = 5 * time.Millisecond
	for !done() && ctx.Err() == nil {
		time.Sleep(interval)
	}
}

// applyJoin calls join, and then returns an error if a block has come before it.
//
// The exception is a block that has written to an agent without a cluster. The join would spread that
// write over the value that the cluster has, and no later apply could restore that value.
func (o *joinOrder) applyJoin(first bool, join func() (ok bool)) error {
	o.begin()
	o.forgetWaitingEvents()
	early := o.earlyBlocks(first)
	if early != "" && o.hasWrittenAlone() {
		o.end(false)
		return fmt.Errorf("the agent has not joined, because blocks of these kinds have run before this join, and "+
			"what they have written would replace values of the cluster: %s. %s", early, adviceForEarlyBlocks)
	}

	o.end(join())
	if early != "" {
		return fmt.Errorf("the join has run, but blocks of these kinds did not wait for it, and may have missed its members: %s. %s",
			early, adviceForEarlyBlocks)
	}
	return nil
}

// forgetWaitingEvents leaves out events that were planned, but not fired. They wait for a running join.
func (o *joinOrder) forgetWaitingEvents() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.fired {
		delete(o.seen, "gossip_event")
	}
}

func (o *joinOrder) hasWrittenAlone() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wroteAlone
}

func (o *joinOrder) begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active++
}

func (o *joinOrder) end(joined bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active--
	o.pending = !joined
	o.joined = o.joined || joined
}

// earlyBlocks lists the kinds of blocks that were seen, although they need this join. It returns "" if
// there are none.
func (o *joinOrder) earlyBlocks(first bool) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var early []string
	for block, need := range o.seen {
		if need == eachJoin || need == firstJoin && first {
			early = append(early, block)
		}
	}
	slices.Sort(early)
	return strings.Join(early, ", ")
}
