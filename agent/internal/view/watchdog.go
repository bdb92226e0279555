package view

// Pass returns unless the view is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (st *Store) Pass() {
	st.mu.Lock()
	defer st.mu.Unlock()
}
