package kv

// waiters are the watchers that wait for a change, by prefix. A change costs one lookup for each
// length of their prefixes, and wakes no watcher of another prefix.
type waiters map[int]map[string]*waiter

// waiter is shared by the watchers of one prefix.
type waiter struct {
	watchers int
	woken    chan struct{}
	position uint64 // of the change that closed woken
}

func (ws *waiters) join(prefix string) *waiter {
	if *ws == nil {
		*ws = waiters{}
	}
	group := (*ws)[len(prefix)]
	if group == nil {
		group = map[string]*waiter{}
		(*ws)[len(prefix)] = group
	}
	if group[prefix] == nil {
		group[prefix] = &waiter{woken: make(chan struct{})}
	}
	group[prefix].watchers++
	return group[prefix]
}

// leave reverses join. It reports whether the waiter was woken.
func (ws waiters) leave(prefix string, w *waiter) (woken bool) {
	if ws[len(prefix)][prefix] != w {
		return true
	}
	w.watchers--
	if w.watchers == 0 {
		ws.remove(prefix)
	}
	return false
}

func (ws waiters) remove(prefix string) {
	delete(ws[len(prefix)], prefix)
	if len(ws[len(prefix)]) == 0 {
		delete(ws, len(prefix))
	}
}

// wake wakes the watchers of a key.
func (ws waiters) wake(key string, position uint64) {
	for length, group := range ws {
		if length > len(key) {
			continue
		}
		if w := group[key[:length]]; w != nil {
			w.position = position
			close(w.woken)
			ws.remove(key[:length])
		}
	}
}

func (ws waiters) wakeAll(position uint64) {
	for _, group := range ws {
		for prefix := range group {
			ws.wake(prefix, position)
		}
	}
}
