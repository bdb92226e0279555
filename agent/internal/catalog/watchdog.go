package catalog

// Pass returns unless the catalog is blocked. The watchdog calls it, so the holder of a lock that
// it takes must never wait for I/O.
func (c *Catalog) Pass() {
	c.mu.Lock()
	defer c.mu.Unlock()
}
