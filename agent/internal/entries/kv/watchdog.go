package kv

// Pass takes and releases the lock, so it returns unless the store is blocked. The watchdog calls
// it, so the holder of that lock must never wait for I/O.
func (s *Store) Pass() {
	s.mu.Lock()
	defer s.mu.Unlock()
}
