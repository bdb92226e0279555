package reconcile

// BeforeSave sets a function that the loop calls before it writes a record.
func (l *Loop) BeforeSave(f func()) {
	l.saver.mu.Lock()
	defer l.saver.mu.Unlock()
	write := l.saver.write
	l.saver.write = func(name string, v any) error {
		f()
		return write(name, v)
	}
}
