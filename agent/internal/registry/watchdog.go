package registry

// Pass returns unless the registry is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (r *Registry) Pass() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
}
