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
// that the plan has seen too late, as with -parallelism=1.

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

var errJoinPending = errors.New("a gossip_join of this provider block has not ended, so this block would miss its members; " +
	"add `depends_on = [gossip_join.NAME]` to this block. " + adviceForSeveralJoins)

// joinOrder is what one provider block has seen in one plan or apply. It is safe for concurrent use.
type joinOrder struct {
	grace time.Duration

	mu      sync.Mutex
	seen    map[string]joinNeed // by the kind of block
	active  int                 // joins that are being planned or applied
	pending bool                // a join is planned, or has failed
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

// mayStart returns an error while a join is due. Call it for a block that needs this join.
func (o *joinOrder) mayStart() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending || o.active > 0 {
		return errJoinPending
	}
	return nil
}

// mayWrite is mayStart for a change of the store. lone means that the agent has no cluster.
func (o *joinOrder) mayWrite(lone bool) error {
	if !lone {
		return nil
	}
	return o.mayStart()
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
// have no cluster yet.
func (o *joinOrder) planJoin(ctx context.Context, first bool) error {
	o.begin()
	defer o.end(false) // the join stays pending

	select {
	case <-ctx.Done():
	case <-time.After(o.grace):
	}
	return o.check(first)
}

// applyJoin calls join, unless a block has come before it.
func (o *joinOrder) applyJoin(first bool, join func() (ok bool)) error {
	o.begin()
	err := o.check(first)
	o.end(err == nil && join())
	return err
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
}

func (o *joinOrder) check(first bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	var early []string
	for block, need := range o.seen {
		if need == eachJoin || need == firstJoin && first {
			early = append(early, block)
		}
	}
	if len(early) == 0 {
		return nil
	}

	slices.Sort(early)
	return fmt.Errorf("blocks of these kinds do not wait for this join, and would miss its members: %s. "+
		"Add `depends_on = [gossip_join.NAME]` to each of them. If this apply has created one already, "+
		"also give the next apply `-replace` for it.\n\n%s.\n\nIf the join must come after such a block, give that block a second "+
		"provider block with an alias. To destroy without a change of the configuration, use `-refresh=false`",
		strings.Join(early, ", "), adviceForSeveralJoins)
}
