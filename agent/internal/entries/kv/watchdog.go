package kv

// Pass returns unless the store is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (s *Store) Pass() {
	s.mu.Lock()
	defer s.mu.Unlock()
}
