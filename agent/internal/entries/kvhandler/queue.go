package kvhandler

import (
	"cmp"
	"container/heap"
	"time"
)

// A queue is a heap of tasks: the earliest first, and among equals the lowest place.
type queue []*task

func (q *queue) Len() int { return len(*q) }

func (q *queue) Less(i, j int) bool {
	a := (*q)[i]
	b := (*q)[j]
	return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.place, b.place), cmp.Compare(a.key, b.key)) < 0
}

func (q *queue) Swap(i, j int) {
	s := *q
	s[i], s[j] = s[j], s[i]
	s[i].index = i
	s[j].index = j
}

func (q *queue) Push(x any) {
	if t, ok := x.(*task); ok {
		t.queue = q
		t.index = len(*q)
		*q = append(*q, t)
	}
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	t := (*q)[last]
	(*q)[last] = nil
	t.queue = nil
	*q = (*q)[:last]
	return t
}

// put moves a task into the queue.
func (q *queue) put(t *task, due time.Time) {
	t.dequeue()
	t.due = due
	heap.Push(q, t)
}

// wait returns the time until the first task is due, which is negative if it is overdue.
func (q *queue) wait(now time.Time) time.Duration {
	if len(*q) == 0 {
		return idleWait
	}
	return (*q)[0].due.Sub(now)
}

func (t *task) dequeue() {
	if t.queue != nil {
		heap.Remove(t.queue, t.index)
	}
}
