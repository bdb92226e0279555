package reconcile

// BeforeSave sets a function that the loop calls before it writes a record. Its error fails the write.
func (l *Loop) BeforeSave(f func() error) {
	l.saver.mu.Lock()
	defer l.saver.mu.Unlock()
	write := l.saver.write
	l.saver.write = func(name string, v any) error {
		if err := f(); err != nil {
			return err
		}
		return write(name, v)
	}
}
