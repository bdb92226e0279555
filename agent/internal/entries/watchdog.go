package entries

// Pass takes and releases the lock of the entries, so that the watchdog notices a blocked store. It
// leaves out mu, which Info holds while it waits for the file.
func (s *Store) Pass() { s.kv.Pass() }
