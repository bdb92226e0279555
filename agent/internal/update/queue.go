package update

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// checkQueue returns an error if this update must wait, because those ahead of it have a quarter of the
// instances. It uses the tickets of min_healthy.go. An update of broken instances never waits.
// groups is how many groups of updates can be ahead of this one.
//
// Only updates use up the quarter. If broken instances or silent agents did, an outage would block
// the update that repairs it.
func (u *Update) checkQueue(ctx context.Context, ticket uint64) (groups int, err error) {
	if u.req.Queue == nil {
		return 0, nil
	}
	own := map[string]int{} // instances that serve, by service
	for _, s := range u.services() {
		if usable(s) {
			own[s.Name]++
		}
	}

	for _, name := range slices.Sorted(maps.Keys(own)) {
		q := servingQuestion{Service: name, Ticket: ticket}
		seen := u.countOthers(ctx, q, nil, 0) // asks no agent
		working := seen.serving + seen.pending
		limit := max(1, (working+own[name])/4)
		room := max(0, limit-own[name]) // for the updates of others

		if seen.updating <= room {
			wanted := working - room
			if n := u.countOthers(ctx, q, nil, wanted); n.serving+n.silent >= wanted && ctx.Err() == nil {
				continue
			}
		}
		return (working + limit - 1) / limit, fmt.Errorf("%w: at most %d of the %d instances of %s are updated at once",
			ErrQueued, limit, working+own[name], name)
	}
	return 0, nil
}
