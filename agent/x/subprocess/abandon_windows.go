package subprocess

// abandon does nothing: a write to a closed pipe only fails on Windows.
func (p *Process) abandon() {}
