package entries

// Pass is kv.Store.Pass. It leaves out mu, which Info holds while it waits for the file.
func (s *Store) Pass() { s.kv.Pass() }
