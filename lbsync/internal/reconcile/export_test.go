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

// CountedRequests returns the metrics of the requests of the first service.
func (l *Loop) CountedRequests() (total, failed float64) {
	families, _ := l.metrics.Registry.Gather()
	values := map[string]float64{}
	for _, f := range families {
		values[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue()
	}
	return values["lbsync_requests_total"], values["lbsync_failed_requests_total"]
}
