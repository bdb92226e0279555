package peer

import (
	"sync"
	"time"
)

// Limits of the answers by TCP.
const (
	builders      = 4                // answers that are built at the same time
	backlogWait   = time.Second      // how long a further answer waits for its turn
	totalBacklog  = 16 * MaxLarge    // bytes on their way to all members
	memberBacklog = 3 * MaxLarge / 2 // bytes on their way to one member; it allows two full answers
	// minCharge is what a shorter answer counts, so that the limits also apply to connections.
	minCharge = 64 << 10
)

// backlog limits the processor time and the memory of answers by TCP. An answer that waits for a
// connection or a slow reader holds only its bytes, and each member has a small share of those. So
// members that do not receive delay no other member. Safe for concurrent use.
//
// A deadline for writes is not enough: a host with a wrong MTU asks again every 5 s, and would keep
// any small number of senders busy.
type backlog struct {
	building chan struct{} // one for each answer that is being built

	mu       sync.Mutex
	total    int
	byMember map[string]int // only members with answers on their way
	shrunk   chan struct{}  // closed and replaced when an answer has ended
}

func newBacklog() *backlog {
	return &backlog{
		building: make(chan struct{}, builders),
		byMember: map[string]int{},
		shrunk:   make(chan struct{}),
	}
}

// add waits for room, builds an answer to a member, and counts it until sent is called. ok is false if
// there was no room within backlogWait, or before stop was closed.
func (b *backlog) add(member string, stop <-chan struct{}, build func() []byte) (msg []byte, sent func(), ok bool) {
	if !b.awaitTurn(member, stop) {
		return nil, nil, false
	}
	defer func() { <-b.building }()

	msg = build()
	charge := max(len(msg), minCharge)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total += charge
	b.byMember[member] += charge
	return msg, func() { b.remove(member, charge) }, true
}

// awaitTurn takes a place in building at a time when the backlog has room for a member.
func (b *backlog) awaitTurn(member string, stop <-chan struct{}) bool {
	timeout := time.NewTimer(backlogWait)
	defer timeout.Stop()
	for {
		select {
		case b.building <- struct{}{}:
		case <-timeout.C:
			return false
		case <-stop:
			return false
		}

		hasRoom, shrunk := b.room(member)
		if hasRoom {
			return true
		}

		<-b.building // other members may have room
		select {
		case <-shrunk:
		case <-timeout.C:
			return false
		case <-stop:
			return false
		}
	}
}

// room reports whether a member may get another answer, and returns when to look again.
func (b *backlog) room(member string) (hasRoom bool, shrunk <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total < totalBacklog && b.byMember[member] < memberBacklog, b.shrunk
}

func (b *backlog) remove(member string, charge int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total -= charge
	b.byMember[member] -= charge
	if b.byMember[member] == 0 {
		delete(b.byMember, member)
	}
	close(b.shrunk)
	b.shrunk = make(chan struct{})
}
