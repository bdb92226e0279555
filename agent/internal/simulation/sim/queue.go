package sim

import (
	"math"
	"slices"
)

// pending is a message in a queue.
type pending struct {
	m    *message
	id   uint64
	size int
	done func() // called after the last transmission, or when the message is replaced; may be nil
}

// queue is memberlist's queue of messages with a limited number of transmissions. Messages with the
// fewest transmissions go first, then the largest, then the newest.
type queue struct {
	tiers [][]pending // by number of transmissions; each sorted
	count int
	next  uint64
	// finished are the functions to call at the end of the current event.
	finished []func()
	named    map[int32]place // memberlist's own messages, by member
}

// place has what is needed to find a message in a queue.
type place struct {
	tier int
	size int
	id   uint64
}

// searchTier returns the index at which the message with a size and an ID is, or belongs, in a
// tier. A tier has the largest messages first, and of equal sizes the newest.
func searchTier(tier []pending, size int, id uint64) (i int, found bool) {
	return slices.BinarySearchFunc(tier, size, func(p pending, size int) int {
		switch {
		case p.size != size:
			return size - p.size
		case p.id > id:
			return -1
		case p.id < id:
			return 1
		default:
			return 0
		}
	})
}

func (q *queue) insert(tier int, p pending) {
	for len(q.tiers) <= tier {
		q.tiers = append(q.tiers, nil)
	}
	i, _ := searchTier(q.tiers[tier], p.size, p.id)
	q.tiers[tier] = slices.Insert(q.tiers[tier], i, p)
	if q.named != nil {
		q.named[p.m.subject] = place{tier, p.size, p.id}
	}
	q.count++
}

// add queues a message.
func (q *queue) add(m *message, done func()) {
	q.next++
	q.insert(0, pending{m: m, id: q.next, size: m.size, done: done})
}

// addNamed queues a message about a member. It replaces a waiting one.
func (q *queue) addNamed(m *message, done func()) {
	if q.named == nil {
		q.named = make(map[int32]place)
	}
	if at, ok := q.named[m.subject]; ok {
		tier := q.tiers[at.tier]
		if i, found := searchTier(tier, at.size, at.id); found {
			old := tier[i]
			q.tiers[at.tier] = slices.Delete(tier, i, i+1)
			q.count--
			if old.done != nil {
				q.finished = append(q.finished, old.done)
			}
		}
	}
	q.add(m, done)
}

// take fills a packet that has room bytes left. It appends the messages that fit to list, and
// returns the list and the remaining room. Each message needs overhead bytes besides its own size.
// Tier n holds the messages that were sent n times, so those that were sent least go first. A
// message leaves the queue after limit transmissions.
func (q *queue) take(list []*message, room, overhead, limit int) ([]*message, int) {
	if q.count == 0 {
		return list, room
	}

	// Messages that need further transmissions move to the next tier only at the end, so that this
	// call does not take them twice.
	type moved struct {
		tier int
		p    pending
	}
	var buf [32]moved
	again := buf[:0]

	for tier := range q.tiers {
		i := 0
		for i < len(q.tiers[tier]) && room-overhead >= minMessageSize {
			items := q.tiers[tier]
			if items[i].size > room-overhead {
				// Skip to the first message that fits.
				tooLarge, _ := searchTier(items[i:], room-overhead, math.MaxUint64)
				i += tooLarge
				continue
			}

			p := q.takeAt(tier, i) // the next message moves up to index i
			list = append(list, p.m)
			room -= p.size + overhead

			if tier+1 < limit {
				again = append(again, moved{tier + 1, p})
			} else {
				q.retire(p)
			}
		}
	}

	for _, a := range again {
		q.insert(a.tier, a.p)
	}
	if q.count == 0 {
		q.tiers = nil
	}
	return list, room
}

// takeAt removes message i from a tier, and returns it.
func (q *queue) takeAt(tier, i int) pending {
	items := q.tiers[tier]
	p := items[i]
	if i == 0 {
		// The first message can be removed without moving the others.
		items[0] = pending{}
		q.tiers[tier] = items[1:]
	} else {
		q.tiers[tier] = slices.Delete(items, i, i+1)
	}
	q.count--
	return p
}

// retire forgets a message after its last transmission, and queues its callback.
func (q *queue) retire(p pending) {
	if q.named != nil {
		delete(q.named, p.m.subject)
	}
	if p.done != nil {
		q.finished = append(q.finished, p.done)
	}
}

// retransmitLimit returns the number of transmissions of a message in a cluster of n members.
func retransmitLimit(mult, n int) int {
	return mult * int(math.Ceil(math.Log10(float64(n+1))))
}
