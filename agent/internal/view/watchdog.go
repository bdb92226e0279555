package view

// WaitHang names the wait for a blocked part. No snapshot has it, because the view may be that part.
const WaitHang = "hang"

// Pass returns unless the view is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (st *Store) Pass() {
	st.mu.Lock()
	defer st.mu.Unlock()
}
