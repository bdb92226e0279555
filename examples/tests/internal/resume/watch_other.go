//go:build !linux

package resume

// watch sees nothing on this system, so each part depends on the whole tree.
type watch struct{}

func startWatch(string, []string) (*watch, error) { return &watch{}, nil }

func (*watch) stop() (opened map[string]bool, complete bool, err error) { return nil, false, nil }
