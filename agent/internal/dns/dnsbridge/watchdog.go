package dnsbridge

// Pass returns unless the follower is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (b *Bridge) Pass() {
	b.applying.Lock()
	defer b.applying.Unlock()
	b.writing.Lock()
	defer b.writing.Unlock()
}
