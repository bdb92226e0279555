//go:build !windows

package osservice

import "runtime"

// SystemPaths returns the paths on this system, or the zero value if it has no such service.
func SystemPaths() (Paths, error) {
	if runtime.GOOS == "darwin" {
		return MacOSPaths(), nil
	}
	return Paths{}, nil
}

// RegisteredDataDir returns "": only Windows has a registry of services.
func RegisteredDataDir() string { return "" }
